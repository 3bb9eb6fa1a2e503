#include "sim/checks/judge.h"

#include <algorithm>

namespace jetway::sim {

namespace {

constexpr base::Duration attach_time_max = std::chrono::seconds(4);
constexpr std::size_t queue_for_holds_min = std::size_t{200} << 10U;
constexpr std::size_t queue_for_errors_min = std::size_t{1} << 20U;

bool has_overflowed(const World& world) {
    constexpr auto overloaded = static_cast<std::size_t>(router::Refusal::overloaded);
    for (HostId host = 0; host < world.hosts(); ++host) {
        const router::Router* router = world.host(host).router.get();
        if (router != nullptr && router->forwarding().counters.refused[overloaded] > 0) {
            return true;
        }
    }
    return false;
}

bool has_effect(const Incidents& incidents, Effect effect) {
    return std::ranges::count(incidents, effect, &Incident::effect) > 0;
}

bool has_effect_at(const Incidents& incidents, Effect effect, HostId host) {
    return std::ranges::any_of(
        incidents, [&](const Incident* one) { return one->effect == effect && one->host == host; });
}

std::string kind_of(const Failure& call) {
    return call.client == Failure::Client::stream            ? "stream"
           : call.client == Failure::Client::without_session ? "envelope"
           : call.needs_every_instance                       ? "event"
           : call.is_streamed                                ? "streamed call"
           : call.is_job                                     ? "job"
           : call.is_hairpin                                 ? "hairpin"
                                                             : "request or message";
}

}  // namespace

void Judge::fail_safety(const std::string& what) {
    if (!what.empty() && !std::exchange(is_unsafe_, true)) {
        violation_ = what;
    }
}

void Judge::fail_safety_unless_corrupted(const std::string& what) {
    if (!what.empty() && !(plan_.corrupts_bytes() && grants(Exemption::corrupted_bytes))) {
        fail_safety(what);
    }
}

void Judge::on_second_outcome(const Failure& job) {
    const auto exemption = by_broken_premise(job, timeline_.during(job.sent, world_.now()));
    if (!exemption || !grants(*exemption)) {
        fail_safety(job.what + " has a second outcome at " + seconds_text(world_.now()));
    }
}

void Judge::fail(const std::string& what) {
    if (violation_.empty()) {
        violation_ = what;
    }
}

bool Judge::grants(Exemption exemption) {
    const bool is_on = !without_.contains(exemption);
    counts_[static_cast<std::size_t>(exemption)] += is_on ? 1U : 0U;
    return is_on;
}

void Judge::fail_unless(std::optional<Exemption> exemption, const std::string& what) {
    if (what.empty() || (exemption && grants(*exemption))) {
        return;
    }
    fail(exemption ? what + ". The exemption " +
                         std::string(exemption_rules[static_cast<std::size_t>(*exemption)].name) +
                         " is turned off"
                   : what + ", and no fault explains it");
}

void Judge::fail_unless_corrupted(const std::string& what) {
    plan_.corrupts_bytes() ? fail_unless(Exemption::corrupted_bytes, what) : fail(what);
}

void Judge::fail_unless_disturbed(base::Instant since, const std::string& what) {
    const Incidents near = timeline_.during(since, world_.now());
    const bool has_outage =
        are_overlapping(near, plan_) || std::ranges::any_of(near, [this](const Incident* one) {
            return is_outage(*one, world_.now(), plan_);
        });
    fail_unless(plan_.corrupts_bytes()                   ? Exemption::corrupted_bytes
                : has_effect(near, Effect::false_routes) ? Exemption::false_routes
                : timeline_.is_starting(since)           ? Exemption::mesh_starts
                : has_outage                             ? Exemption::outage
                                                         : std::optional<Exemption>(),
                what);
}

void Judge::on_failure(const Failure& call) {
    const base::Error& error = call.error;
    if (call.instances.empty() && !error.code.empty() && error.code != "timeout") {
        return;  // it was refused, as it had to be
    }
    if (call.instances.empty() && call.is_hairpin && call.caller != call.receiver &&
        !plan_.access.promises(service_name::collector, world_.host(call.caller).name,
                               world_.host(call.receiver).name)) {
        return;  // the receiver's router must refuse the caller's error, too
    }
    if (call.had_gone_instance && error.detail.starts_with("it has missed")) {
        return;  // an event names a machine that is gone for good, too
    }
    const std::string what =
        call.what + " from " + world_.host(call.caller).name + " at " + seconds_text(call.sent) +
        (error.code.empty() ? " has no outcome"
                            : " fails with " + error.code + " (" + error.detail + ")");
    const Incidents near = incidents_near(call, timeline_, plan_);
    const bool is_overlapped = are_overlapping(near, plan_);
    std::optional<Exemption> exemption = by_broken_premise(call, near);
    exemption = exemption ? exemption : by_settings(call, paths_of(call), near);
    if (exemption || (call.is_owned_job() && (call.has_reruns || error.code.empty()))) {
        fail_unless(exemption, what);
    } else if (is_overlapped) {
        ++overlaps_.calls;
        ++overlaps_.failed;
        ++overlaps_.failures[{kind_of(call), error.code.empty() ? "no outcome" : error.code}].calls;
        world_.story("under overlapping faults, " + what);
    } else {
        fail_unless(by_single_fault(call, near), what);
    }
}

void Judge::on_success(const Failure& call) {
    overlaps_.calls += are_overlapping(incidents_near(call, timeline_, plan_), plan_) ? 1U : 0U;
}

PathLog::Summary Judge::paths_of(const Failure& call) const {
    if (call.instances.empty()) {
        return {.is_disturbed = true, .hops = world_.hosts()};  // it can go anywhere
    }
    PathLog::Summary paths;
    const auto add = [&](HostId one, HostId other) {
        paths_.add_to(paths, one, other, call.sent, call.ended);
    };
    add(call.caller, call.receiver);
    for (const Instance& instance : call.instances) {
        add(call.caller, instance.host);
        add(instance.host, call.receiver);
    }
    return paths;
}

// Every guarantee assumes intact bytes, honest routers, and that the caller's own router lives.
std::optional<Exemption> Judge::by_broken_premise(const Failure& call,
                                                  const Incidents& near) const {
    if (plan_.corrupts_bytes() && std::ranges::count(timeline_.during({}, call.ended),
                                                     Fault::corrupt, &Incident::fault) > 0) {
        return Exemption::corrupted_bytes;
    }
    if (has_effect(near, Effect::false_routes)) {
        return Exemption::false_routes;
    }
    if (has_effect_at(near, Effect::kill, call.caller) ||
        has_effect_at(near, Effect::kill, call.receiver)) {
        return Exemption::own_router_ends;
    }
    return std::nullopt;
}

bool Judge::is_beyond_hop_limit(HostId from, HostId to) const {
    const router::Router* router = world_.host(from).router.get();
    const gossip::LearnedRoute* route =
        router != nullptr ? router->gossip().selected(world_.host(to).name) : nullptr;
    return route != nullptr && route->hops >= plan_.options.hop_limit;
}

std::optional<Exemption> Judge::by_settings(const Failure& call, const PathLog::Summary& paths,
                                            const Incidents& near) const {
    const std::string& code = call.error.code;
    const bool lacks_promised_outcome = call.is_owned_job() && code.empty();
    if (timeline_.is_starting(call.sent) && !lacks_promised_outcome &&
        (paths.is_disturbed || call.sent < began_at_ + attach_time_max)) {
        return Exemption::mesh_starts;
    }
    if (plan_.has_low_hop_limit() && (paths.hops >= plan_.options.hop_limit || paths.is_disturbed ||
                                      !near.empty() || code == "hop-limit")) {
        // The caller's router can see that a job has no worker within reach, and must say so.
        const bool must_be_told = call.is_job && !call.instances.empty() &&
                                  call.began == base::never &&
                                  !is_beyond_hop_limit(call.caller, call.receiver) &&
                                  std::ranges::all_of(call.instances, [&](const Instance& one) {
                                      return is_beyond_hop_limit(call.caller, one.host);
                                  });
        if (!must_be_told || code == "hop-limit") {
            return Exemption::hop_limit;
        }
    }
    // A stall delays the HOLD, so a whole backlog can be on its way before it. If an answer or an
    // error is refused, the caller hears nothing.
    const bool needs_more_room =
        call.is_in_heavy_load && (code.empty() || has_effect(near, Effect::stall));
    if (plan_.options.terminal.queue <
            (needs_more_room ? queue_for_errors_min : queue_for_holds_min) &&
        (code == "overloaded" ||
         (code.empty() && !lacks_promised_outcome && has_overflowed(world_)))) {
        return Exemption::short_queue;
    }
    if (call.has_open_breaker &&
        (code == "no-instance" || code == "overloaded" || (code == "link-lost" && !near.empty()))) {
        return Exemption::breaker;
    }
    return std::nullopt;
}

std::optional<Exemption> Judge::by_single_fault(const Failure& call, const Incidents& near) const {
    Failure narrowed = call;
    if (!call.needs_every_instance &&
        std::ranges::count(call.instances, call.only_instance, &Instance::host) > 0) {
        std::erase_if(narrowed.instances,
                      [&call](const Instance& one) { return one.host != call.only_instance; });
    }
    const bool is_path_disturbed = paths_of(narrowed).is_disturbed;
    for (const Incident* incident : near) {
        if (const auto rule = predict(*incident, narrowed, is_path_disturbed, plan_)) {
            return rule;
        }
    }
    return std::nullopt;
}

}  // namespace jetway::sim
