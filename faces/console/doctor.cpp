#include "faces/console/doctor.h"

#include <algorithm>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "base/report.h"
#include "faces/console/causes.h"
#include "faces/console/doctor_accounts.h"
#include "faces/console/doctor_events.h"
#include "faces/console/doctor_fleet.h"
#include "faces/console/doctor_mesh.h"
#include "faces/console/doctor_servers.h"
#include "faces/console/fields.h"
#include "faces/console/outbox_views.h"
#include "faces/console/revocation_count.h"
#include "faces/console/text.h"
#include "faces/console/topic_views.h"
#include "faces/console/views.h"
#include "protocols/enrollment/ephemeral.h"

namespace jetway::console {

using envelope::Json;
using Severity = Finding::Severity;

namespace {

constexpr std::uint64_t slow_ms = 1'000;  // shorter holds are normal

const RouterAnswers* find(const std::vector<RouterAnswers>& routers, const std::string& machine) {
    const auto found =
        std::find_if(routers.begin(), routers.end(),
                     [&machine](const RouterAnswers& router) { return router.machine == machine; });
    return found == routers.end() ? nullptr : &*found;
}

std::string port_of(const std::string& address) {
    const std::size_t path =
        address.find('/', address.find("://") == std::string::npos ? 0 : address.find("://") + 3);
    const std::string host = address.substr(0, path);
    const std::size_t colon = host.rfind(':');
    return colon == std::string::npos ? std::string() : host.substr(colon + 1);
}

class Examination {
public:
    explicit Examination(const std::vector<RouterAnswers>& routers) : routers_(routers) {}

    std::vector<Finding> findings() {
        for (const RouterAnswers& router : routers_) {
            links(router);
            kernel_limits(router);
            services(router);
            slow(router);
            find_in_accounts(router, found_);
            find_in_events(router, normal_, found_);
            find_jobs_of_departed(router, found_);
            find_topic_troubles(router, found_);
            find_outbox_troubles(router, found_);
            catalog(router);
            settings(router);
            certificate(router);
            ca(router);
        }
        revocations();
        access_rules();
        for (const RouterAnswers& router : routers_) {
            unreachable(router);
        }
        find_missing_members(routers_, found_);
        find_mesh_config_faults(routers_, found_);
        find_server_mistakes(routers_, found_);
        find_pool_troubles(routers_, found_);
        find_issuer_risks(routers_, found_);
        find_single_relays(routers_, found_);
        for (const RouterAnswers& router : routers_) {
            refusals(router);  // last, because they are mostly the results of other findings
        }
        std::stable_sort(found_.begin(), found_.end(), [](const Finding& a, const Finding& b) {
            return a.severity < b.severity;
        });
        for (Finding& finding : found_) {
            const RouterAnswers* router = find(routers_, finding.machine);
            finding.pattern = router != nullptr ? router->pattern : "";
        }
        return std::move(found_);
    }

private:
    void add(Severity severity, const std::string& machine, std::string what, std::string look,
             std::string kind = {}) {
        found_.push_back({severity, machine, std::move(what), std::move(look), std::move(kind)});
    }

    static std::string at(const std::string& verb, const std::string& machine) {
        return "jetway " + verb + " --at " + machine;
    }

    void unreachable(const RouterAnswers& router) {
        const bool behind = !list_at(router.cut_off, "behind").empty();
        const bool told = std::any_of(seen_.begin(), seen_.end(), [&](const auto& link) {
            return link.first == router.machine || link.second == router.machine;
        });
        if (!router.reachable && router.member.is_null() &&
            (behind || !told || router.cut_off.is_null())) {
            add(Severity::error, router.machine,
                router.cut_off.is_null()
                    ? "can't be reached: no way leads there, or its router does not answer"
                    : cut_off_text(router.cut_off),
                "jetway explain router@" + router.machine);
            running_.add_fate(router, found_.back());
        }
    }

    // If such a machine is still there, it reports the link itself.
    static bool is_ephemeral(const Json& link) {
        return enrollment::is_ephemeral_name(text_at(link, "machineId"));
    }

    // Such a machine has one finding, and its links have none.
    bool is_missing_member(const std::string& machine) const {
        const RouterAnswers* there = find(routers_, machine);
        return there != nullptr && !there->reachable && !there->member.is_null();
    }

