#include "sim/workloads/workload.h"

namespace jetway::sim {

HostId Stage::any_host(base::Random& random) const {
    for (;;) {
        if (const auto host = static_cast<HostId>(random.below(plan.machines()));
            !world.host(host).is_gone) {
            return host;
        }
    }
}

base::Instant Stage::any_time(base::Random& random, base::Instant until) const {
    const std::int64_t span = std::max<std::int64_t>(1, (until - world.now()).count());
    return world.now() + base::Duration(random.below(static_cast<std::uint64_t>(span)));
}

Service& Stage::add_service(HostId host, std::vector<std::string> names, bool answers) {
    Service& added =
        *services.emplace_back(std::make_unique<Service>(host, std::move(names), ledger, answers));
    const auto delay = std::chrono::milliseconds(services.size() * 337 % 1'500);
    world.at(world.now() + delay, [this, &added] { added.attach(world); });
    return added;
}

void Stage::start(HostId host) {
    start(host, ++incarnation);
}

// The daemon draws `numbering` at each start, so that no client gets the address of an earlier one.
void Stage::start(HostId host, std::uint64_t new_incarnation) {
    if (!world.host(host).router && !world.host(host).is_gone) {
        // The incarnation is no seed for it: that repeats when the clock goes back.
        base::Random random((std::uint64_t{world.host(host).life} << 32U) | host);
        world.host(host).options.numbering = static_cast<std::uint16_t>(random.next());
        world.start(host, new_incarnation);
    }
}

void Stage::note_call(std::string_view service, HostId caller) {
    forbidden += plan.access.forbids(service, name(caller), {}) ? 1U : 0U;
}

void Stage::note_served(std::string_view service, HostId caller, HostId provider) {
    protected_served += plan.access.is_secret(service, name(caller)) ? 1U : 0U;
    judge.fail_safety_unless_corrupted(
        plan.access.wrong_with_served(service, name(caller), name(provider)));
}

void Stage::review_envelope(Work work, std::uint64_t number, bool wants_answer, Failure failure) {
    const Ledger::Entry& entry = ledger.entries().at(number);
    const std::string_view service = envelope::split_address(entry.destination).service;
    timeline.note_use(work, entry.at, entry.last_news);
    note_call(service, entry.from);
    for (const HostId provider : entry.served_at) {
        note_served(service, entry.from, provider);
    }
    const bool is_refused = entry.refused + entry.answers_refused > 0;
    const bool has_succeeded = !is_refused && (wants_answer ? entry.answered : entry.delivered) > 0;
    failure.error = entry.refusal;
    failure.is_answer_refused = entry.answers_refused > 0;
    failure.sent = entry.at;
    failure.ended = is_refused || has_succeeded ? entry.last_news : world.now();
    failure.caller = failure.receiver = entry.from;
    failure.needs_every_instance = entry.everywhere;
    failure.began = entry.delivered > 0 ? entry.at : base::never;
    failure.ran_at = entry.served_at.empty() ? entry.from : *entry.served_at.begin();
    if (!entry.everywhere && entry.delivered == 1 && entry.unmarked == 1 &&
        entry.served_at.size() == 1) {
        failure.only_instance = *entry.served_at.begin();
    }
    if (has_succeeded) {
        return judge.on_success(failure);
    }
    failure.what = "envelope " + std::to_string(number) + " to " + entry.destination;
    judge.on_failure(failure);
}

bool Stage::has_backlog(base::Instant since) const {
    const auto is_backed_up = [this](HostId from, HostId to, std::uint64_t bytes_per_second) {
        router::Router* router = world.host(from).router.get();
        const auto* link = router != nullptr ? router->neighbours().to(name(to)) : nullptr;
        const auto* second =
            link != nullptr ? router->connections().find(link->stream_terminal) : nullptr;
        return second != nullptr &&
               second->terminal.output().size() +
                       router->streams().queues().bytes(link->stream_terminal) >
                   bytes_per_second;
    };
    return world.now() - std::max(since, stream_ended_at) < std::chrono::minutes(10) &&
           std::ranges::any_of(plan.topology.links, [&](const Link& link) {
               return link.bandwidth > 0 && (is_backed_up(link.a, link.b, link.bandwidth) ||
                                             is_backed_up(link.b, link.a, link.bandwidth));
           });
}

std::uint64_t Stage::returned() const {
    std::uint64_t sum = 0;
    for (HostId host = 0; host < world.hosts(); ++host) {
        const router::Router* router = world.host(host).router.get();
        sum += router != nullptr ? router->forwarding().counters.returned : 0;
    }
    return sum;
}

}  // namespace jetway::sim
