#include "sim/checks/predictions.h"

#include <algorithm>

namespace jetway::sim {

namespace {

constexpr base::Duration recovery_time_max = std::chrono::seconds(5);
// A machine that is gone keeps a suspect route for a while after the mesh has healed.
constexpr base::Duration dead_route_time_max = std::chrono::seconds(35);

// Links must ride out a stall of this length.
base::Duration harmless_stall_max(const Plan& plan) {
    return std::chrono::seconds(plan.has_documented_times() ? 10 : 6);
}

bool is_for_good(const Incident& incident) {
    return incident.fault == Fault::gone || incident.fault == Fault::revocation;
}

// The answers to a hairpin, and to a client without a session, go to a service, too.
bool takes_last_instance(const Incident& incident, const Failure& call) {
    if ((incident.effect != Effect::instance_left && incident.fault != Fault::drain) ||
        call.sent > incident.end) {
        return false;
    }
    // A pool keeps its jobs for the successor of a worker.
    const auto has_left = [&](const Instance& one) {
        return incident.host == one.host &&
               (incident.worker == 0 || (incident.worker == one.worker && !call.is_job));
    };
    const std::string& code = call.error.code;
    const bool is_lost_request =
        (code == "link-lost" || code == "no-route") && !call.is_answer_refused;
    if (((call.client == Failure::Client::without_session && !is_lost_request) ||
         call.is_hairpin) &&
        has_left({.host = call.receiver})) {
        return true;
    }
    return call.needs_every_instance
               ? std::ranges::any_of(call.instances, has_left)
               : call.is_refusal() && std::ranges::all_of(call.instances, has_left);
}

// docs/jobs.md, "When something fails".
bool takes_job(const Incident& outage, const Failure& job, const Plan& plan) {
    const bool has_begun = job.began != base::never;
    const bool comes_back = outage.fault == Fault::crash || outage.fault == Fault::power_loss;
    const bool ends_worker =
        outage.effect == Effect::kill &&
        (has_begun ? outage.host == job.ran_at
                   : job.has_end_at(outage.host) && (!comes_back || job.error.code == "link-lost"));
    const base::Duration survived =
        has_begun ? plan.pool.lost_after
                  : std::min(plan.pool.lost_after, PoolOptions::usual_lost_after);
    return ends_worker ||
           outage.end - outage.begin >
               (plan.has_short_timeouts ? plan.options.terminal.dead_after : survived);
}

bool has_working_direct_link(const Incident& outage, const Failure& call, const Plan& plan) {
    return call.had_direct_link_at && outage.begin <= *call.had_direct_link_at &&
           call.instances.size() == 1 && !call.has_end_at(outage.host) &&
           outage.fault != Fault::overload &&
           std::ranges::count(outage.links,
                              plan.topology.link_between(call.caller, call.instances[0].host)) == 0;
}

std::optional<Exemption> at_an_end(const Incident& incident, const Failure& call,
                                   const Plan& plan) {
    const std::string& code = call.error.code;
    if (incident.effect == Effect::handover && call.client != Failure::Client::library) {
        return call.client == Failure::Client::stream ? Exemption::stream_at_restart
                                                      : Exemption::no_session;
    }
    if (incident.effect == Effect::service_fails &&
        call.client == Failure::Client::without_session && code != "overloaded" &&
        code != "link-lost" && (code != "no-route" || incident.fault == Fault::flap)) {
        return Exemption::client_fails;
    }
    const bool hangs = incident.fault == Fault::worker_hang && code == "timeout" &&
                       plan.pool.run_timeout > base::Duration{};
    const bool crashes = incident.fault == Fault::worker_crash && code == "link-lost";
    if (call.is_job && (hangs || crashes) &&
        (call.began == base::never || incident.host == call.ran_at)) {
        return Exemption::worker_crashes;
    }
    return std::nullopt;
}

}  // namespace

bool is_outage(const Incident& incident, base::Instant until, const Plan& plan) {
    if (incident.effect == Effect::stall) {
        return plan.has_short_timeouts ||
               std::min(incident.end, until) - incident.begin > harmless_stall_max(plan);
    }
    const bool is_mild = incident.fault == Fault::overload ||
                         (incident.fault == Fault::drain && plan.topology.seeds.size() > 1 &&
                          !plan.has(Fault::gone));
    return incident.effect == Effect::kill ||
           (incident.effect == Effect::outage && !(is_mild && plan.has_documented_times())) ||
           (incident.effect == Effect::handover && plan.has_short_timeouts);
}

Incidents incidents_near(const Failure& call, const Timeline& timeline, const Plan& plan) {
    Incidents near;
    bool is_recent = !plan.has_documented_times();
    for (const Incident& one : timeline.incidents()) {
        // An event takes such a route, and so does a call whose other instances are ejected.
        const bool has_dead_route = is_for_good(one) &&
                                    (call.needs_every_instance || call.has_open_breaker) &&
                                    call.sent - dead_route_time_max < one.end;
        if (one.begin <= call.ended && (call.sent < one.recovered || has_dead_route)) {
            near.push_back(&one);
            is_recent = is_recent || is_for_good(one) || call.sent - recovery_time_max <= one.end;
        }
    }
    return is_recent ? near : Incidents{};
}

bool are_overlapping(const Incidents& incidents, const Plan& plan) {
    if (incidents.size() < 2) {
        return false;
    }
    const auto is_planned = [](const Incident* one) {
        return one->effect == Effect::none || one->effect == Effect::handover ||
               one->effect == Effect::instance_left;
    };
    const auto is_in_burst = [&](const Incident* one) {
        return one->effect == Effect::none ||
               (one->effect == Effect::stall &&
                one->end - incidents.front()->begin <= harmless_stall_max(plan));
    };
    return plan.has_short_timeouts || !(std::ranges::all_of(incidents, is_planned) ||
                                        std::ranges::all_of(incidents, is_in_burst));
}

std::optional<Exemption> predict(const Incident& incident, const Failure& call,
                                 bool is_path_disturbed, const Plan& plan) {
    // With reruns, a fatal input must fail alone.
    if (incident.fault == Fault::fatal_input && call.is_job && call.error.code == "link-lost" &&
        (plan.pool.reruns == 0 || call.is_streamed)) {
        return Exemption::worker_crashes;
    }
    if (takes_last_instance(incident, call)) {
        return Exemption::no_instance_left;
    }
    const bool is_at_end =
        call.has_end_at(incident.host) || (is_for_good(incident) && call.had_gone_instance);
    if (const auto rule = is_at_end ? at_an_end(incident, call, plan) : std::nullopt) {
        return rule;
    }
    if (!(is_at_end || is_path_disturbed) || !is_outage(incident, call.ended, plan) ||
        has_working_direct_link(incident, call, plan) ||
        (call.is_owned_job() && !takes_job(incident, call, plan))) {
        return std::nullopt;
    }
    return call.error.code.empty() ? Exemption::outage_hides_error : Exemption::outage;
}

}  // namespace jetway::sim