    // Discovery also chooses machines that can't be dialled. That does no harm while the mesh
    // reaches them. Private addresses repeat, so another machine may answer there.
    bool is_behind_nat(const Json& link) const {
        const RouterAnswers* there = find(routers_, text_at(link, "machineId"));
        const Json& failure = object_at(link, "failure");
        const std::string code = text_at(failure, "code");
        const std::string cause = cause_at(failure).code;
        const bool is_unreachable = code.empty() || code.starts_with('E') || code == "proxy" ||
                                    cause == base::cause::wrong_machine ||
                                    cause == base::cause::wrong_certificate;
        return flag_at(link, "discovered") && is_unreachable && there != nullptr &&
               there->reachable;
    }

    // Reports each link that is down once, from the end that knows why.
    void links(const RouterAnswers& router) {
        for (const Json& row : list_at(router.neighbours, "direct")) {
            if (flag_at(row, "lastPath") && !is_ephemeral(row) && router.pattern.empty() &&
                router.machine < text_at(row, "machineId")) {
                add(Severity::note, router.machine,
                    "the direct link to " + text_at(row, "machineId") +
                        " is a last path: if it breaks, the two machines may lose each other",
                    at("neighbours", router.machine));
            }
        }
        for (const Json& row : list_at(router.neighbours, "neighbours")) {
            const std::string peer = text_at(row, "machineId");
            const std::string state = text_at(row, "state");
            if (is_ephemeral(row) ||
                (is_missing_member(peer) && (state != "down" || flag_at(row, "discovered")))) {
                continue;
            }
            if (const RouterAnswers* there = find(routers_, peer);
                there != nullptr && !there->reachable && !is_missing_member(peer)) {
                if (state == "down" && !seen_.contains(std::minmax(router.machine, peer))) {
                    links_to_unreachable(*there);
                }
                continue;
            }
            if (state == "suspended") {
                add(Severity::warning, router.machine,
                    "the connection to " + peer +
                        " broke, and is to be resumed: what goes there waits",
                    at("neighbours", router.machine));
            }
            if (state == "suspect") {
                add(Severity::warning, router.machine,
                    peer + " does not answer: traffic takes other routes, or waits for the link",
                    at("neighbours", router.machine));
            }
            if (joined_at(row, "penaltyFor") == "mtu") {
                add(Severity::warning, router.machine,
                    "the link to " + peer +
                        " passes small packets only, so traffic avoids it if it can: lower the MTU "
                        "at one end, or let ICMP \"packet too big\" through",
                    at("neighbours", router.machine));
            }
            if (joined_at(row, "penaltyFor").ends_with("flapping")) {
                add(Severity::warning, router.machine,
                    "the link to " + peer +
                        " fails again and again, so traffic avoids it for some minutes if it can: "
                        "check the network between the two",
                    at("neighbours", router.machine));
            }
            if (state != "down" || is_behind_nat(row) ||
                !seen_.insert(std::minmax(router.machine, peer)).second) {
                continue;
            }
            const Json& failure = object_at(row, "failure");
            const Json* other = nullptr;
            if (const RouterAnswers* there = find(routers_, peer)) {
                for (const Json& back : list_at(there->neighbours, "neighbours")) {
                    if (text_at(back, "machineId") == router.machine) {
                        other = &back;
                    }
                }
            }
            const bool tell_other =
                other != nullptr && text_at(failure, "code") != "version" &&
                (failure.empty() || text_at(object_at(*other, "failure"), "code") == "version") &&
                !object_at(*other, "failure").empty();
            if (tell_other) {
                link_down(peer, router.machine, *other);
            } else {
                link_down(router.machine, peer, row);
            }
        }
    }

    // All its links have one cause, so they share a finding. The routers that dial know most.
    void links_to_unreachable(const RouterAnswers& gone) {
        std::vector<std::pair<std::string, const Json*>> links;
        for (const RouterAnswers& router : routers_) {
            for (const Json& row : list_at(router.neighbours, "neighbours")) {
                if (text_at(row, "machineId") == gone.machine && text_at(row, "state") == "down" &&
                    seen_.insert(std::minmax(router.machine, gone.machine)).second) {
                    links.emplace_back(router.machine, &row);
                }
            }
        }
        const auto is_dialled = [](const auto& one) {
            return !text_at(*one.second, "address").empty();
        };
        if (std::ranges::any_of(links, is_dialled)) {
            std::erase_if(links, std::not_fn(is_dialled));
        }
        for (const auto& [machine, row] : links) {
            link_down(machine, gone.machine, *row);
            found_.back().kind = "links to " + gone.machine;
            running_.add_fate(gone, found_.back());
        }
    }

