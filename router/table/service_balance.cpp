#include "router/table/service_balance.h"

#include <algorithm>

#include "envelope/address.h"

namespace jetway::router {

namespace {

constexpr base::Duration streamed_call_lifetime = std::chrono::hours(1);

template <typename Map, typename Key>
void decrease(Map& map, const Key& key) {
    const auto found = map.find(key);
    if (found != map.end() && --found->second == 0) {
        map.erase(found);
    }
}

template <typename Map, typename Key>
std::uint64_t count_of(const Map& map, const Key& key) {
    const auto found = map.find(key);
    return found != map.end() ? found->second : 0;
}

}  // namespace

void Speeds::add(std::uint64_t instance, base::Duration took, base::Instant now) {
    if (times_.size() >= most && !times_.contains(instance)) {
        times_.clear();  // instances come and go; those that are left are measured again
    }
    times_[instance].add(took, now);
}

std::uint64_t Speeds::expected(std::uint64_t instance, std::uint64_t in_flight,
                               base::Instant now) const {
    const auto found = times_.find(instance);
    // Before the first answer, those with fewer requests come first.
    const double one = found != times_.end() ? std::max(found->second.at(now), 1.0) : 1.0;
    return static_cast<std::uint64_t>(one * static_cast<double>(in_flight + 1));
}

void Outcomes::add(std::uint32_t version, bool good) {
    if (counts_.size() >= most && !counts_.contains(version)) {
        counts_.clear();
    }
    Count& count = counts_[version];
    ++count.requests;
    count.failures += good ? 0 : 1;
}

Outcomes::Count Outcomes::of(std::uint32_t version) const {
    const auto found = counts_.find(version);
    return found != counts_.end() ? found->second : Count();
}

base::Report breaker_opened(const std::string& service, const std::string& at,
                            const std::string& why) {
    return {base::Report::Level::warning,
            "breaker open",
            {{"service", service}, {"at", at}, {"why", why}}};
}

void Loads::add(const std::string& machine, terminal::TerminalId terminal) {
    if (!machine.empty()) {
        ++machines_[machine];
    }
    if (terminal != 0) {
        ++terminals_[terminal];
    }
}

void Loads::remove(const std::string& machine, terminal::TerminalId terminal) {
    decrease(machines_, machine);
    decrease(terminals_, terminal);
}

std::uint64_t Loads::of(std::string_view machine) const {
    return count_of(machines_, machine);
}

std::uint64_t Loads::of(terminal::TerminalId terminal) const {
    return count_of(terminals_, terminal);
}

bool ConnectBalance::may_try(const services::Retry& rules, std::size_t tried) {
    constexpr std::uint32_t price = 100;
    constexpr std::uint32_t most_credit = 10 * price;
    if (tried == 0) {
        credit = std::min(credit + rules.budget, most_credit);
        return true;
    }
    if (tried >= rules.attempts || credit < price) {
        return false;
    }
    credit -= price;
    return true;
}

std::shared_ptr<const void> ConnectBalance::count(std::uint64_t instance) {
    std::erase_if(open, [](const auto& one) { return one.second.expired(); });
    std::weak_ptr<const void>& known = open[instance];
    std::shared_ptr<const void> stream = known.lock();
    if (stream == nullptr) {
        known = stream = std::make_shared<const std::uint64_t>(instance);
    }
    return stream;
}

std::uint64_t ConnectBalance::streams(std::uint64_t instance) const {
    const auto found = open.find(instance);
    return found != open.end() ? static_cast<std::uint64_t>(found->second.use_count()) : 0;
}

bool InFlight::is_failure(const envelope::EnvelopeView& answer) {
    if (answer.error.empty()) {
        return false;
    }
    const std::string code = envelope::read_error(answer.error).code;
    return code == "failed" || code == "timeout";
}

void InFlight::end(Requests::iterator at, bool good, base::Instant now) {
    const Request& request = at->second.request;
    ServiceBalance& service = *request.service;
    if (at->second.is_load) {
        service.loads.remove(request.machine, request.terminal);
    }
    const services::BreakerRules& rules = service.among.policy().breaker;
    const auto judge = [&](services::Breakers& breakers, std::uint64_t breaker, std::size_t known,
                           const std::string& where) {
        if (service.among.policy().kind == services::Policy::Kind::fastest) {
            service.speeds.add(breaker, now - request.began, now);
        }
        if (good) {
            breakers.succeeded(breaker, now, rules.on() ? request.caller : 0);
        } else if (breakers.failed(breaker, request.caller, rules, known, now)) {
            reports_.push_back(breaker_opened(service.service, where, "its requests fail"));
        }
    };
    if (request.caller != 0 && !request.machine.empty()) {
        service.outcomes.add(request.version, good);
        judge(service.breakers, breaker_of(request.machine), service.machines, request.machine);
    }
    if (request.caller != 0 && request.terminal != 0) {
        judge(service.breakers_here, request.terminal, service.instances_here,
              std::string(envelope::client_prefix) + std::to_string(request.terminal));
    }
    const auto sender = senders_.find(at->second.sender);
    if (--sender->second == 0) {
        senders_.erase(sender);
    }
    by_key_.erase({at->second.answer_to, at->second.id});
    requests_.erase(at);
}

void InFlight::began(std::string_view answer_to, base::ByteView id, base::Instant expires,
                     Request request) {
    if (id.size() > longest_id) {
        ++uncounted_;
        return;
    }
    if (const auto before = by_key_.find({answer_to, id}); before != by_key_.end()) {
        Request& moved = before->second->second.request;
        if (moved.late == Late::told) {
            request.late = Late::told;
            expires = before->second->first;
        }
        moved.caller = 0;
        end(before->second, true, {});
    }
    const std::size_t sender = std::hash<std::string_view>{}(answer_to);
    const auto sent = senders_.find(sender);
    if (requests_.size() >= most || (sent != senders_.end() && sent->second >= most_of_one)) {
        ++uncounted_;
        return;
    }
    ++senders_[sender];
    const auto at = requests_.emplace(
        expires, Entry{std::string(answer_to), {id.begin(), id.end()}, sender, std::move(request)});
    const Entry& entry = at->second;
    by_key_.emplace(envelope::RequestKey(entry.answer_to, entry.id), at);
    entry.request.service->loads.add(entry.request.machine, entry.request.terminal);
}

void InFlight::ended(std::string_view destination, base::ByteView in_reply_to, bool good,
                     base::Instant now) {
    const auto found = by_key_.find({destination, in_reply_to});
    if (found != by_key_.end()) {
        end(found->second, good, now);
    }
}

std::vector<InFlight::Expired> InFlight::on_deadline(base::Instant now) {
    std::vector<Expired> expired;
    while (!requests_.empty() && requests_.begin()->first <= now) {
        Entry& entry = requests_.begin()->second;
        if (entry.request.is_streamed && entry.request.late == Late::given_up &&
            entry.request.caller != 0 && std::exchange(entry.is_load, false)) {
            entry.request.service->loads.remove(entry.request.machine, entry.request.terminal);
            auto node = requests_.extract(requests_.begin());
            node.key() = now + streamed_call_lifetime;
            by_key_.at({entry.answer_to, entry.id}) = requests_.insert(std::move(node));
            continue;
        }
        if (entry.request.late == Late::told) {
            expired.push_back({entry.answer_to, entry.id, entry.request.service->service});
        } else if (entry.request.late == Late::given_up) {
            entry.request.caller = 0;
        }
        end(requests_.begin(), false, now);
    }
    return expired;
}

}  // namespace jetway::router
