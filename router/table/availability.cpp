#include "router/table/availability.h"

#include <algorithm>

namespace jetway::router {

namespace {

// With the default `lost_after`, a silent machine must be reported within 20 s.
constexpr base::Duration relink_time_max = std::chrono::milliseconds(4'700);
constexpr base::Duration relink_time_min = std::chrono::milliseconds(1'500);
// On a sound route, notes can still wait behind the backlog of a slow link.
constexpr base::Duration congestion_timeout = std::chrono::minutes(1);
// The last answers of a machine that has left may still be on another path.
constexpr base::Duration last_answer_timeout = std::chrono::seconds(1);

void extend(Availability::Verdict& verdict, base::Instant until, Availability::Reason reason) {
    if (until > verdict.until) {
        verdict.until = until;
        verdict.reason = reason;
    }
}

// The policy of a service, also if no machine lists it any more.
const services::Policy* known_policy(const RouteTable& table, const Reachability& machines,
                                     std::string_view name) {
    const ServiceEntry* service = table.service(name);
    const services::Policy* policy =
        service != nullptr ? service->policy.get() : table.declared_policy(name);
    const bool has_left =
        service == nullptr
            ? policy == nullptr
            : service->policy_revision == 0 && std::ranges::none_of(service->offers, &Offer::up);
    const auto& all = machines.departed();
    if (const auto found = has_left ? all.find(name) : all.end(); found != all.end()) {
        const Reachability::Departed& departed = found->second;
        if (departed.service != name) {
            return known_policy(table, machines, departed.service);
        }
        policy =
            table.accepts_policy_of(departed.pool_machine, name) ? departed.pool.get() : policy;
    }
    return policy;
}

}  // namespace

const services::Policy* pool_policy(const RouteTable& table, const Reachability& machines,
                                    std::string_view name) {
    const services::Policy* policy = known_policy(table, machines, name);
    return policy != nullptr && policy->kind == services::Policy::Kind::pool ? policy : nullptr;
}

bool Availability::has_heard_of(std::string_view address) const {
    const auto [service, machine] = envelope::split_address(address);
    if (envelope::reserved_name(service)) {
        return machines().state_of(machine) != Reachability::State::unknown;
    }
    return table_.service(service) != nullptr || table_.has_forgotten(service) ||
           table_.declared_policy(service) != nullptr || machines().departed().contains(service);
}

base::Duration Availability::wait_of(std::string_view name) const {
    if (is_stopped_ || name.empty() || envelope::reserved_name(name)) {
        return {};
    }
    const services::Policy* policy = known_policy(table_, machines(), name);
    if (policy != nullptr && policy->wait > base::Duration{}) {
        return policy->wait;
    }
    const base::Duration wait = mesh_wait();
    return wait > base::Duration{} && has_heard_of(name) ? wait : base::Duration{};
}

std::uint32_t Availability::reruns_of(std::string_view name) const {
    const services::Policy* policy = known_policy(table_, machines(), name);
    return policy != nullptr ? policy->reruns : 0;
}

base::Duration Availability::mesh_wait() const {
    return options_.wait == Options::usual_wait ? issuers_wait_ : options_.wait;
}

bool Availability::has_departed(std::string_view name) const {
    const ServiceEntry* service = table_.service(name);
    return !envelope::reserved_name(name) && has_heard_of(name) &&
           (service == nullptr || std::ranges::none_of(service->offers, &Offer::up));
}

base::Duration Availability::loss_timeout(const services::Policy* policy) const {
    const base::Duration outage = policy != nullptr && policy->lost_after > base::Duration{}
                                      ? policy->lost_after
                                      : options_.terminal.dead_after;
    return outage + std::clamp(outage / 3, relink_time_min, relink_time_max);
}

bool Availability::is_reachable(std::string_view machine) const {
    const MachineEntry* known = table_.machine(machine);
    return known != nullptr && known->reachable();
}

bool Availability::has_instance(const envelope::Address& to) const {
    const ServiceEntry* service = table_.service(to.service);
    const auto is_there = [&](const Offer& offer) {
        const MachineEntry& machine = table_.machine_at(offer.machine);
        return offer.up() && !offer.is_withdrawn && machine.reachable() &&
               (to.machine.empty() || to.machine == machine.name);
    };
    return service != nullptr && std::ranges::any_of(service->offers, is_there);
}

// No wait helps a call that the service's instances can't take, or one to a misspelt or revoked machine.
bool Availability::awaits_instance(const envelope::Address& to) const {
    const ServiceEntry* service = table_.service(to.service);
    const bool is_of_other_kind = service != nullptr && (service->ninep || service->streams) &&
                                  !service->envelopes && !service->http;
    return wait_of(to.service) > base::Duration{} && !has_instance(to) && !is_of_other_kind &&
           (to.machine.empty() || to.machine == options_.machine ||
            (machines().state_of(to.machine) != Reachability::State::unknown &&
             machines().state_of(to.machine) != Reachability::State::revoked));
}

Availability::Verdict Availability::for_envelope(const envelope::Address& to,
                                                 const Waiter& waiter) const {
    Verdict verdict;
    const base::Instant expected = to.service.empty() ? machines().expected_until(to.machine)
                                                      : returning_.until(to, waiter.pin);
    extend(verdict, std::min(expected, waiter.since + 2 * restart_timeout), Reason::restart);
    const bool is_stranded = has_announced_stop_ && waiter.pin == options_.machine;
    if (!is_stranded && waiter.wait_ends_by > waiter.since && !to.everywhere() &&
        awaits_instance(to)) {
        extend(verdict, std::min(waiter.since + wait_of(to.service), waiter.wait_ends_by),
               Reason::pool_wait);
    }
    // When a link comes up, a request can arrive before the route back to its caller.
    if (waiter.kind == Waiter::Kind::answer && !to.machine.empty() && !to.everywhere() &&
        !is_reachable(to.machine)) {
        extend(verdict, waiter.since + waiter.timeout, Reason::route_search);
    }
    return verdict;
}

// Jobs outlast an outage, or a restart of the only worker. Only with `wait` do they outlast its end.
Availability::Verdict Availability::for_pool(const envelope::Address& pool,
                                             const Waiter& job) const {
    Verdict verdict;
    const base::Instant expected = returning_.until(pool);
    extend(verdict, expected, Reason::restart);
    // This router has restarted during an outage, and has not yet seen a machine that its predecessor knew.
    const auto is_unseen = [this](const std::string& name) {
        return machines().state_of(name) == Reachability::State::unknown;
    };
    if (expected != base::Instant::min() &&
        std::ranges::any_of(machines().expected(expected - restart_timeout), is_unseen)) {
        extend(verdict, expected - restart_timeout + job.timeout, Reason::outage);
    }
    if (const auto since = machines().unreachable_since(pool.service, pool.machine)) {
        extend(verdict, *since + job.timeout, Reason::outage);
    }
    if (const auto back = machines().return_of(pool.service);
        back && (pool.machine.empty() || pool.machine == back->machine)) {
        extend(verdict, back->at + worker_timeout, Reason::worker_restart);
        // The machine may have failed again before its worker has attached.
        if (const auto since = machines().unreachable_since({}, back->machine);
            since && *since < back->at + worker_timeout) {
            extend(verdict, *since + job.timeout, Reason::outage);
        }
    }
    if (job.kind == Waiter::Kind::queued_job) {
        extend(verdict, job.since + worker_timeout, Reason::worker_restart);
    }
    if (job.pool_wait > base::Duration{}) {
        extend(verdict,
               std::min(std::max(job.since, job.queued_at) + job.pool_wait, job.wait_ends_by),
               Reason::pool_wait);
    }
    return verdict;
}

Availability::Verdict Availability::for_running_job(std::string_view machine,
                                                    const Waiter& job) const {
    if (machine == options_.machine) {
        return {State::usable, base::never};
    }
    if (machines().state_of(machine) == Reachability::State::revoked) {
        return {.until = job.since, .reason = Reason::revoked};
    }
    if (const base::Instant ended = machines().ended_at(machine); ended != base::never) {
        return {.until = ended + last_answer_timeout, .reason = Reason::stopped};
    }
    if (is_reachable(machine) && table_.machine(machine)->is_sound()) {
        return {State::usable, job.since + job.timeout + congestion_timeout, Reason::congestion};
    }
    Verdict verdict{.until = job.since + job.timeout, .reason = Reason::outage};
    extend(verdict, returning_.after_restart(machine), Reason::restart);
    return verdict;
}

Availability::Verdict Availability::of(const envelope::Address& destination, const Waiter& waiter,
                                       base::Instant now) const {
    using enum Waiter::Kind;
    Verdict verdict;
    switch (waiter.kind) {
        case route:
        case unowned_job:
            extend(verdict, waiter.since + waiter.timeout,
                   waiter.kind == route ? Reason::route_search : Reason::outage);
            [[fallthrough]];
        case stream:
            extend(verdict, machines().expected_until(destination.machine), Reason::restart);
            break;
        case tunnel:
            extend(verdict, returning_.after_restart(destination.machine), Reason::restart);
            break;
        case envelope:
        case answer:
            verdict = for_envelope(destination, waiter);
            break;
        case new_job:
        case queued_job:
            verdict = for_pool(destination, waiter);
            break;
        case running_job:
            verdict = for_running_job(destination.machine, waiter);
            extend(verdict, waiter.excused_at + reunion_timeout, Reason::outage);
            break;
    }
    verdict.state = verdict.until <= now ? State::gone : std::min(verdict.state, State::awaited);
    return verdict;
}

void Availability::on_machine_changed(const std::string& machine,
                                      const std::optional<gossip::Gossip::MachineView>& view,
                                      const std::function<base::Duration()>& round_trip,
                                      base::Instant now) {
    if (machine != options_.machine) {
        machines().on_changed(machine, view, now);
    }
    if (machine == options_.issuer && machine != options_.machine && view &&
        view->catalog != nullptr) {
        constexpr std::uint64_t day_ms = std::uint64_t{24} * 3'600'000;
        issuers_wait_ = std::chrono::milliseconds(std::min(view->catalog->wait_ms, day_ms));
    }
    const MachineEntry* before = table_.machine(machine);
    const bool had_route = before != nullptr && before->reachable();
    const bool has_route = view && view->selected != nullptr;
    const bool stops = (has_route && view->catalog != nullptr && view->catalog->stopping) ||
                       (had_route && before->stopping);
    if (stops && !is_stopped_ && !machines().is_ephemeral(machine)) {
        returning_.on_stop_heard(now, round_trip());
    } else if (had_route && !has_route) {
        returning_.on_route_lost(round_trip());
    }
}

void Availability::stop() {
    returning_ = {};
    is_stopped_ = true;
}

}  // namespace jetway::router
