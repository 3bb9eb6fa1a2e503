#include "faces/ingress/service_proxy.h"

#include "faces/ingress/quoting.h"
#include "faces/ingress/request_syntax.h"

namespace jetway::ingress {

namespace {

// A connection without rules has no timeouts, so these are long.
constexpr std::string_view proxy_defaults = R"(    nbthread 1
    mworker-max-reloads 50

defaults usual
    mode http
    no option abortonclose
    option idle-close-on-response
    timeout http-request 1h
    timeout http-keep-alive 10m
    timeout client 24h
    timeout connect 5s
    timeout queue 2s
    timeout server 24h
    timeout tunnel 24d
    .if version_atleast(3.1)
    option accept-unsafe-violations-in-http-response
    .else
    option accept-invalid-http-response
    .endif
)";

// Returns nothing if HAProxy's own `leastconn` is enough. `leastconn` ignores weights while servers
// are idle, and prefers a failing server for a retry, since that one has the fewest requests.
// But it avoids the previous server, and only it can compare loads while some servers are full.
std::optional<ChoiceRules> choice_of(const services::Policy& policy) {
    using Kind = services::Policy::Kind;
    using Key = services::Policy::Key;
    using Order = ChoiceRules::Order;
    const bool by_load = policy.kind == Kind::least_conn || policy.kind == Kind::fastest;
    const bool prefers_leastconn = policy.retry.attempts <= 2 || requests_max(policy.breaker) > 0;
    if (by_load && prefers_leastconn && policy.split.empty() && !policy.retry.repeats_requests()) {
        return std::nullopt;
    }
    ChoiceRules rules{.order = by_load                       ? Order::least_loaded
                               : policy.kind == Kind::random ? Order::at_random
                                                             : Order::in_turn,
                      .server_requests_max = requests_max(policy.breaker)};
    if (policy.kind == Kind::sticky) {
        const std::string name = quote(policy.header, Syntax::argument);
        rules.session_key = policy.key == Key::header   ? "req.fhdr(" + name + ")"
                            : policy.key == Key::cookie ? "req.cook(" + name + ")"
                                                        : "src";
    }
    return rules;
}

void add_service_backend(ConfigWriter& writer, const std::string& name, const Service& service,
                         services::Wanted wanted) {
    const services::BreakerRules& limits = service.policy.breaker;
    const std::optional<ChoiceRules> choice = choice_of(service.policy);
    // The comment makes HAProxy reload when the options of its servers change.
    std::string settings = "    #" + limit_options(limits) +
                           (choice ? "\n" : "\n    balance leastconn\n") + pending_rule(limits) +
                           retry_settings(service.policy.retry, service.policy.timeout) +
                           quiet_stream_settings();
    std::vector<Server> servers = servers_of(service, wanted, Weighting::by_policy);
    for (Server& server : servers) {
        server.options += " send-proxy";
    }
    writer.add_backend(name, {}, std::move(settings), choice, std::move(servers));
}

std::string use_backend(const std::string& backend, const std::string& acl) {
    return "    use_backend " + std::string(http2_prefix) + backend + " if http2" + acl +
           "\n    use_backend " + backend + " if !http2" + acl + "\n";
}

}  // namespace

std::string frontend_socket(const Folder& folder, std::string_view service) {
    return folder.path + "/" + std::to_string(services::instance_id("frontend", service));
}

HaproxyConfig service_proxy_config(const Services& services, const Folder& folder,
                                   std::uint64_t generation) {
    ConfigWriter writer(folder);
    if (generation > 0) {
        writer.add("    # generation " + std::to_string(generation) + "\n");
    }
    writer.add(proxy_defaults);
    writer.add(shared_sections());
    for (const auto& [name, service] : services) {
        const std::string backend = "to:" + name;
        add_service_backend(writer, backend, service, {});
        std::string rules;
        std::size_t number = 0;
        for (const Detour& detour : detours_of(name, service.policy)) {
            const std::string acl = "rule" + std::to_string(++number);
            const std::string to = backend + ":" + std::to_string(number);
            const auto target = services.find(detour.service);
            add_service_backend(writer, to, target != services.end() ? target->second : Service(),
                                detour.wanted);
            rules += "    acl " + acl + " " + detour.acl + "\n";
            rules += use_backend(to, " " + acl);
        }
        writer.add("\nfrontend from:" + name + " from usual\n    bind " +
                   quote("unix@" + frontend_socket(folder, name)) +
                   " accept-proxy\n    acl http2 fc_http_major 2\n");
        writer.add(syntax_rules_between_services());
        writer.add(repeatable_rules());
        writer.add("    http-response set-header " + std::string(instance_field) +
                   " %[srv_name] if { dst_port " + std::to_string(port_of_messages) + " }\n");
        writer.add(rules + use_backend(backend, ""));
    }
    return std::move(writer).finish();
}

}  // namespace jetway::ingress
