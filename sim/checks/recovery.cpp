#include "sim/checks/recovery.h"

#include <algorithm>

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr base::Duration rest_check_interval = milliseconds(500);
constexpr base::Duration phase_shift = milliseconds(137);
constexpr base::Duration outcome_timeout = seconds(30);  // without any progress
constexpr base::Duration heal_timeout = seconds(5);
constexpr base::Duration heal_timeout_without_seeds = seconds(10);
constexpr base::Duration rebind_heal_timeout = seconds(8);
constexpr base::Duration spare_link_time = seconds(15);  // all spare links are dropped by then
// One end may drop a link that the other end still wants. That one dials at once, and requests wait.
constexpr base::Duration redial_time = milliseconds(200);

// A mesh settles in this time, or never.
base::Duration rest_timeout_of(const Plan& plan) {
    if (plan.corrupts_bytes()) {
        return seconds(200);
    }
    if (plan.kind == Network::Kind::joined && plan.is_wide_area) {
        return seconds(300);  // a link's penalty takes several of its rare PINGs
    }
    // With rare PINGs, an idle link may take a minute to fail.
    return seconds(plan.kind == Network::Kind::joined   ? 105
                   : plan.kind == Network::Kind::seeded ? 30
                                                        : 60);
}

}  // namespace

std::string Recovery::why_split() const {
    const auto from = static_cast<HostId>(stage_.plan.machines() - 1);  // it is never gone
    const std::vector<std::uint32_t> costs = least_costs(world_, from);
    for (HostId to = 0; to < stage_.plan.machines(); ++to) {
        if (!world_.host(to).is_gone && costs[to] == envelope::infinity) {
            return stage_.name(from) + " doesn't reach " + stage_.name(to);
        }
    }
    return {};
}

std::string Recovery::wrong_with_members() const {
    for (HostId at = 0; at < world_.hosts() && stage_.plan.kind != Network::Kind::written; ++at) {
        for (HostId id = 0; world_.runs(at) && id < world_.hosts(); ++id) {
            const router::Roster& roster = world_.host(at).router->records().roster();
            const std::string& name = stage_.name(id);
            if (id != at && !stage_.plan.topology.machines[id].is_ephemeral &&
                !world_.host(id).is_revoked &&
                (!roster.has(name) ||
                 roster.find_missing(name, world_.now()).has_value() == world_.runs(id))) {
                return "the roster of " + stage_.name(at) + " is wrong about " + name;
            }
        }
    }
    return {};
}

std::string Recovery::wrong_with_link_count() const {
    std::size_t ends = 0;
    for (HostId host = 0; host < world_.hosts(); ++host) {
        const router::Router* router = world_.host(host).router.get();
        const std::size_t links = router != nullptr ? router->neighbours().size() : 0;
        if (!world_.host(host).options.relays && links > discovery::LeafChoice::links_max) {
            return stage_.name(host) + " relays nothing, and has more than two links";
        }
        ends += links;
    }
    return stage_.plan.kind == Network::Kind::seeded && stage_.plan.behind_nat() == 0 &&
                   ends > (world_.topology().neighbours + 1) * world_.hosts()
               ? "the mesh keeps " + std::to_string(ends / 2) + " links"
               : std::string();
}

std::string Recovery::why_restless() const {
    const auto is_attached = [this](const std::unique_ptr<Service>& service) {
        const Host& host = world_.host(service->host());
        const auto is_forbidden = [&host](const std::string& name) {
            return host.router && !host.router->options().access.may_offer(name, host.name);
        };
        return service->attached() || host.is_gone ||
               std::ranges::any_of(service->names(), is_forbidden);
    };
    if (!std::ranges::all_of(stage_.services, is_attached) ||
        !std::ranges::all_of(workloads_, &Workload::is_connected)) {
        return "a program has no connection to its router";
    }
    std::string why = why_split();
    why = why.empty() ? stage_.checker.unsettled(world_) : "the mesh is split: " + why;
    why = why.empty() ? wrong_with_members() : why;
    return why.empty() ? wrong_with_link_count() : why;
}

