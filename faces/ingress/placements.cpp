#include "faces/ingress/placements.h"

#include <algorithm>
#include <set>

#include "faces/ingress/local_access.h"
#include "faces/ingress/quoting.h"

namespace jetway::ingress {

namespace {

bool is_https(const envelope::InstanceAddress& endpoint) {
    return endpoint.scheme == envelope::InstanceAddress::Scheme::https;
}

// An endpoint that is listed twice gets twice the share, and so needs two names.
std::vector<std::string> endpoint_names(const Placement& placement) {
    std::vector<std::string> names;
    std::map<std::string, std::size_t> uses;
    for (const envelope::InstanceAddress& endpoint : placement.endpoints) {
        const std::string name = as_name(place_of(endpoint)) + (is_https(endpoint) ? ":tls" : "");
        const std::size_t use = ++uses[name];
        names.push_back(use == 1 ? name : name + "_" + std::to_string(use));
    }
    return names;
}

// SNI must not be an IP address (RFC 6066, section 3), and `verifyhost` compares only names.
std::string tls_options(const envelope::InstanceAddress& endpoint, const Resolved& resolved) {
    const std::string verify = " ssl verify required ca-file @system-ca verifyhost ";
    if (has_ip_address(endpoint)) {
        return verify +
               quote(resolved.certified_name.empty() ? endpoint.host : resolved.certified_name);
    }
    const std::string name = quote(tls_name_of(endpoint.host));
    return verify + name + " check-sni " + name;
}

std::vector<Server> static_servers(const Placement& placement, const ResolvedEndpoints& all) {
    const std::vector<std::string> names = endpoint_names(placement);
    std::vector<Server> servers;
    for (const envelope::InstanceAddress& endpoint : placement.endpoints) {
        const auto known = all.find(endpoint.text());
        const Resolved resolved = known != all.end() ? known->second : Resolved();
        servers.push_back(
            {.name = names[servers.size()],
             .address = has_ip_address(endpoint) ? place_of(endpoint) : resolved.address,
             .options = is_https(endpoint) ? tls_options(endpoint, resolved) : "",
             .is_encrypted = is_https(endpoint),
             .is_static = true,
             .is_checked = placement.is_checked,
             .port = endpoint.port,
             .follows_name = !has_ip_address(endpoint),
             .tls_name = is_https(endpoint) && !has_ip_address(endpoint)
                             ? tls_name_of(endpoint.host)
                             : ""});
    }
    return servers;
}

// Lets `rate` requests a second through, and `burst` at once. The table keeps the moment at which
// all places of the burst are free again, in microseconds modulo 2^32 (the algorithm is GCRA).
std::string limit_of(const Limit& limit) {
    constexpr std::uint64_t second = 1'000'000;
    const std::uint64_t each = std::max<std::uint64_t>(second / limit.rate, 1);
    const std::string burst = std::to_string((limit.burst - 1) * each);
    return R"(    http-request set-var(txn.now) date(0,us),and(4294967295)
    http-request set-var(txn.ahead) sc0_get_gpt0,sub(txn.now),and(4294967295)
    http-request set-var(txn.ahead) int(0) if { sc0_get_gpt0 0 } or { var(txn.ahead) -m int gt 2147483647 }
    http-request set-var(txn.wait) var(txn.ahead),sub()" +
           burst + ") if { var(txn.ahead) -m int gt " + burst + R"( }
    http-request return status 429 hdr Retry-After %[var(txn.wait),add(999999),div(1000000)] hdr X-Error rate-limit content-type text/plain string "too many requests\n" if { var(txn.wait) -m found }
    http-request sc-set-gpt0(0) var(txn.now),add(txn.ahead),add()" +
           std::to_string(each) + "),and(4294967295)\n";
}

// After too many failures, one request a second may try the placement, until the failures are older
// than the interval.
std::string breaker_of(const Breaker& breaker) {
    const std::string open = "{ sc0_http_fail_rate ge " + std::to_string(breaker.errors) + " }";
    return "    http-request return status 503 hdr Retry-After 1 hdr X-Error circuit-open "
           "content-type text/plain string \"the endpoints fail too often\\n\" if " +
           open + " { sc0_gpc0_rate gt 0 }\n    http-request sc-inc-gpc0(0) if " + open + "\n";
}

bool has_table(const Placement& placement) {
    return placement.limit.rate > 0 || placement.breaker.errors > 0;
}

// What the placement says itself comes before the policy of its service.
std::string tries_of(const Placement& placement, const services::Policy* policy) {
    const bool takes_timeout =
        policy != nullptr && policy->timeout > base::Duration{} && !placement.has_timeout;
    const base::Duration timeout = takes_timeout ? policy->timeout : placement.timeout;
    services::Retry retry = policy != nullptr ? policy->retry : services::Retry();
    if (policy == nullptr || placement.has_retries) {
        retry.attempts = static_cast<std::uint32_t>(placement.retries + 1);
    }
    if (placement.retry_on) {
        retry.on = *placement.retry_on;
        retry.try_timeout = placement.retries_timeouts ? timeout : base::Duration{};
        return retry_settings(retry,
                              placement.retries_timeouts ? retry.attempts * timeout : timeout);
    }
    if (retry.repeats_requests()) {
        return retry_settings(retry, timeout);
    }
    std::string text = "    timeout server " + in_milliseconds(timeout) + "\n    retries " +
                       std::to_string(retry.attempts - 1) +
                       "\n    retry-on conn-failure empty-response 502 503\n";
    if (retry.attempts > 1) {
        text += body_wait_settings();
        text += retry.budget != services::Retry().budget ? budget_settings(retry.budget) : "";
    }
    return text;
}

// With two endpoints, it is enough that HAProxy avoids the previous one.
std::optional<ChoiceRules> choice_of(const Placement& placement,
                                     const services::Policy* policy = nullptr) {
    // Only a user with an ID keeps its instance. A limit needs the counter that would track the load.
    if (policy != nullptr && policy->kind == services::Policy::Kind::least_conn &&
        policy->split.empty() && !placement.is_always_sticky) {
        return ChoiceRules{.session_key = "req.fhdr(x-user-id)",
                           .order = has_table(placement) ? ChoiceRules::Order::in_turn
                                                         : ChoiceRules::Order::least_loaded};
    }
    if (placement.services.empty() && placement.endpoints.size() <= 2) {
        return std::nullopt;
    }
    return ChoiceRules{.session_key = "var(txn.user)"};
}

std::string settings_of(const std::string& name, const Placement& placement,
                        const services::Policy* policy) {
    using Key = services::Policy::Key;
    // Without checks, a server that was down before the reload would never come back.
    std::string text = placement.is_checked ? "    load-server-state-from-file global\n" : "";
    if (!choice_of(placement)) {
        text += "    balance hash var(txn.user)\n    hash-type consistent\n";
    }
    if (policy != nullptr && (policy->key == Key::header || policy->key == Key::cookie)) {
        text += std::string("    http-request set-var(txn.user) ") +
                (policy->key == Key::header ? "req.fhdr(" : "req.cook(") +
                quote(policy->header, Syntax::argument) + ")\n";
    }
    if (has_table(placement)) {
        text += "    http-request track-sc0 str(all) table " + backend_of(name) + "\n";
        text += placement.limit.rate > 0 ? limit_of(placement.limit) : "";
        text += placement.breaker.errors > 0 ? breaker_of(placement.breaker) : "";
    }
    text += policy != nullptr ? pending_rule(policy->breaker) : "";
    return text + tries_of(placement, policy) + quiet_stream_settings();
}

std::string own_settings_of(const Placement& placement) {
    std::string text;
    if (!placement.check.empty()) {
        text += "    option httpchk\n    http-check send meth GET uri " + quote(placement.check) +
                " ver HTTP/1.1 hdr Host %[srv_name,concat(@host),map(" +
                std::string(Folder::map_name) + ")]\n    http-check expect status 200-399\n";
    }
    if (has_table(placement)) {
        text +=
            "    stick-table type string len 8 size 10 expire 30m peers processes store "
            "gpt0,gpc0,gpc0_rate(1s),http_fail_rate(" +
            in_milliseconds(placement.breaker.interval) + ")\n";
    }
    return text;
}

// The admin socket can't change the kind of a server's address, or its options. So the resulting
// lines have a comment that makes HAProxy reload when they change.
std::string add_instances(std::vector<Server>& servers, const std::string& name,
                          services::Wanted wanted, const Services& services) {
    const auto service = services.find(name);
    if (service == services.end()) {
        return {};
    }
    for (Server& server : servers_of(service->second, wanted, Weighting::by_weight)) {
        if (std::ranges::count(servers, server.name, &Server::name) == 0) {
            servers.push_back(std::move(server));
        }
    }
    return "    # " + name + (service->second.is_via_router ? " through the router" : "") +
           limit_options(service->second.policy.breaker) + "\n" +
           (service->second.is_queued ? "    option abortonclose\n" : "") +
           (service->second.is_via_router ? "" : refusal_rule(name));
}

}  // namespace

std::string place_of(const envelope::InstanceAddress& address) {
    const bool v6 = address.host.find(':') != std::string::npos;
    return (v6 ? "[" + address.host + "]" : address.host) + ":" + std::to_string(address.port);
}

std::string backend_of(const std::string& placement) {
    return "to:" + placement;
}

std::string policy_service(const Placement& placement) {
    return placement.endpoints.empty() && placement.services.size() == 1
               ? placement.services.front()
               : placement.policy_from;
}

const services::Policy* sole_policy(const Placement& placement, const Services& services) {
    const auto service = services.find(policy_service(placement));
    return service != services.end() ? &service->second.policy : nullptr;
}

void add_placement(ConfigWriter& writer, const std::string& name, const Placement& placement,
                   const Services& services, const ResolvedEndpoints& resolved) {
    const services::Policy* policy = sole_policy(placement, services);
    std::vector<Server> servers = static_servers(placement, resolved);
    std::string settings = settings_of(name, placement, policy);
    for (const std::string& service : placement.services) {
        settings += add_instances(servers, service, {}, services);
    }
    writer.add_backend(backend_of(name), own_settings_of(placement), std::move(settings),
                       choice_of(placement, policy), std::move(servers));
    if (policy == nullptr) {
        return;
    }
    std::size_t number = 0;
    for (const Detour& detour : detours_of(policy_service(placement), *policy)) {
        const auto target = services.find(detour.service);
        std::vector<Server> chosen;
        const std::string lines = add_instances(chosen, detour.service, detour.wanted, services);
        writer.add_backend(
            backend_of(name) + ":" + std::to_string(++number), {},
            lines + settings_of(name, placement,
                                target != services.end() ? &target->second.policy : nullptr),
            choice_of(placement), std::move(chosen));
    }
}

std::vector<std::string> check_hosts(const Routing& routing) {
    std::set<std::string> lines;
    for (const auto& [name, placement] : routing.placements) {
        const std::vector<std::string> names = endpoint_names(placement);
        for (std::size_t i = 0; !placement.check.empty() && i < names.size(); ++i) {
            envelope::InstanceAddress endpoint = placement.endpoints[i];
            endpoint.host = endpoint.host.substr(0, endpoint.host.find('%'));
            std::string host = place_of(endpoint);
            if (endpoint.port == (is_https(endpoint) ? 443 : 80)) {
                host.resize(host.rfind(':'));
            }
            lines.insert(names[i] + "@host " + host + "\n");
        }
    }
    return {lines.begin(), lines.end()};
}

}  // namespace jetway::ingress
