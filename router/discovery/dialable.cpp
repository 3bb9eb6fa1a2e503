#include "router/discovery/dialable.h"

#include <algorithm>
#include <array>
#include <tuple>

#include "base/address.h"
#include "base/ipv4.h"
#include "router/discovery/link_choice.h"

namespace jetway::discovery {

namespace {

// How many members of each scope are candidates. A scan of private addresses could alarm a firewall.
constexpr std::array<std::size_t, 3> candidates_max = {64, 12, 4};
constexpr std::size_t probes_per_round = 4;
constexpr base::Duration round_interval = std::chrono::seconds(1);
constexpr base::Duration attempt_pause_min = std::chrono::seconds(5);
constexpr base::Duration attempt_pause_max = std::chrono::minutes(10);
constexpr base::Duration missing_member_ttl = std::chrono::hours(24);

std::string host_of(const std::string& address) {
    const base::Result<base::Address> parsed = base::parse_address(address);
    return parsed ? parsed->host : std::string();
}

// RFC 1918, RFC 6598, RFC 3927, RFC 4193 and RFC 4291. A host name counts as public.
bool is_private_host(const std::string& host) {
    if (const std::optional<std::uint32_t> ip = base::parse_ipv4(host)) {
        return *ip >> 24U == 10 || *ip >> 20U == 0xac1 || *ip >> 16U == 0xc0a8 ||
               *ip >> 22U == 0x191 || *ip >> 16U == 0xa9fe;
    }
    return host.find(':') != std::string::npos &&
           (host.starts_with("fc") || host.starts_with("fd") || host.starts_with("fe80:"));
}

bool is_among(const std::vector<KnownMachine>& machines, const std::string& name) {
    return std::ranges::find(machines, name, &KnownMachine::name) != machines.end();
}

}  // namespace

Dialable::Scope Dialable::scope_of(const std::string& address) const {
    const std::string host = host_of(address);
    if (base::is_loopback_host(host)) {
        return Scope::own_network;
    }
    if (!is_private_host(host)) {
        return Scope::everywhere;
    }
    const std::optional<std::uint32_t> ip = base::parse_ipv4(host);
    return ip && own_ip_ && *ip >> 8U == *own_ip_ >> 8U ? Scope::own_network : Scope::other_network;
}

void Dialable::set_members(const std::vector<KnownMachine>& members,
                           const std::string& own_address) {
    own_ip_ = base::parse_ipv4(host_of(own_address));
    members_ = members;
    choose_candidates();
    std::erase_if(attempts_, [&](const auto& one) { return !is_among(members, one.first); });
}

void Dialable::choose_candidates() {
    candidates_.clear();
    std::array<std::size_t, candidates_max.size()> counts{};
    for (const KnownMachine& member : members_) {
        const Scope scope = scope_of(member.address);
        const auto index = static_cast<std::size_t>(scope);
        if (counts[index]++ < candidates_max[index] || answers(member)) {
            candidates_.push_back({member, scope});
        }
    }
    std::ranges::stable_sort(candidates_, {}, &Candidate::scope);
}

void Dialable::restore(const std::vector<KnownMachine>& machines, base::Instant now) {
    for (const KnownMachine& machine : machines) {
        on_reached(machine, now);
        on_failed(machine);
    }
}

void Dialable::on_reached(const KnownMachine& machine, base::Instant now) {
    const bool has_answered = answers(machine);
    reached_[machine.name] = {.address = machine.address, .answers = true, .seen_at = now};
    if (reached_.size() > stored_max) {
        reached_.erase(std::ranges::max_element(reached_, {}, [this](const auto& one) {
            return std::tuple(scope_of(one.second.address), !one.second.answers, one.first);
        }));
    }
    if (has_answered || !answers(machine)) {
        return;
    }
    choose_candidates();
    if (const auto attempts = attempts_.find(machine.name); attempts != attempts_.end()) {
        attempts->second.pause = {};
    }
}

void Dialable::on_failed(const KnownMachine& machine) {
    if (answers(machine)) {
        reached_.at(machine.name).answers = false;
    }
}

bool Dialable::answers(const KnownMachine& machine) const {
    const auto found = reached_.find(machine.name);
    return found != reached_.end() && found->second.answers &&
           found->second.address == machine.address;
}

void Dialable::forget_old(const MeshView& mesh, bool has_seed,
                          const std::function<bool(const std::string&)>& has_left,
                          base::Instant now) {
    for (auto& [name, reached] : reached_) {
        if (!has_seed || mesh.reachable.contains(name)) {
            reached.seen_at = now;
        }
    }
    std::erase_if(reached_, [&](const auto& one) {
        return now - one.second.seen_at >= missing_member_ttl || has_left(one.first);
    });
}

bool Dialable::take_attempt(const KnownMachine& machine, base::Instant now) {
    Attempts& attempts = attempts_[machine.name];
    if (attempts.address != machine.address) {
        attempts = {.address = machine.address};
    }
    if (now < attempts.next_at) {
        return false;
    }
    attempts.pause = std::clamp(2 * attempts.pause, attempt_pause_min, attempt_pause_max);
    attempts.next_at = now + attempts.pause;
    return true;
}

std::vector<Probe> Dialable::take_probes(const MeshView& mesh,
                                         const std::vector<KnownMachine>& seeds, bool needs_anchors,
                                         base::Instant now) {
    std::vector<Probe> probes;
    std::size_t found = std::min<std::size_t>(seeds.size(), 1);  // all seeds may fail together
    for (const auto& [machine, scope] : candidates_) {
        if (now < next_probes_at_ || found >= LinkChoice::anchors_max ||
            probes.size() >= probes_per_round || (scope != Scope::everywhere && !needs_anchors)) {
            break;
        }
        if (is_among(seeds, machine.name)) {
            continue;
        }
        const bool is_anchor = answers(machine);
        found += is_anchor ? 1 : 0;
        // An anchor whose link doesn't come up must give way to the next one.
        const bool is_in_doubt = needs_anchors && !mesh.neighbours.contains(machine.name);
        if ((!is_anchor || is_in_doubt) && take_attempt(machine, now)) {
            probes.push_back({machine.address, machine.name});
        }
    }
    // If all neighbours have dialled first, this router would have no address to store.
    if (probes.empty() && now >= next_probes_at_ && anchors(seeds).size() == seeds.size()) {
        for (const KnownMachine& machine : mesh.chosen) {
            if (mesh.neighbours.contains(machine.name) && !is_among(seeds, machine.name) &&
                take_attempt(machine, now)) {
                probes.push_back({machine.address, machine.name});
                break;
            }
        }
    }
    if (!probes.empty()) {
        next_probes_at_ = now + round_interval;
    }
    return probes;
}

std::vector<KnownMachine> Dialable::anchors(std::vector<KnownMachine> seeds) const {
    for (const Candidate& candidate : candidates_) {
        if (answers(candidate.machine) && !is_among(seeds, candidate.machine.name)) {
            seeds.push_back(candidate.machine);
        }
    }
    return seeds;
}

std::vector<KnownMachine> Dialable::stored() const {
    std::vector<KnownMachine> machines;
    machines.reserve(reached_.size());
    for (const auto& [name, reached] : reached_) {
        machines.push_back({name, reached.address});
    }
    return machines;
}

}  // namespace jetway::discovery