std::uint64_t Recovery::fulls_asked() const {
    std::uint64_t sum = 0;
    for (HostId host = 0; host < world_.hosts(); ++host) {
        const router::Router* router = world_.host(host).router.get();
        sum += router != nullptr ? router->gossip().counters().full_asked : 0;
    }
    return sum;
}

bool Recovery::has_progress() {
    std::size_t unfinished = 0;
    for (const Workload* workload : workloads_) {
        unfinished += workload->unfinished();
    }
    return std::exchange(unfinished_, unfinished) > unfinished ||
           std::ranges::any_of(workloads_, &Workload::is_busy);
}

void Recovery::await_healing() {
    const bool has_lost_seeds =
        stage_.plan.behind_nat() > 0 &&
        std::ranges::all_of(world_.topology().seeds,
                            [this](MachineId seed) { return world_.host(seed).is_gone; });
    const base::Instant since = world_.now();
    base::Instant healed = since + (has_lost_seeds ? heal_timeout_without_seeds : heal_timeout);
    for (const Incident* one : stage_.timeline.during(since, since)) {
        if (one->fault == Fault::rebind) {
            healed = std::max(healed, one->begin + rebind_heal_timeout);
        }
    }
    base::Instant whole_at = since;
    while (world_.now() < since + spare_link_time && stage_.is_good()) {
        stage_.pass(milliseconds(100));
        const std::string split = why_split();
        whole_at = split.empty() ? world_.now() : whole_at;
        if (world_.now() < healed) {
            continue;
        }
        stage_.timeline.on_recovered(healed);
        if (world_.now() - whole_at > redial_time) {
            stage_.judge.fail_unless_corrupted(
                "the mesh is split " + std::to_string((world_.now() - since) / milliseconds(1)) +
                " ms after the last fault: " + split);
        }
        if (world_.now() < since + spare_link_time - seconds(2)) {
            std::ranges::for_each(workloads_, &Workload::probe);
        }
    }
}

// The mesh has settled if nothing is restless, and again two heartbeats later, without a router
// asking for a full announcement in between.
base::Duration Recovery::await_rest() {
    const base::Instant since = world_.now();
    const base::Duration timeout = rest_timeout_of(stage_.plan);
    if (stage_.plan.kind == Network::Kind::seeded) {
        await_healing();
    }
    std::string why;
    int relapses = 0;
    for (base::Instant deadline = since + timeout; world_.now() < deadline && stage_.is_good();) {
        stage_.pass(rest_check_interval);
        if (has_progress() || stage_.has_backlog(since)) {
            deadline = std::max(deadline, world_.now() + timeout);
        }
        if (why = why_restless(); !why.empty()) {
            continue;
        }
        const base::Instant settled = world_.now();
        const std::uint64_t asked = fulls_asked();
        stage_.pass(2 * stage_.plan.options.gossip.interval + seconds(1));
        if (why = why_restless(); why.empty() && fulls_asked() == asked) {
            stage_.timeline.on_recovered(world_.now());
            return settled - since;
        }
        why = why.empty() ? "digests differ" : why;
        // At a fixed pace, every second look could meet the heartbeat of a running job in flight.
        if (++relapses > 2) {
            stage_.pass(phase_shift);
        }
    }
    stage_.judge.fail("it has not settled " + std::to_string((world_.now() - since) / seconds(1)) +
                      " s after the last fault: " + why);
    return {};
}

void Recovery::await_outcomes() {
    const base::Instant since = world_.now();
    const base::Duration timeout =
        std::max(outcome_timeout, stage_.plan.pool.lost_after + outcome_timeout / 2);
    base::Instant deadline = world_.now() + timeout;
    while (world_.now() < deadline && stage_.is_good()) {
        if (has_progress() || (unfinished_ > 0 && stage_.has_backlog(since))) {
            deadline = world_.now() + timeout;
        } else if (unfinished_ == 0) {
            return;
        }
        stage_.pass(rest_check_interval);
    }
}

}  // namespace jetway::sim
