#include "sim/checks/judge.h"

#include <algorithm>

namespace jetway::sim {

namespace {

using Client = Failure::Client;

// Links must ride out stalls that begin and end within this time.
constexpr base::Duration harmless_stall_max = std::chrono::seconds(6);
constexpr base::Duration dead_route_time_max = std::chrono::seconds(35);
constexpr base::Duration resume_time_max = std::chrono::seconds(2);
constexpr base::Duration short_outage_max = std::chrono::seconds(15);
constexpr std::size_t queue_for_holds_min = std::size_t{200} << 10U;
constexpr std::size_t queue_for_errors_min = std::size_t{1} << 20U;

bool has_overflowed(const World& world, HostId host) {
    constexpr auto overloaded = static_cast<std::size_t>(router::Refusal::overloaded);
    const router::Router* router = world.host(host).router.get();
    return router != nullptr && router->forwarder().counters().refused[overloaded] > 0;
}

// Looks at the routers on the present route, with both ends.
bool has_overflowed_between(const World& world, HostId from, HostId to) {
    std::optional<HostId> at = from;
    for (std::size_t left = world.hosts(); at && left > 0; --left) {
        if (has_overflowed(world, *at)) {
            return true;
        }
        const router::Router* router = world.host(*at).router.get();
        const auto* machine = router != nullptr && *at != to
                                  ? router->forwarder().table().machine(world.host(to).name)
                                  : nullptr;
        at = machine != nullptr ? world.neighbour(*at, machine->next) : std::nullopt;
    }
    return false;
}

// From the first beginning to the last end.
base::Duration span_of(const std::vector<const Incident*>& incidents) {
    base::Instant first = base::never;
    base::Instant last{};
    for (const Incident* incident : incidents) {
        first = std::min(first, incident->begin);
        last = std::max(last, incident->end);
    }
    return incidents.empty() ? base::Duration{} : last - first;
}

bool has_effect(const std::vector<const Incident*>& incidents, Effect effect) {
    return std::ranges::count(incidents, effect, &Incident::effect) > 0;
}

bool has_effect_at(const std::vector<const Incident*>& incidents, Effect effect, HostId host) {
    return std::ranges::any_of(
        incidents, [&](const Incident* one) { return one->effect == effect && one->host == host; });
}

bool has_effect_at_an_end(const std::vector<const Incident*>& incidents, Effect effect,
                          const Failure& failure) {
    return has_effect_at(incidents, effect, failure.caller) ||
           has_effect_at(incidents, effect, failure.receiver) ||
           std::ranges::any_of(failure.instances, [&](const Instance& instance) {
               return has_effect_at(incidents, effect, instance.host);
           });
}

bool has_no_instance_left(const Failure& failure, const std::vector<const Incident*>& incidents) {
    // A simulated router takes no connection while it waits for the CPU, so a successor can be late.
    const bool awaits_successor =
        failure.is_job && std::ranges::count(incidents, Fault::overload, &Incident::fault) == 0;
    const auto has_left = [&](const Instance& instance) {
        return std::ranges::any_of(incidents, [&](const Incident* one) {
            // A pool keeps its jobs for the successor of a worker.
            return (one->effect == Effect::instance_left || one->fault == Fault::drain) &&
                   one->host == instance.host && failure.sent <= one->end &&
                   (one->worker == 0 || (one->worker == instance.worker && !awaits_successor));
        });
    };
    // The answers to a hairpin, and to a client without a session, go to a service.
    if ((failure.client == Client::without_session || failure.is_hairpin) &&
        has_left({.host = failure.receiver})) {
        return true;
    }
    if (failure.needs_every_instance) {
        return std::ranges::any_of(failure.instances, has_left);
    }
    // The refusal of a possible duplicate has the code `link-lost` instead.
    const base::Error& error = failure.error;
    return (error.code == "no-instance" || error.code == "no-route" ||
            error.detail.ends_with("no other way leads there; it may have arrived")) &&
           std::ranges::all_of(failure.instances, has_left);
}

// A machine that is gone keeps a suspect route for a while after the mesh has healed.
bool has_dead_route(const Failure& failure, const Timeline& timeline) {
    return std::ranges::any_of(timeline.incidents(), [&failure](const Incident& one) {
        return one.fault == Fault::gone && one.begin <= failure.ended &&
               failure.sent < one.begin + dead_route_time_max;
    });
}

bool has_reset_during_stop(const std::vector<const Incident*>& incidents,
                           const Topology& topology) {
    return std::ranges::any_of(incidents, [&](const Incident* stop) {
        const auto breaks_its_link = [&](const Incident* reset) {
            if (reset->fault != Fault::reset) {
                return false;
            }
            const Link& link = topology.links[reset->links.front()];
            return (stop->host == link.a || stop->host == link.b) &&
                   stop->begin <= reset->begin + resume_time_max && reset->begin <= stop->end;
        };
        return stop->effect == Effect::handover && std::ranges::any_of(incidents, breaks_its_link);
    });
}

// Without `reruns` and `wait`, an error is the right outcome if the worker or a long outage takes the job.
bool may_job_fail(const Failure& job, const std::vector<const Incident*>& outages,
                  const Plan& plan) {
    // A router that stops and is then cut off looks like one that has not come back in time.
    const auto has_stopped = [&outages](const Instance& one) {
        return has_effect_at(outages, Effect::handover, one.host);
    };
    const bool has_lost_worker = job.began != base::never
                                     ? has_effect_at(outages, Effect::kill, job.ran_at)
                                     : has_effect_at_an_end(outages, Effect::kill, job) ||
                                           std::ranges::any_of(job.instances, has_stopped);
    return has_lost_worker || plan.has_short_timeouts || span_of(outages) > short_outage_max;
}

}  // namespace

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
    const Incidents incidents = timeline_.during(since, world_.now());
    fail_unless(plan_.corrupts_bytes()                        ? Exemption::corrupted_bytes
                : has_effect(incidents, Effect::false_routes) ? Exemption::false_routes
                : timeline_.is_starting(since)                ? Exemption::mesh_starts
                : outages_among(incidents).empty()            ? std::optional<Exemption>()
                                                              : Exemption::outage,
                what);
}