    void kernel_limits(const RouterAnswers& router) {
        if (const std::string peers = joined_at(router.neighbours, "needBbr"); !peers.empty()) {
            add(Severity::note, router.machine,
                "packets to " + peers +
                    " get lost, and the kernel refuses BBR, which would keep the link fast: as "
                    "root on the host, run `modprobe tcp_bbr` and add bbr to the sysctl "
                    "net.ipv4.tcp_allowed_congestion_control, and then restart the router",
                "sysctl net.ipv4.tcp_allowed_congestion_control");
        }
        if (const std::string peers = joined_at(router.neighbours, "needSendBuffer");
            !peers.empty()) {
            add(Severity::note, router.machine,
                "TCP's send buffer limits the rate to " + peers +
                    ": raise the last number of the sysctl net.ipv4.tcp_wmem here, and that of "
                    "net.ipv4.tcp_rmem there, for example to 67108864",
                "sysctl net.ipv4.tcp_wmem");
        }
    }

    void link_down(const std::string& machine, const std::string& peer, const Json& row) {
        const Json& failure = object_at(row, "failure");
        const std::string address = text_at(row, "address");
        const std::string code = text_at(failure, "code");
        std::string what = "the link to " + peer + " is down: ";
        if (failure.empty()) {
            what += address.empty()
                        ? "it is not dialled from here, and " + peer + " has not dialled in"
                        : "it is dialled at " + address + ", and nothing has come of it yet";
        } else {
            const std::uint64_t count = number_at(failure, "times");
            if (code == "version") {
                what += "the routers can't work together: " + text_at(failure, "why");
            } else {
                what += (address.empty() ? std::string() : "dialled at " + address + ", ") +
                        (text_at(failure, "why").empty() ? code : text_at(failure, "why"));
            }
            what += " (" + format_times(count) + ", last " +
                    format_age(number_at(failure, "ageMs")) + " ago)";
        }
        if (code == "ECONNREFUSED" || code == "ETIMEDOUT" || failure.empty()) {
            what += where_it_listens(peer, address);
        }
        // An agent can't drop an address of its token, such as that of a former issuer.
        const RouterAnswers& here = *find(routers_, machine);
        const bool is_gone =
            !here.member.is_null() && routers_.size() > 1 && find(routers_, peer) == nullptr;
        const bool is_agent = here.status.contains("agent");
        what += is_gone && !is_agent ? " (if it is gone for good, remove it from `seeds`)" : "";
        add(is_gone && is_agent ? Severity::note : Severity::error, machine, std::move(what),
            at("neighbours", machine),
            "link " + peer + " " + address + " " + code + " " + text_at(failure, "why"));
    }

    // Compares the address that was dialled with where the neighbour listens.
    std::string where_it_listens(const std::string& peer, const std::string& address) const {
        const RouterAnswers* there = find(routers_, peer);
        if (there == nullptr || !there->reachable) {
            return "; no other way leads to " + peer +
                   " either: is its router running, and is the address right?";
        }
        if (there->status.is_null() || address.empty()) {
            return {};
        }
        std::string listens;
        for (const Json& one : list_at(there->status, "listening")) {
            if (text_at(one, "for") != "neighbours") {
                continue;
            }
            if (port_of(text_at(one, "at")) == port_of(address)) {
                return "; " + peer + " runs and listens at " + text_at(one, "at") +
                       ": is something between the two machines?";
            }
            listens += (listens.empty() ? "" : ", ") + text_at(one, "at");
        }
        return "; " + peer + " runs, and listens for neighbours " +
               (listens.empty()
                    ? std::string("nowhere: give it `listen`")
                    : "at " + listens + ", not at port " + port_of(address) +
                          ": correct the address in the deployment file, or its `listen`");
    }

