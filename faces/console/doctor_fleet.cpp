#include "faces/console/doctor_fleet.h"

#include <map>
#include <set>

#include "base/report.h"
#include "envelope/address.h"
#include "faces/console/causes.h"
#include "faces/console/doctor_mesh.h"
#include "faces/console/fields.h"
#include "faces/console/pool_troubles.h"
#include "faces/console/text.h"
#include "protocols/enrollment/ephemeral.h"

namespace jetway::console {

namespace {

// It takes `machine` or `service@machine`.
bool is_at_ephemeral(const std::string& address) {
    return enrollment::is_ephemeral_name(address.substr(address.find('@') + 1));
}

bool is_job_of_departed(const envelope::Json& event) {
    return text_at(event, "event") == "job lost" &&
           is_at_ephemeral(text_at(object_at(event, "fields"), "worker"));
}

}  // namespace

bool is_coming_or_going(const RouterAnswers& router) {
    constexpr std::uint64_t start_ms = 2'000;  // in this time, it gets its links and the records
    return !router.pattern.empty() && (!router.reachable || flag_at(router.status, "stopping") ||
                                       number_at(router.status, "uptimeMs") < start_ms);
}

bool is_event_of_departure(const RouterAnswers& at, const envelope::Json& event) {
    const std::string name = text_at(event, "event");
    const envelope::Json& fields = object_at(event, "fields");
    const std::string code = text_at(fields, "code");
    const bool is_hang_up =
        cause_at(fields).code == base::cause::hang_up || code == "ECONNRESET" || code == "EPIPE";
    if (name == base::event::handshake_refused) {  // it hasn't said who it is
        const envelope::Json& links = object_at(at.status, "ephemeralLinks");
        return is_hang_up && number_at(links, "open") + number_at(links, "ended") > 0;
    }
    if (name == base::event::tunnel_failed) {
        return code != "forbidden" && code != "certificate" &&
               is_at_ephemeral(text_at(fields, "peer"));
    }
    return is_job_of_departed(event);
}

// An answer or a router's notice has come too late. A call of a service stays a finding.
bool is_refusal_of_departure(const envelope::Json& refusal) {
    const std::string code = text_at(refusal, "code");
    const std::string destination = text_at(refusal, "destination");
    return (code == "no-route" || code == "link-lost" || code == "no-instance") &&
           envelope::reserved_name(envelope::split_address(destination).service) &&
           is_at_ephemeral(destination);
}

void find_jobs_of_departed(const RouterAnswers& router, std::vector<Finding>& found) {
    std::set<std::string> pools;
    for (const envelope::Json& event : list_at(router.events, "events")) {
        if (number_at(event, "ageMs") <= recent_ms && is_job_of_departed(event)) {
            pools.insert(text_at(object_at(event, "fields"), "service"));
        }
    }
    for (const std::string& pool : pools) {
        found.push_back({Finding::Severity::note, router.machine,
                         "jobs of " + pool +
                             " were lost with their ephemeral workers: the policy's `reruns` says "
                             "how often a job runs again",
                         "jetway events --level warning --at " + router.machine});
    }
}

std::vector<std::string> names_by_pattern(const std::vector<std::string>& machines) {
    std::vector<std::string> names;
    std::map<std::string, std::vector<std::string>> by_pattern;
    for (const std::string& machine : machines) {
        const std::string pattern = enrollment::ephemeral_pattern(machine);
        (pattern == machine ? names : by_pattern[pattern]).push_back(machine);
    }
    for (const auto& [pattern, members] : by_pattern) {
        names.push_back(members.size() == 1 ? members.front()
                                            : pattern + " (" + format_count(members.size()) + ")");
    }
    return names;
}

std::string fleet_text(const std::vector<RouterAnswers>& routers) {
    std::map<std::string, std::vector<std::string>> lines;
    for (const RouterAnswers& router : routers) {
        if (!router.pattern.empty()) {
            lines["ephemeral"].push_back(router.machine);
        }
        for (const envelope::Json& role : router.roles) {
            lines["role " + (role.is_string() ? role.get<std::string>() : "")].push_back(
                router.machine);
        }
    }
    std::string text;
    for (const auto& [label, machines] : lines) {
        text += printable(label + ": " + some_names(names_by_pattern(machines))) + "\n";
    }
    return text;
}

void find_pool_troubles(const std::vector<RouterAnswers>& routers, std::vector<Finding>& found) {
    PoolTroubles troubles;
    for (const RouterAnswers& router : routers) {
        troubles.add(router.pools);
    }
    for (const RouterAnswers& router : routers) {
        for (const PoolTroubles::Trouble& one : troubles.of(router.machine, router.pools)) {
            found.push_back({one.is_serious ? Finding::Severity::warning : Finding::Severity::note,
                             router.machine, one.what, "jetway pools"});
        }
    }
}

}  // namespace jetway::console
