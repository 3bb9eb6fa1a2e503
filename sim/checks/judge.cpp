#include "sim/checks/judge.h"

#include <algorithm>

namespace jetway::sim {

namespace {

using Client = Failure::Client;

// Links must ride out stalls that begin and end within this time.
constexpr base::Duration harmless_stall_max = std::chrono::seconds(6);
constexpr base::Duration dead_route_time_max = std::chrono::seconds(35);
constexpr base::Duration documented_stall_max = std::chrono::seconds(10);
constexpr base::Duration recovery_time_max = std::chrono::seconds(5);
constexpr base::Duration reattach_time_max = std::chrono::seconds(2);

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
base::Duration span_of(const std::vector<const Incident*>& incidents,
                       base::Instant until = base::never) {
    base::Instant first = base::never;
    base::Instant last{};
    for (const Incident* incident : incidents) {
        first = std::min(first, incident->begin);
        last = std::max(last, incident->end);
    }
    return incidents.empty() ? base::Duration{} : std::min(last, until) - first;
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

// The caller was told that its request has found no way. Nothing at the answer's receiver explains that.
bool is_lost_request(const base::Error& error) {
    return (error.code == "link-lost" || error.code == "no-route") &&
           error.detail != "its answer was refused";
}

// The refusal of a possible duplicate has the code `link-lost`, whatever its reason was.
bool is_refused_duplicate(const base::Error& error) {
    return error.code == "link-lost" &&
           (error.detail.find("no other way leads") != std::string::npos ||
            error.detail.find("a copy took another route") != std::string::npos ||
            error.detail == "its answer was refused");
}

bool has_no_instance_left(const Failure& failure, const std::vector<const Incident*>& incidents) {
    // While routers wait for the CPU, a successor can be late.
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
    if (((failure.client == Client::without_session && !is_lost_request(failure.error)) ||
         failure.is_hairpin) &&
        has_left({.host = failure.receiver})) {
        return true;
    }
    if (failure.needs_every_instance) {
        return std::ranges::any_of(failure.instances, has_left);
    }
    const base::Error& error = failure.error;
    return (error.code == "no-instance" || error.code == "no-route" ||
            (is_refused_duplicate(error) &&
             (has_effect(incidents, Effect::stall) ||
              std::ranges::count(incidents, Effect::none, &Incident::effect) > 0 ||
              has_effect(incidents, Effect::handover)))) &&
           std::ranges::all_of(failure.instances, has_left);
}

// A machine that is gone keeps a suspect route for a while after the mesh has healed.
bool has_dead_route(const Failure& failure, const Timeline& timeline) {
    return std::ranges::any_of(timeline.incidents(), [&failure](const Incident& one) {
        return (one.fault == Fault::gone || one.fault == Fault::revocation) &&
               one.begin <= failure.ended && failure.sent < one.end + dead_route_time_max;
    });
}

// A router that stops sends a call on to another instance. Without a grace period, it misses the ACK.
bool has_passed_on(const Instance& instance, const Failure& call, const Timeline& timeline) {
    return call.error.detail.starts_with("this router stopped before") &&
           has_effect_at(timeline.during(call.sent, call.ended), Effect::kill, instance.host);
}

// The list of instances lacks a worker that came after the job, or is gone now.
bool is_an_end(const Failure& call, std::optional<HostId> host) {
    return host == call.caller || host == call.receiver ||
           (call.is_job && call.began != base::never && host == call.ran_at) ||
           std::ranges::count(call.instances, host, &Instance::host) > 0;
}

bool has_link_on_path(const Incident& incident, const Failure& call, const PathLog::Summary& paths,
                      const Topology& topology) {
    // A direct link can carry the path while the seed is offline, but needs the seed to come back.
    const auto is_on_path = [&](HostId host) {
        return paths.crosses(host) || is_an_end(call, host) ||
               (incident.fault == Fault::offline && host < topology.seeds.size());
    };
    return std::ranges::any_of(incident.links, [&](std::size_t link) {
        return is_on_path(topology.links[link].a) && is_on_path(topology.links[link].b);
    });
}

// A crash takes the jobs that the worker has, or is just being given.
bool has_crashed_worker(const Failure& job, const std::vector<const Incident*>& incidents) {
    return job.is_job && job.error.code == "link-lost" &&
           std::ranges::any_of(incidents, [&job](const Incident* one) {
               return one->fault == Fault::worker_crash &&
                      (job.began == base::never || one->host == job.ran_at);
           });
}

// Without `reruns` and `wait`, an error is the right outcome if the worker or a long outage takes the job.
bool may_job_fail(const Failure& job, const std::vector<const Incident*>& outages,
                  const Plan& plan) {
    // A router that stops and is then cut off looks like one that has not come back in time.
    const auto has_stopped = [&outages](const Instance& one) {
        return has_effect_at(outages, Effect::handover, one.host);
    };
    // A waiting job outlasts a crash of its worker's router, since the worker comes back.
    const auto takes_waiting_job = [&job](const Incident* one) {
        const bool returns = one->fault == Fault::crash || one->fault == Fault::power_loss;
        return one->effect == Effect::kill && is_an_end(job, one->host) &&
               (!returns || job.error.code == "link-lost");
    };
    const bool has_lost_worker = job.began != base::never
                                     ? has_effect_at(outages, Effect::kill, job.ran_at)
                                     : std::ranges::any_of(outages, takes_waiting_job) ||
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

void Judge::on_success(Failure call) {
    const Incidents near = timeline_.during(call.sent, call.ended);
    if (call.instances.empty() || std::ranges::all_of(near, [](const Incident* one) {
            return one->effect == Effect::none;
        })) {
        return;
    }
    ++successes_near_faults_;
    for (const char* code : {"link-lost", "no-route"}) {
        call.error.code = code;
        if (const std::optional<Exemption> exemption = exemption_for(call)) {
            ++excusable_[static_cast<std::size_t>(*exemption)];
            return;
        }
    }
}

PathLog::Summary Judge::paths_of(const Failure& failure) const {
    PathLog::Summary paths;
    const auto add = [&](HostId one, HostId other) {
        paths_.add_to(paths, one, other, failure.sent, failure.ended);
    };
    add(failure.caller, failure.receiver);
    for (const Instance& instance : failure.instances) {
        add(failure.caller, instance.host);
        if (failure.receiver != failure.caller) {
            add(instance.host, failure.receiver);
        }
    }
    // A router with a damaged copy of mesh.yml refuses even local calls until it reaches another machine.
    const bool needs_copy = failure.error.detail.find("its copy is damaged") != std::string::npos;
    for (HostId host = 0; needs_copy && host < world_.hosts(); ++host) {
        add(failure.caller, host);
    }
    // The call can go anywhere, or to an instance that is no longer listed.
    const auto is_unlisted = [&](const Incident& one) {
        return (one.fault == Fault::gone || one.fault == Fault::revocation) &&
               failure.sent < one.end + dead_route_time_max;
    };
    if (failure.instances.empty() || (failure.had_gone_instance && !failure.only_instance &&
                                      std::ranges::any_of(timeline_.incidents(), is_unlisted))) {
        return {true, {}, UINT64_MAX, world_.hosts()};
    }
    return paths;
}

// A fault touches a call if it happens at one of its ends, or while one of its paths is disturbed.
Judge::Incidents Judge::incidents_touching(const Failure& failure,
                                           const PathLog::Summary& paths) const {
    Incidents incidents = timeline_.during(failure.sent, failure.ended);
    const auto is_recent = [&failure](const Incident* one) {
        return failure.sent - recovery_time_max <= one->end || one->fault == Fault::gone;
    };
    if (plan_.has_documented_times() && std::ranges::none_of(incidents, is_recent)) {
        return {};
    }
    const auto is_on_path = [&](HostId host) {
        return paths.crosses(host) || is_an_end(failure, host);
    };
    const auto has_touched = [&](const Incident* one) {
        const base::Duration aftermath =
            one->fault == Fault::slow || one->fault == Fault::pause || plan_.is_wide_area
                ? 2 * recovery_time_max
                : reattach_time_max;
        if (is_an_end(failure, one->host) && failure.sent - aftermath <= one->end) {
            return true;
        }
        if (one->effect == Effect::false_routes) {
            return paths.is_disturbed || ((one->fault == Fault::forger || is_recent(one)) &&
                                          (!one->host || is_on_path(*one->host)));
        }
        if (!paths.is_disturbed || one->effect == Effect::service_fails ||
            (paths.since - recovery_time_max > one->end && one->fault != Fault::gone)) {
            return false;
        }
        return one->host ? is_on_path(*one->host) || *one->host < plan_.topology.seeds.size()
                         : one->links.empty() ||
                               has_link_on_path(*one, failure, paths, world_.topology());
    };
    std::erase_if(incidents, std::not_fn(has_touched));
    return incidents;
}

std::optional<Exemption> Judge::exemption_for(Failure failure) const {
    if (failure.needs_every_instance) {
        failure.only_instance.reset();
    } else if (failure.only_instance &&
               std::ranges::count(failure.instances, failure.only_instance, &Instance::host) > 0) {
        std::erase_if(failure.instances, [&](const Instance& one) {
            return one.host != failure.only_instance && !has_passed_on(one, failure, timeline_);
        });
    }
    const PathLog::Summary paths = paths_of(failure);
    const Incidents incidents = incidents_touching(failure, paths);
    const bool is_owned = failure.is_job && failure.client == Client::library;
    const bool lacks_one_outcome =
        is_owned && (failure.error.code.empty() || failure.error.code == Failure::second_outcome);
    // A damaged announcement can hide an instance anywhere, but not from a call that has found it.
    const auto may_have_damaged = [&](const Incident* one) {
        return one->fault == Fault::corrupt &&
               (paths.is_disturbed || !failure.only_instance || !is_lost_request(failure.error) ||
                has_link_on_path(*one, failure, paths, world_.topology()));
    };
    if (plan_.corrupts_bytes() &&
        std::ranges::any_of(timeline_.during({}, failure.ended), may_have_damaged)) {
        return Exemption::corrupted_bytes;
    }
    if (timeline_.is_starting(failure.sent) && !lacks_one_outcome &&
        (paths.is_disturbed || ((!failure.only_instance || failure.is_hairpin) &&
                                failure.sent < began_at_ + 2 * reattach_time_max))) {
        return Exemption::mesh_starts;
    }
    if (has_effect(incidents, Effect::false_routes)) {
        return Exemption::false_routes;
    }
    if (const std::optional<Exemption> exemption = by_settings(failure, paths, incidents)) {
        return exemption;
    }
    if (has_effect_at(incidents, Effect::kill, failure.caller) ||
        has_effect_at(incidents, Effect::kill, failure.receiver)) {
        return Exemption::own_router_ends;
    }
    // A caller's router that stops, and is then cut off for long, seems to have ended.
    const bool has_lost_owner = has_effect_at(incidents, Effect::handover, failure.caller) &&
                                span_of(outages_among(incidents)) > short_outage_max;
    if (lacks_one_outcome || (is_owned && failure.has_reruns && !has_lost_owner)) {
        return std::nullopt;
    }
    if (has_crashed_worker(failure, incidents)) {
        return Exemption::worker_crashes;
    }
    if (const std::optional<Exemption> exemption = by_other_incidents(failure, incidents)) {
        return exemption;
    }
    // An event has a copy for each listener, until the route to a dead one is gone.
    if (failure.needs_every_instance &&
        (failure.had_gone_instance || failure.client == Client::library) &&
        !failure.error.code.empty() && has_dead_route(failure, timeline_)) {
        return Exemption::outage;
    }
    const Incidents outages = outages_among(incidents, failure.ended);
    if (!outages.empty()) {
        return by_outages(failure, outages);
    }
    return by_short_faults(failure, incidents);
}

std::optional<Exemption> Judge::by_short_faults(const Failure& failure,
                                                const Incidents& incidents) const {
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

    return std::nullopt;
}

bool Judge::is_beyond_hop_limit(HostId from, HostId to) const {
    const router::Router* router = world_.host(from).router.get();
    const gossip::LearnedRoute* route =
        router != nullptr ? router->gossip().selected(world_.host(to).name) : nullptr;
    return route != nullptr && route->hops >= plan_.options.hop_limit;
}

std::optional<Exemption> Judge::by_settings(const Failure& failure, const PathLog::Summary& paths,
                                            const Incidents& incidents) const {
    const std::string& code = failure.error.code;
    if (plan_.has_low_hop_limit() && (paths.hops >= plan_.options.hop_limit || paths.is_disturbed ||
                                      !incidents.empty() || code == "hop-limit")) {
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
    if (failure.has_open_breaker &&
        (code == "no-instance" || code == "overloaded" || is_refused_duplicate(failure.error))) {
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
        // A client that doesn't read still has its routes and links, unless it has missed a restart.
        const std::string& code = failure.error.code;
        const auto has_missed_restart = [&](const Incident* slow) {
            return std::ranges::any_of(timeline_.incidents(), [&](const Incident& one) {
                return (one.effect == Effect::kill || one.effect == Effect::handover) &&
                       one.host == slow->host && slow->begin <= one.end &&
                       one.begin <= std::min(slow->end, failure.ended);
            });
        };
        const auto explains = [&](const Incident* one) {
            return one->effect == Effect::service_fails && code != "overloaded" &&
                   (code != "link-lost" || is_refused_duplicate(failure.error)) &&
                   (code != "no-route" || one->fault == Fault::flap || has_missed_restart(one));
        };
        if (std::ranges::any_of(incidents, explains)) {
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
Judge::Incidents Judge::outages_among(const Incidents& incidents, base::Instant until) const {
    Incidents delays;
    Incidents outages;
    for (const Incident* one : incidents) {
        // An overload, and the drain of one of two seeds, do harm only together with another fault.
        const bool is_mild = plan_.has_documented_times() &&
                             (one->fault == Fault::overload ||
                              (one->fault == Fault::drain && plan_.topology.seeds.size() > 1 &&
                               !plan_.has(Fault::gone)));
        if (is_mild &&
            std::ranges::count(incidents, one->fault, &Incident::fault) == std::ssize(incidents)) {
            continue;
        }
        if (one->effect == Effect::stall || one->effect == Effect::handover) {
            delays.push_back(one);
        } else if (one->effect == Effect::outage || one->effect == Effect::kill) {
            outages.push_back(one);
        }
    }
    const bool is_late =
        has_effect(delays, Effect::stall) &&
        (span_of(delays, until) >
             (plan_.has_documented_times() ? documented_stall_max : harmless_stall_max) ||
         has_effect(delays, Effect::handover));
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