    // The machine's own services that are not attached, don't answer, or are draining.
    void services(const RouterAnswers& router) {
        for (const Json& row : list_at(router.services, "services")) {
            if (text_at(row, "machineId") != router.machine || flag_at(row, "onlyPolicy")) {
                continue;
            }
            const std::string name = text_at(row, "name");
            const std::string health = text_at(row, "health");
            const bool elsewhere = up_elsewhere(router, name);
            const bool is_queued = has_slots(row) && lists_pool(router, name);
            const Severity severity = elsewhere || is_queued ? Severity::warning : Severity::error;
            const std::string others = elsewhere ? "; another instance is up"
                                       : is_queued
                                           ? "; requests for it wait in its pool"
                                           : "; requests for it are refused with `no-instance`";
            const std::string look = "jetway explain " + name + "@" + router.machine;
            if (health == "detached") {
                add(severity, router.machine,
                    "service " + name +
                        " is in the deployment, but no program has attached it: start it" + others,
                    look);
            } else if (health == "unhealthy") {
                const std::string address = text_at(row, "address");
                add(severity, router.machine,
                    "service " + name +
                        (address.empty()
                             ? " is attached, but does not answer"
                             : " is unhealthy at " + address + ": " + text_at(row, "reason")) +
                        others,
                    look);
            } else if (health == "standby" && !elsewhere) {
                add(Severity::error, router.machine,
                    "service " + name + " has a standby at " + text_at(row, "address") +
                        ", but no primary is up" + others,
                    "jetway explain " + name);
            } else if (health == "draining") {
                add(Severity::note, router.machine,
                    "service " + name + " is draining" +
                        (elsewhere ? "" : ", and no instance of it is up"),
                    look);
            }
        }
        for (const Json& row : list_at(router.status, "severalPrimaries")) {
            const std::string what = "service " + text_at(row, "service") +
                                     " has several primaries (" + joined_at(row, "servers") +
                                     "): stop all but one, or make them replicas";
            if (warnings_.insert(what).second) {
                add(Severity::error, router.machine, what,
                    "jetway explain " + text_at(row, "service"));
            }
        }
        const std::string drained = joined_at(router.status, "drainedPrograms");
        if (!drained.empty() && !flag_at(router.status, "drained")) {
            add(Severity::note, router.machine,
                "the programs of " + drained + " are drained until `jetway undrain`",
                at("decisions", router.machine));
        }
    }

    static bool up_elsewhere(const RouterAnswers& router, const std::string& name) {
        const Json& rows = list_at(router.services, "services");
        return std::any_of(rows.begin(), rows.end(), [&](const Json& row) {
            return text_at(row, "name") == name && text_at(row, "health") == "up" &&
                   flag_at(row, "reachable");
        });
    }

