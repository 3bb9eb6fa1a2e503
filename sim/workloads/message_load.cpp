#include "sim/workloads/message_load.h"

#include <algorithm>

namespace jetway::sim {

namespace {

constexpr std::uint64_t large_envelopes_max = 6;
constexpr int calm_messages = 10;

}  // namespace

MessageLoad::MessageLoad(Stage& stage, std::uint64_t seed) : stage_(stage), random_(seed) {
    for (HostId host = 0; host < stage.plan.machines(); ++host) {
        services_.push_back(&stage.add_service(host, stage.plan.names[host], stage.plan.answers));
    }
    for (const auto& [name, policy] : stage.plan.topology.policies) {
        if (policy.breaker.on()) {
            with_breaker_.insert(name);
        } else if (policy.kind == services::Policy::Kind::pool) {
            pools_.insert(name);
        }
    }
}

std::string MessageLoad::any_destination() {
    const Service& to = *services_[stage_.any_host(random_)];
    const std::string name =
        to.names().empty() ? "s0" : to.names()[random_.below(to.names().size())];
    const std::uint64_t form = random_.below(8);
    return form < 3    ? name + "@" + stage_.name(to.host())
           : form == 3 ? name + "@*"
           : form == 4 ? "nobody"
                       : name;
}

void MessageLoad::send(Service& from, const std::string& destination, std::size_t padding,
                       bool is_heavy) {
    if (const std::uint64_t number = from.send_to(stage_.world, destination, padding)) {
        sent_.push_back({number, is_heavy});
    }
}

void MessageLoad::probe() {
    if (stage_.plan.has(Work::messages)) {
        Service& from = *services_[stage_.any_host(random_)];
        send(from, any_destination(), 0, false);
    }
}

void MessageLoad::begin(const Period& period) {
    const Plan& plan = stage_.plan;
    if (!plan.has(Work::messages)) {
        return;
    }
    if (period.is_calm) {
        for (int i = 0; i < calm_messages; ++i) {
            probe();
        }
        return;
    }
    const std::uint64_t count = 20 + random_.below(200);
    for (std::uint64_t i = 0; i < count; ++i) {
        Service& from = *services_[stage_.any_host(random_)];
        const std::string destination = any_destination();
        const std::uint64_t size = random_.below(60);
        const std::uint64_t burst = size == 0 ? 600 : size < 7 ? 50 : 1;
        const bool is_large = plan.is_wide_area && !destination.ends_with('*') &&
                              i < large_envelopes_max && plan.options.terminal.queue >= (1U << 20U);
        const std::size_t padding = is_large ? 5'000 + random_.below(100'000) : 0;
        stage_.world.at(stage_.any_time(random_, period.until),
                        [this, &from, destination, burst, padding] {
                            for (std::uint64_t n = 0; n < burst; ++n) {
                                send(from, destination, n == 0 ? padding : 0, true);
                            }
                        });
    }
    for (std::uint64_t left = random_.below(6); left > 0; --left) {
        stage_.world.at(stage_.any_time(random_, period.until), [this] { change_policy(); });
    }
}

void MessageLoad::change_policy() {
    const services::Policy policy = any_policy(random_);
    const std::string name = "s" + std::to_string(random_.below(3));
    if (policy.breaker.on()) {
        with_breaker_.insert(name);
    }
    pools_.erase(name);
    if (const auto first = stage_.plan.topology.policies.find(name);
        first != stage_.plan.topology.policies.end() &&
        first->second.kind == services::Policy::Kind::pool) {
        stage_.pool_changed_at = stage_.world.now();
    }
    stage_.world.ask(stage_.any_host(random_),
                     {.name = "policy",
                      .texts = {{"service", name}, {"policy", policy.text()}},
                      .flags = {},
                      .numbers = {}});
}

std::size_t MessageLoad::unfinished() const {
    return static_cast<std::size_t>(std::ranges::count_if(sent_, [this](const Sent& one) {
        const Ledger::Entry& entry = stage_.ledger.entries().at(one.number);
        return (stage_.plan.answers ? entry.answered : entry.delivered) + entry.refused +
                   entry.answers_refused ==
               0;
    }));
}

std::vector<Instance> MessageLoad::instances_for(const Ledger::Entry& entry) const {
    const envelope::Address to = envelope::split_address(entry.destination);
    std::vector<Instance> instances;
    for (HostId host = 0; host < services_.size(); ++host) {
        const std::string& machine = stage_.name(host);
        if (std::ranges::count(services_[host]->names(), to.service) > 0 &&
            (to.machine.empty() || to.everywhere() || to.machine == machine) &&

            stage_.plan.access.promises(to.service, stage_.name(entry.from), machine)) {
            instances.push_back({.host = host});
        }
    }
    return instances;
}

void MessageLoad::review() {
    for (const Sent& one : sent_) {
        const Ledger::Entry& entry = stage_.ledger.entries().at(one.number);
        const std::string name(envelope::split_address(entry.destination).service);
        breaker_reasons_[name].add(entry, stage_.plan.options.request_timeout,
                                   with_breaker_.contains(name));
    }
    for (const Sent& one : std::exchange(sent_, {})) {
        const Ledger::Entry& entry = stage_.ledger.entries().at(one.number);
        const std::string_view name = envelope::split_address(entry.destination).service;
        std::vector<Instance> instances = instances_for(entry);
        const bool had_gone_instance = std::erase_if(instances, [this](const Instance& at) {
                                           return stage_.world.host(at.host).is_gone;
                                       }) > 0;
        stage_.review_envelope(
            Work::messages, one.number, stage_.plan.answers,
            {.what = {},
             .instances = std::move(instances),
             .had_gone_instance = had_gone_instance,
             .has_open_breaker = with_breaker_.contains(name) &&
                                 breaker_reasons_[std::string(name)].explains(entry),
             .is_in_heavy_load = one.is_in_heavy_load,
             .is_job = pools_.contains(name) && !entry.everywhere});
    }
}

std::string MessageLoad::blocked_service() const {
    const World& world = stage_.world;
    for (HostId host = 0; host < services_.size(); ++host) {
        const router::Router* router = world.host(host).router.get();
        for (const std::string& name : with_breaker_) {
            const auto* entry =
                router != nullptr ? router->forwarding().table().service(name) : nullptr;
            if (entry != nullptr && entry->balancing != nullptr &&
                (entry->balancing->breakers.blocks_any(world.now()) ||
                 entry->balancing->breakers_here.blocks_any(world.now()))) {
                return name + " at " + stage_.name(host);
            }
        }
    }
    return {};
}

// A breaker never ejects the last instance, so one that stays open need not fail any call.
void MessageLoad::finish() {
    const base::Instant deadline = stage_.world.now() + stage_.plan.options.request_timeout +
                                   BreakerReasons::blocking_time_max;
    while (!blocked_service().empty()) {
        if (stage_.world.now() > deadline) {
            return stage_.judge.fail("a breaker for " + blocked_service() + " never closes");
        }
        stage_.pass(std::chrono::seconds(1));
    }
}

}  // namespace jetway::sim