void Judge::on_failure(const Failure& failure) {
    const base::Error& error = failure.error;
    if (failure.instances.empty() && !error.code.empty() && error.code != "timeout") {
        return;  // it was refused, as it had to be
    }
    if (failure.instances.empty() && failure.is_hairpin && failure.caller != failure.receiver &&
        !plan_.access.promises(service_name::collector, world_.host(failure.caller).name,
                               world_.host(failure.receiver).name)) {
        return;  // the receiver's router must refuse the caller's error, too
    }
    fail_unless(exemption_for(failure),
                failure.what + " from " + world_.host(failure.caller).name + " at " +
                    seconds_text(failure.sent) +
                    (error.code.empty() ? " has no outcome"
                                        : " fails with " + error.code + " (" + error.detail + ")"));
}

std::optional<Exemption> Judge::exemption_for(const Failure& failure) const {
    const Incidents incidents = timeline_.during(failure.sent, failure.ended);
    if (plan_.corrupts_bytes()) {
        return Exemption::corrupted_bytes;
    }
    if (timeline_.is_starting(failure.sent)) {
        return Exemption::mesh_starts;
    }
    if (has_effect(incidents, Effect::false_routes)) {
        return Exemption::false_routes;
    }
    if (const std::optional<Exemption> exemption = by_settings(failure)) {
        return exemption;
    }
    if (has_effect_at(incidents, Effect::kill, failure.caller) ||
        has_effect_at(incidents, Effect::kill, failure.receiver)) {
        return Exemption::own_router_ends;
    }
    // A caller's router that stops, and is then cut off for long, seems to have ended.
    const bool has_lost_owner = has_effect_at(incidents, Effect::handover, failure.caller) &&
                                span_of(outages_among(incidents)) > short_outage_max;
    if (failure.is_job && failure.client == Client::library &&
        (failure.error.code.empty() || failure.error.code == Failure::second_outcome ||
         (failure.has_reruns && !has_lost_owner))) {
        return std::nullopt;
    }
    if (const std::optional<Exemption> exemption = by_other_incidents(failure, incidents)) {
        return exemption;
    }
    // An event has a copy for each listener, until the route to a dead one is gone.
    if (failure.needs_every_instance && !failure.error.code.empty() &&
        has_dead_route(failure, timeline_)) {
        return Exemption::outage;
    }
    const Incidents outages = outages_among(incidents);
    if (!outages.empty()) {
        return by_outages(failure, outages);
    }
    return by_short_faults(failure, incidents);
}

