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

void find_outdated_tokens(const RouterAnswers& issuer, const std::vector<RouterAnswers>& routers,
                          std::vector<Finding>& found) {
    constexpr std::size_t id_digits = 12;
    for (const envelope::Json& token :
         list_at(object_at(issuer.status, "certificate"), "outdatedTokens")) {
        const std::string id = text_at(token, "id");
        const bool has_successor = flag_at(token, "hasSuccessor");
        const bool is_in_use = std::ranges::any_of(routers, [&id](const RouterAnswers& one) {
            return !one.pattern.empty() && text_at(object_at(one.status, "agent"), "token") == id;
        });
        if (!has_successor || is_in_use) {
            found.push_back({Finding::Severity::warning, issuer.machine,
                             "the token " + id.substr(0, id_digits) + " for " +
                                 text_at(token, "pattern") + " " + text_at(token, "why") +
                                 (has_successor ? ": restart its agents with the newer token"
                                                : ": give its machines a new one with the same "
                                                  "roles and limits, or cancel it"),
                             "jetway tokens"});
        }
    }
}

// Says what keeps this router from issuing or renewing. The text is empty if nothing does.
std::string issuing_trouble(const RouterAnswers& router, bool is_issuer_gone) {
    const envelope::Json& certificate = object_at(router.status, "certificate");
    const std::string issuer = text_at(certificate, "issuer");
    if (issuer == router.machine && certificate.contains("problem")) {
        return "the issuer has a problem: " + text_at(certificate, "problem");
    }
    if (text_at(certificate, "standby") == router.machine &&
        !flag_at(certificate, "acceptsStandby")) {
        return "it has withdrawn as the standby: run `jetway standby --remove` at " + issuer;
    }
    return is_issuer_gone && certificate.contains("canRenew") && !flag_at(certificate, "canRenew")
               ? "its issuer " + issuer + " is not in the mesh, so no certificate is renewed"
               : "";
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
                             "how often a job runs again, unless it is a server's request",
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
            found.back().worker = one.worker;
        }
    }
}

std::string issuer_absence_text(const std::vector<RouterAnswers>& routers) {
    std::uint64_t first_ms = UINT64_MAX;
    for (const RouterAnswers& router : routers) {
        const envelope::Json& certificate = object_at(router.status, "certificate");
        if (flag_at(certificate, "issuing")) {
            return "so its standby " + router.machine +
                   " renews certificates and admits ephemeral members";
        }
        if (!router.pattern.empty() && !certificate.empty()) {
            first_ms = std::min(first_ms, number_at(certificate, "expiresInMs"));
        }
    }
    const std::string text = "so no certificate is renewed";
    return first_ms == UINT64_MAX
               ? text
               : text + ". No worker can join, and the first one's certificate " +
                     (first_ms == 0 ? "has expired" : "expires in " + format_age(first_ms));
}

void find_issuer_risks(const std::vector<RouterAnswers>& routers, std::vector<Finding>& found) {
    constexpr std::uint64_t stale_ms = 120'000;
    for (const RouterAnswers& router : routers) {
        const envelope::Json& certificate = object_at(router.status, "certificate");
        if (const std::uint64_t age = number_at(certificate, "copyAgeMs"); age > stale_ms) {
            found.push_back({Finding::Severity::warning, router.machine,
                             "the copy of its standby " + text_at(certificate, "standby") +
                                 " is stale: it has not been updated for " + format_age(age),
                             "jetway standby"});
        }
        const auto issuer =
            std::ranges::find(routers, text_at(certificate, "issuer"), &RouterAnswers::machine);
        if (std::string what =
                issuing_trouble(router, issuer == routers.end() && routers.size() > 1);
            !what.empty()) {
            found.push_back(
                {Finding::Severity::warning, router.machine, std::move(what), "jetway standby"});
        }
        find_outdated_tokens(router, routers, found);
        if (issuer != routers.end() && issuer->reachable && &*issuer != &router) {
            continue;  // a standby's share matters only without the issuer
        }
        for (const envelope::Json& token : list_at(certificate, "tokens")) {
            const std::string pattern = text_at(token, "pattern");
            const bool has_ended = flag_at(token, "ended");
            if (has_ended ? std::ranges::count(routers, pattern, &RouterAnswers::pattern) > 0
                          : flag_at(token, "endsSoon")) {
                found.push_back(
                    {flag_at(token, "endsSoon") ? Finding::Severity::warning
                                                : Finding::Severity::note,
                     router.machine,
                     "the token for " + pattern +
                         (has_ended ? " has expired or run out, so no such machine can be replaced"
                                    : " will soon expire or run out") +
                         ": make a new one with the same roles and limits, or cancel it",
                     "jetway tokens"});
            }
        }
    }
}

}  // namespace jetway::console