    void slow(const RouterAnswers& router) {
        for (const Json& row : list_at(router.terminals, "terminals")) {
            const std::uint64_t held = number_at(row, "heldMs");
            const std::uint64_t missed = number_at(row, "missedEvents");
            const bool is_stalled = flag_at(row, "stalled");
            if (missed > 0 || is_stalled) {
                add(is_stalled ? Severity::error : Severity::warning, router.machine,
                    "listener " + text_at(row, "name") + " of " + joined_at(row, "services") +
                        (is_stalled ? " makes no progress" : " made no progress for a while") +
                        ", and has lost " + format_plural(missed, "event"),
                    at("terminals", router.machine));
            }
            if (const std::uint64_t stuck = number_at(row, "stuckMs"); stuck > 0 && !is_stalled) {
                add(Severity::warning, router.machine,
                    "instance " + text_at(row, "name") + " of " + text_at(row, "stuckService") +
                        " has finished no message for " + std::to_string(stuck / 1'000) +
                        " s: its handler hangs, or has a long job",
                    at("terminals", router.machine));
            }
            if (held < slow_ms || is_stalled) {
                continue;
            }
            const std::string services = joined_at(row, "services");
            const std::string who =
                services.empty() ? "client " + text_at(row, "name") : "service " + services;
            add(Severity::error, router.machine,
                who + " is slow: it takes what is sent to it slower than it comes; " +
                    format_bytes(number_at(row, "queuedBytes")) +
                    " wait for it, and its senders have been held for " + format_age(held),
                at("terminals", router.machine));
        }
    }

    // A call has come in the router's first seconds, before a service that is up now.
    bool is_early_call(const RouterAnswers& router, const Json& refusal) const {
        constexpr std::uint64_t start_ms = 5'000;
        const std::string code = text_at(refusal, "code");
        return (code == "no-route" || code == "no-instance") &&
               number_at(router.status, "uptimeMs") <= number_at(refusal, "lastMs") + start_ms &&
               std::ranges::any_of(routers_, [&](const RouterAnswers& one) {
                   return one.versions_up.contains(text_at(refusal, "destination"));
               });
    }

    void refusals(const RouterAnswers& router) {
        for (const Json& row : list_at(router.refusals, "refusals")) {
            // A map cancels its spare calls, or leaves them behind. A late answer counts as a timeout.
            const bool is_withdrawn = cause_at(row).code == base::cause::caller_gone;
            if (number_at(row, "lastMs") > recent_ms || is_withdrawn ||
                is_refusal_of_departure(row) || NormalTrouble::is_lost_question(row)) {
                continue;
            }
            const std::string code = text_at(row, "code");
            const bool by_rule = code == "forbidden" || code == "forbidden-source";
            const std::string terminal = text_at(row, "terminal");
            const bool is_connection =
                terminal == "new" || terminal == "forwards" || terminal == "streams";
            const bool is_topic = terminal == "topics";
            const std::string count =
                format_plural(number_at(row, "count"), is_connection ? "connection"
                                                       : is_topic    ? "topic request"
                                                                     : "envelope");
            std::string what =
                count + " for " +
                (text_at(row, "destination").empty() ? "an unreadable destination"
                                                     : text_at(row, "destination")) +
                (terminal.empty() || is_connection || is_topic ? ""
                                                               : " from terminal " + terminal) +
                " refused with `" + code + "`: " + text_at(row, "why") + " (last " +
                format_age(number_at(row, "lastMs")) + " ago)";
            const std::string cause = cause_at(row).code;
            const bool by_access_rule = cause == base::cause::access_rule;
            // Commands such as `pools` ask every router, also when they run at a confined member.
            const bool is_question = by_rule && cause == base::cause::confined_question;
            const bool by_token = is_question || (by_rule && cause == base::cause::confined);
            if (by_token) {
                what += "; only another token changes what a confined machine may do";
            } else if (by_rule) {
                const bool is_shared =
                    number_at(object_at(router.status, "meshConfig"), "serial") > 0;
                what += "; if that should be allowed, change the rule in the deployment file";
                what += is_shared ? " or in mesh.yml" : "";
            }
            const bool is_harmless = is_early_call(router, row);
            add((by_rule && !is_question) || code == "overloaded" ? Severity::error
                : is_harmless || is_question                      ? Severity::note
                                                                  : Severity::warning,
                router.machine, std::move(what),
                at(by_rule && !by_access_rule ? "terminals" : "refusals", router.machine),
                "refusal " + text_at(row, "destination") + " " + code + " " + text_at(row, "why"));
            found_.back().is_denied_call = by_access_rule || is_question;
        }
    }

    void catalog(const RouterAnswers& router) {
        const Json& catalog = object_at(router.status, "catalog");
        if (number_at(catalog, "refused") > 0 && number_at(catalog, "lastRefusedMs") <= recent_ms) {
            add(Severity::warning, router.machine,
                "services of " + text_at(catalog, "lastRefused") +
                    " were refused, because they need more than that user's share of the catalog "
                    "(" +
                    format_times(number_at(catalog, "refused")) + ", last " +
                    format_age(number_at(catalog, "lastRefusedMs")) +
                    " ago): attach fewer services, or give them fewer capabilities",
                at("terminals", router.machine));
        }
    }

    void settings(const RouterAnswers& router) {
        if (const std::string problem = text_at(router.status, "httpRulesProblem");
            !problem.empty()) {
            add(Severity::warning, router.machine, problem, at("policy", router.machine));
        }
        for (std::string& sentence : missing_versions(router.policies, router.versions_up)) {
            add(Severity::note, router.machine, std::move(sentence), at("policy", router.machine));
        }
        // Every router that answers DNS queries reports the same clash of names.
        for (const Json& warning : list_at(router.status, "warnings")) {
            if (warning.is_string() && warnings_.insert(warning.get<std::string>()).second) {
                add(Severity::warning, router.machine, warning.get<std::string>(),
                    at("status", router.machine));
            }
        }
        if (flag_at(router.status, "drained")) {
            const bool has_started_so = flag_at(router.status, "startedDrained");
            add(has_started_so ? Severity::warning : Severity::note, router.machine,
                std::string(has_started_so ? "its router has started drained"
                                           : "its router is drained") +
                    ", so its services get no new work and it relays nothing: run `jetway undrain "
                    "all` there",
                at("decisions", router.machine));
        }
        if (flag_at(router.status, "insecure")) {
            add(Severity::note, router.machine,
                "listens beyond loopback without encryption or authentication (insecure: true)",
                "jetway certs --help");
        }
    }

    void certificate(const RouterAnswers& router) {
        constexpr std::uint64_t day_ms = 24 * 3'600'000;
        constexpr std::uint64_t warning_days = 14;
        const Json& certificate = object_at(router.status, "certificate");
        const std::uint64_t days = number_at(certificate, "expiresInMs") / day_ms;
        const std::string remedy = ": renew it, and reload the router";
        const std::string issuer = text_at(certificate, "issuer");
        if (!issuer.empty() && flag_at(certificate, "expired")) {
            add(Severity::error, router.machine,
                "its certificate has expired, so its links can't reconnect: " +
                    std::string(router.status.contains("agent") && !router.pattern.empty()
                                    ? "it gets a new one when it reaches "
                                    : "invite it again at ") +
                    issuer,
                "jetway join --help");
        } else if (!issuer.empty()) {
            if (flag_at(certificate, "renewalOverdue")) {
                add(Severity::warning, router.machine,
                    "its certificate expires in " +
                        format_age(number_at(certificate, "expiresInMs")) + ", and " + issuer +
                        " has not renewed it",
                    at("events", router.machine), "renewal overdue");
            }
        } else if (flag_at(certificate, "expired")) {
            add(Severity::error, router.machine,
                "its certificate has expired, so its links can't reconnect" + remedy,
                "jetway certs --help");
        } else if (!certificate.empty() && days < warning_days) {
            add(Severity::warning, router.machine,
                "its certificate expires in " +
                    (days > 0 ? format_plural(days, "day") : "less than a day") + remedy,
                "jetway certs --help");
        }
    }

    void ca(const RouterAnswers& router) {
        const Json& certificate = object_at(router.status, "certificate");
        if (!flag_at(certificate, "caEndsSoon")) {
            return;
        }
        const std::uint64_t left_ms = number_at(certificate, "caExpiresInMs");
        const bool has_issuer = !text_at(certificate, "issuer").empty();
        add(left_ms == 0 ? Severity::error : Severity::warning, router.machine,
            (left_ms == 0 ? "its CA has expired" : "its CA expires in " + format_age(left_ms)) +
                ", and no certificate is valid beyond that: make a new CA, and follow \"" +
                (has_issuer && left_ms == 0 ? "Start again" : "Replace the CA") +
                "\" in the manual's joining.md",
            "jetway certs --help",
            "CA ends " + std::to_string(number_at(certificate, "caExpiresUnixMs")));
    }

    void revocations() {
        RevocationCount count;
        for (const RouterAnswers& router : routers_) {
            count.add(router.status);
        }
        // Routers still offer a former CA's revocations, which a newer member refuses.
        for (Finding& finding : found_) {
            if (count.has_former() && finding.cause == base::cause::untrusted_revocation) {
                finding.severity = Severity::note;
            }
        }
        const std::uint64_t most = count.expected();
        for (const RouterAnswers& router : routers_) {
            const std::uint64_t known = count.known(router.status);
            if (router.status.is_object() && known < most) {
                add(Severity::error, router.machine,
                    "it lacks " + format_plural(most - known, "revocation") +
                        ", so a revoked machine can still link with it. It, or the routers that "
                        "lead to it, don't trust the CA",
                    "jetway members");
            }
        }
    }

    // Machines with other rules than most have.
    void access_rules() {
        std::map<std::string, std::vector<std::string>> by_rules;
        for (const RouterAnswers& router : routers_) {
            if (router.status.is_object()) {
                by_rules[text_at(router.status, "access")].push_back(router.machine);
            }
        }
        const auto usual = std::max_element(
            by_rules.begin(), by_rules.end(),
            [](const auto& a, const auto& b) { return a.second.size() < b.second.size(); });
        for (const auto& [rules, machines] : by_rules) {
            if (rules != usual->first) {
                add(Severity::warning, machines.front(),
                    "its `access` or `security.end_to_end` differs from that of " +
                        usual->second.front() +
                        (machines.size() > 1
                             ? ", as at " + format_plural(machines.size() - 1, "other machine")
                             : "") +
                        ": a rule protects only where it is in the file",
                    "jetway explain SERVICE --at " + machines.front());
            }
        }
    }

    const std::vector<RouterAnswers>& routers_;
    NormalTrouble normal_{routers_};
    RunningServices running_{routers_};
    std::vector<Finding> found_;
    std::set<std::pair<std::string, std::string>> seen_;  // links, by their ends
    std::set<std::string> warnings_;                      // of `status`
};

}  // namespace

std::vector<Finding> examine(const std::vector<RouterAnswers>& routers) {
    return Examination(routers).findings();
}

}  // namespace jetway::console