std::optional<Exemption> Judge::by_short_faults(const Failure& failure,
                                                const Incidents& incidents) const {
    if (plan_.is_wide_area && failure.error.code == "no-route" &&
        std::ranges::count(incidents, Fault::drain, &Incident::fault) > 0) {
        return Exemption::route_wait_too_short;
    }
    if (has_reset_during_stop(incidents, plan_.topology)) {
        return Exemption::stop_resumes_no_link;
    }
    // A link that resumes with a full queue has no room for its control frames, and ends.
    if (plan_.options.terminal.queue < queue_for_holds_min && plan_.has(Work::messages) &&
        has_effect(incidents, Effect::stall)) {
        return Exemption::short_queue;
    }
    // The errors for a stall's backlog can fill the short queue back to the caller, too.
    if (plan_.options.terminal.queue < queue_for_holds_min && failure.error.code.empty() &&
        !failure.is_job && has_effect(incidents, Effect::stall) &&
        std::ranges::any_of(failure.instances, [&](const Instance& one) {
            return has_overflowed_between(world_, failure.caller, one.host) ||
                   has_overflowed_between(world_, one.host, failure.receiver);
        })) {
        return Exemption::short_queue;
    }
    // A stall delays the HOLD, so a whole backlog can be on its way before it.
    if (failure.error.code == "overloaded" && failure.is_in_heavy_load &&
        plan_.options.terminal.queue < queue_for_errors_min &&
        has_effect(incidents, Effect::stall)) {
        return Exemption::short_queue;
    }
    // In a long ring, the way back and around a stalled link has more hops than the default allows.
    // Machines that choose two neighbours form a ring, too.
    const bool is_ring = plan_.shape == "ring" ||
                         (plan_.kind == Network::Kind::seeded && plan_.topology.neighbours == 2 &&
                          (failure.error.code == "link-lost" || failure.error.code == "hop-limit"));
    if (is_ring && 3 * plan_.machines() / 2 >= plan_.options.hop_limit &&
        has_effect(incidents, Effect::stall)) {
        return Exemption::hop_limit;
    }
    return std::nullopt;
}

bool Judge::is_beyond_hop_limit(HostId from, HostId to) const {
    const router::Router* router = world_.host(from).router.get();
    const gossip::LearnedRoute* route =
        router != nullptr ? router->gossip().selected(world_.host(to).name) : nullptr;
    return route != nullptr && route->hops >= plan_.options.hop_limit;
}

std::optional<Exemption> Judge::by_settings(const Failure& failure) const {
    const std::string& code = failure.error.code;
    if (plan_.has_low_hop_limit()) {
        // The caller's router can see that a job has no worker within reach, and must say so.
        const bool must_be_told = failure.is_job && !failure.instances.empty() &&
                                  failure.began == base::never &&
                                  !is_beyond_hop_limit(failure.caller, failure.receiver) &&
                                  std::ranges::all_of(failure.instances, [&](const Instance& one) {
                                      return is_beyond_hop_limit(failure.caller, one.host);
                                  });
        if (!must_be_told || code == "hop-limit") {
            return Exemption::hop_limit;
        }
    }
    const std::size_t queue = plan_.options.terminal.queue;
    // If an answer is refused, only its sender gets the error.
    const bool has_refused_answer = code.empty() && !failure.is_job &&
                                    failure.finished != base::never &&
                                    has_overflowed(world_, failure.ran_at);
    if (code == "overloaded" || has_refused_answer
            ? queue < queue_for_holds_min
            : code.empty() && !(failure.is_job && failure.client == Client::library) &&
                  failure.is_in_heavy_load && queue < queue_for_errors_min) {
        return Exemption::short_queue;
    }
    // A refusal has another code if the envelope has waited for a route, or is a possible duplicate.
    const base::Instant shortly_before = failure.sent - 2 * router::Returning::patience;
    const bool is_disturbed = timeline_.is_starting(shortly_before) ||
                              !timeline_.during(shortly_before, failure.ended).empty() ||
                              has_dead_route(failure, timeline_);
    if (failure.has_breaker && (code == "no-instance" || code == "overloaded" ||
                                (is_disturbed && (code == "no-route" || code == "link-lost")))) {
        return Exemption::breaker;
    }
    return std::nullopt;
}

std::optional<Exemption> Judge::by_other_incidents(const Failure& failure,
                                                   const Incidents& incidents) const {
    if (has_no_instance_left(failure, incidents)) {
        return Exemption::no_instance_left;
    }
    const bool has_own_restart = has_effect_at_an_end(incidents, Effect::handover, failure);
    if (failure.client == Client::without_session) {
        if (has_effect_at_an_end(incidents, Effect::service_fails, failure) &&
            failure.error.code != "overloaded") {
            return Exemption::client_fails;
        }
        return has_own_restart ? std::optional(Exemption::no_session) : std::nullopt;
    }
    if (failure.client == Client::stream && has_own_restart) {
        return Exemption::stream_at_restart;
    }
    return std::nullopt;
}

// Stalls and graceful restarts of relays count, too, if they can outlast a timeout.
Judge::Incidents Judge::outages_among(const Incidents& incidents) const {
    Incidents delays;
    Incidents outages;
    for (const Incident* one : incidents) {
        if (one->effect == Effect::stall || one->effect == Effect::handover) {
            delays.push_back(one);
        } else if (one->effect == Effect::outage || one->effect == Effect::kill) {
            outages.push_back(one);
        }
    }
    const bool is_late =
        has_effect(delays, Effect::stall) &&
        (span_of(delays) > harmless_stall_max || has_effect(delays, Effect::handover));
    if (!outages.empty() || is_late || plan_.has_short_timeouts) {
        outages.insert(outages.end(), delays.begin(), delays.end());
    }
    return outages;
}

bool Judge::had_working_direct_link(const Failure& failure, const Incidents& outages) const {
    if (!failure.had_direct_link_at || failure.instances.size() != 1) {
        return false;
    }
    const HostId provider = failure.instances.front().host;
    const std::size_t link = world_.topology().link_between(failure.caller, provider);
    const auto turns_it_off = [&](const Incident* one) {
        return one->fault == Fault::direct_off &&
               (one->host == failure.caller || one->host == provider);
    };
    // Machines behind NAT need a third one to set the link up again.
    const auto breaks_it = [&](const Incident& one) {
        return (one.fault == Fault::reset || one.fault == Fault::corrupt) &&
               one.links.front() == link && *failure.had_direct_link_at <= one.begin &&
               one.begin <= failure.ended;
    };
    return std::ranges::none_of(timeline_.during(failure.sent, failure.ended), turns_it_off) &&
           std::ranges::none_of(timeline_.incidents(), breaks_it) &&
           std::ranges::all_of(outages,
                               [&](const Incident* one) {
                                   return one->host != failure.caller && one->host != provider &&
                                          one->fault != Fault::overload &&
                                          std::ranges::count(one->links, link) == 0;
                               }) &&
           std::ranges::all_of(outages, [&](const Incident* one) {
               return one->begin <= *failure.had_direct_link_at;
           });
}

std::optional<Exemption> Judge::by_outages(const Failure& failure, const Incidents& outages) const {
    if (failure.is_job && failure.client == Client::library) {
        return may_job_fail(failure, outages, plan_) ? std::optional(Exemption::outage)
                                                     : std::nullopt;
    }
    if (had_working_direct_link(failure, outages)) {
        return std::nullopt;
    }
    return failure.error.code.empty() ? Exemption::outage_hides_error : Exemption::outage;
}

}  // namespace jetway::sim
