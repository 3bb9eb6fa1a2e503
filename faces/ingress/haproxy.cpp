#include "faces/ingress/haproxy.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/units.h"
#include "envelope/json.h"
#include "faces/ingress/conditions.h"
#include "faces/ingress/placements.h"
#include "faces/ingress/quoting.h"
#include "faces/ingress/request_syntax.h"
#include "faces/ingress/spans.h"

namespace jetway::ingress {

namespace {

constexpr std::string_view state_key = "@state";
constexpr std::string_view public_state_key = "@public";
// The answer of /debug/config lists the keys only if there are few.
constexpr std::size_t longest_state = 8'000;

constexpr std::string_view global = R"(    expose-experimental-directives
    hard-stop-after 1h
    localpeer this
    ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets
    ssl-default-bind-ciphers ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305
)";

constexpr std::string_view ingress_defaults = R"(
defaults usual
    mode http
    no option abortonclose
    option idle-close-on-response
    timeout http-request 10s
    timeout http-keep-alive 60s
    timeout client 24h
    timeout connect 1s
    timeout queue 2s
    timeout tunnel 1h
)";

constexpr std::string_view frontend_start = R"(
# How many connections each client has.
backend clients from usual
    stick-table type ipv6 size 100k expire 1h store conn_cur

# The frontend watches for resets. A backend with this option would also drop clients that half-close.
defaults watching from usual
    option abortonclose

frontend ingress from watching
    # Only who can open the folder may look into the rules. An address proves nothing: behind a
    # balancer, every client has a private one.
    acl owner so_name -m str debug
    tcp-request connection set-src ipv4(127.0.0.1) if owner
    # At a listener for IPv6, a client with IPv4 has a mapped address.
    tcp-request connection set-var(sess.client) src,regsub(^::ffff:,)
    tcp-request connection track-sc2 var(sess.client),ipmask(32,64) table clients
    tcp-request connection reject if { sc2_conn_cur gt 4000 }
)";

constexpr std::string_view access_log = R"(    log stdout len 8192 format raw local0
    log-format '{"time":%[date(0,ms)],"requestId":"%[var(txn.id),json(utf8s)]","method":"%[var(txn.method),json(utf8s)]","path":"%[var(txn.logged),json(utf8s)]","key":"%[var(txn.key),json(utf8s)]","routedTo":"%[var(txn.to)]","reason":"%[var(txn.why)]","table":"%[var(txn.version)]","endpoint":"%s","status":%ST,"end":"%tsc","retries":"%rc","ms":{"queue":%Tw,"connect":%Tc,"answer":%Tr,"all":%Ta},"bytes":%B)";

constexpr std::string_view after_log_format = R"(}'
    # As a string, because a variable turns other methods than the usual ones into OPTIONS.
    http-request set-var(txn.method) method,concat()
    http-request set-var(txn.logged) path,bytes(0,800)

    http-request return status 404 if owner ! { path_beg /debug/ }

    # /debug/explain/PATH says what would happen to PATH.
    http-request set-var(txn.explain) bool(true) if { path_beg /debug/explain/ } owner
    http-request replace-path /debug/explain(/.*) \1 if { var(txn.explain) -m found }

    # One spelling for each path, so that no rule can be avoided.
    http-request normalize-uri path-merge-slashes
    http-request set-var(txn.query) query if { query -m sub % }
    http-request set-query - if { var(txn.query) -m found }
    http-request normalize-uri percent-decode-unreserved strict
    http-request normalize-uri percent-to-uppercase strict
    http-request set-query %[var(txn.query)] if { var(txn.query) -m found }
    http-request normalize-uri path-strip-dot
    http-request normalize-uri path-strip-dotdot full

    # Who asks, and how the request is found again in other logs.
    http-request set-var(txn.id) req.fhdr(x-request-id) if { req.fhdr(x-request-id) -m reg ^[A-Za-z0-9._-]{8,64}$ }
    http-request set-var(txn.id) uuid unless { var(txn.id) -m found }
)";

constexpr std::string_view after_tracing =
    R"(    http-request set-header X-Request-Id %[var(txn.id)]
    # CGI and WSGI read `_` in a name as `-`.
    http-request del-header ^x[-_](forwarded[-_]|real[-_]ip$) -m reg
    http-request del-header forwarded
    http-request set-header X-Forwarded-For %[var(sess.client)]
    http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
    http-request set-header X-Forwarded-Host %[req.fhdr(host)] if { req.fhdr(host) -m found }

    # What Jetway itself answers.
    http-request return status 200 content-type application/json lf-string "%[str(@state),map(routes.map)]" if { path /debug/config } owner
    http-request return status 200 content-type application/json lf-string "%[str(@public),map(routes.map)]" if { path /debug/config }
    http-request use-service prometheus-exporter if { path /debug/metrics } owner
    http-request return status 200 content-type text/plain string "ready\n" if { path /readyz }

    http-request set-var(txn.host) req.fhdr(host),host_only,lower,rtrim(.)
    http-request set-var(txn.user) src
    http-request set-var(txn.user) req.fhdr(x-user-id) if { req.fhdr(x-user-id) -m found }
    acl placed var(txn.to) -m found
    acl keyed var(txn.key) -m found
)";

constexpr std::string_view without_key =
    R"(    http-request return status 400 hdr X-Error no-routing-key content-type text/plain string "the header X-Routing-Key is missing: expected one value of letters, digits and . _ -\n" unless keyed or message
)";

constexpr std::string_view by_key = R"(
    # The placement of the key. One look-up gives everything, so no answer mixes two tables.
    http-request set-var(txn.row) var(txn.key),map(routes.map)
    http-request set-var(txn.row) str(*),map(routes.map) unless { var(txn.row) -m found }
    http-request set-var(txn.why) var(txn.row),field(2,|) unless placed
    http-request set-var(txn.to) var(txn.row),field(1,|) unless placed or { var(txn.row) -m beg | }
    http-request set-var(txn.version) var(txn.row),field(3,|)
    http-request return status 404 hdr X-Error no-route content-type text/plain string "no route is for this host and path\n" unless placed or message
)";

constexpr std::string_view after_rules = R"(
    http-request return status 200 content-type application/json lf-string '{"path":"%[path,json(utf8s)]","key":"%[var(txn.key),json(utf8s)]","routedTo":"%[var(txn.to)]","reason":"%[var(txn.why)]","route":"%[var(txn.route)]","rule":"%[var(txn.moved)]","serviceRule":"%[var(txn.detour),ltrim(:)]","table":"%[var(txn.version)]","user":"%[var(txn.user),json(utf8s)]"}' if { var(txn.explain) -m found }
    http-request set-var(txn.to) str(services) if message
    http-request set-var(txn.why) str(message) if message
    acl grpc req.fhdr(content-type) -m beg application/grpc
    acl grpc-web req.fhdr(content-type) -m beg application/grpc-web
    use_backend services if message
    use_backend h2:to:%[var(txn.to)]%[var(txn.detour)] if { fc_http_major 2 } grpc !grpc-web
    use_backend to:%[var(txn.to)]%[var(txn.detour)]
    http-after-response set-header X-Request-Id %[var(txn.id)]
    http-after-response set-header X-Routed-To %[var(txn.to)] if placed
    http-after-response set-header X-Route-Reason %[var(txn.why)] if placed
    http-after-response set-header X-Table-Version %[var(txn.version)] if { var(txn.version) -m found }

backend services from usual
    timeout server 70s
    # Jetway watches this connection, since a client that hangs up cancels its request.
    http-request set-header X-Jetway-Connection "%[src] %[src_port] %[dst] %[dst_port]"
    # A client can't take all places.
    stick-table type ipv6 size 100k expire 1h store conn_cur
    http-request track-sc1 var(sess.client),ipmask(32,64)
    http-request return status 429 hdr Retry-After 1 hdr X-Error rate-limit content-type text/plain string "too many requests at once\n" if { sc1_conn_cur gt 100 }
    http-error status 503 content-type text/plain string "Jetway doesn't run here\n" hdr X-Error no-router hdr Retry-After 1
)";

// If there is a way in by HTTPS, those by HTTP only lead there.
std::string listeners(const Site& site) {
    using Scheme = envelope::InstanceAddress::Scheme;
    std::string text = "    bind " + quote("unix@" + site.debug()) + " name debug mode 600\n";
    std::string port;
    for (const envelope::InstanceAddress& address : site.listen) {
        const bool encrypted = address.scheme == Scheme::https;
        text += "    bind " + quote(place_of(address)) +
                (encrypted ? " ssl crt " + quote(site.certificate) + " alpn h2,http/1.1" : "") +
                "\n";
        if (encrypted && port.empty()) {
            port = address.port == 443 ? " " : ":" + std::to_string(address.port);
        }
    }
    if (!port.empty()) {
        text += "    # Certificates: " +
                std::to_string(services::instance_id("", site.certificate_state)) +
                "\n    http-request redirect location https://%[req.fhdr(host),host_only]" +
                (port == " " ? "" : port) + "%[pathq] code 308 unless { ssl_fc } or owner\n";
    }
    return text;
}

std::string routes_of(const Routing& routing) {
    std::string text;
    std::size_t count = 0;
    for (const Rule& route : routing.routes) {
        const std::string number = std::to_string(++count);
        const Acls acls = acls_of(route, "route" + number);
        const std::string when = " if !placed" + acls.names + "\n";
        text += acls.lines + "    http-request set-var(txn.route) int(" + number + ")" + when +
                "    http-request set-var(txn.to) str(" + route.to + ")" + when;
    }
    return text.empty() ? text : text + "    http-request set-var(txn.why) str(route) if placed\n";
}

// The first source that has a well-formed key counts.
std::string key_of(const Routing& routing) {
    std::string text;
    for (const KeySource& source :
         routing.key_sources.empty()
             ? std::vector<KeySource>{{KeySource::Kind::header, "x-routing-key"}}
             : routing.key_sources) {
        const std::string name = quote(source.name, Syntax::argument);
        std::string value = "req.cook(" + name + ")";
        std::string when;
        if (source.kind == KeySource::Kind::header) {
            value = "req.fhdr(" + name + ")";
            when = " { req.fhdr_cnt(" + name + ") 1 }";
        } else if (source.kind == KeySource::Kind::host && source.name.empty()) {
            value = "var(txn.host)";
        } else if (source.kind == KeySource::Kind::host) {
            const std::string end = ".{" + std::to_string(source.name.size()) + "}$";
            value = "var(txn.host),regsub(" + quote(end, Syntax::argument) + ",)";
            when = " { var(txn.host) -m end " + quote(source.name) + " }";
        }
        text += "    http-request set-var(txn.key) " + value + " if !keyed" + when + " { " + value +
                " -m reg ^[A-Za-z0-9._-]{1,128}$ }\n";
    }
    return routing.needs_key() ? text + std::string(without_key) : text;
}

// The rules of a placement apply to requests that a route or a key led there. The first one that
// matches counts, and then the canary doesn't.
std::string rules_of(const std::string& name, const Placement& placement) {
    std::string text;
    const std::string here =
        " if { var(txn.to) -m str -- " + name + " } ! { var(txn.moved) -m found }";
    const auto move = [&](const std::string& to, const std::string& why, const std::string& when) {
        text += "    http-request set-var(txn.moved) str(" + why + ")" + here + when + "\n";
        text += "    http-request set-var(txn.to) str(" + to + ") if { var(txn.moved) -m str " +
                why + " }\n";
    };
    std::size_t number = 0;
    for (const Rule& rule : placement.rules) {
        const std::string why = "rule-" + name + "-" + std::to_string(++number);
        const Acls acls = acls_of(rule, why);
        text += acls.lines;
        move(rule.to, why, acls.names);
    }
    if (placement.canary && placement.canary->share > 0) {
        text += "    http-request set-var(txn.place) var(txn.user),concat(/" + name +
                "),xxh32,mod(10000)" + here + "\n";
        move(placement.canary->to, "canary-" + name,
             " { var(txn.place) -m int lt " + std::to_string(placement.canary->share) + " }");
    }
    return text;
}

// The rules of a service choose among the backends of its placement.
std::string service_rules_of(const std::string& name, const Placement& placement,
                             const Services& services) {
    const services::Policy* policy = sole_policy(placement, services);
    if (policy == nullptr) {
        return {};
    }
    std::string text;
    std::size_t count = 0;
    for (const Detour& detour : detours_of(policy_service(placement), *policy)) {
        const std::string suffix = ":" + std::to_string(++count);
        const std::string acl = "service-" + name + suffix;
        text += "    acl " + acl + " " + detour.acl +
                "\n    http-request set-var(txn.detour) str(" + suffix +
                ") if { var(txn.to) -m str -- " + name + " } ! { var(txn.detour) -m found } " +
                acl + "\n";
    }
    return text;
}

std::string row(const Routing& routing, const std::string& placement, bool known) {
    const bool dedicated =
        known && routing.placements.at(placement).kind == Placement::Kind::dedicated;
    return placement + "|" +
           (!known      ? "default"
            : dedicated ? "dedicated"
                        : "tier") +
           "|" + routing.version;
}

}  // namespace

HaproxyConfig haproxy_config(const Routing& routing, const Site& site, const Services& services,
                             const ResolvedEndpoints& resolved) {
    const Folder folder{site.folder};
    std::string text(global);
    text += "    server-state-file " + quote(folder.server_state()) +
            "\n\n# After a reload, the new process gets the state of limits and breakers from the "
            "old one.\npeers processes\n    bind " +
            quote("unix@" + site.folder + "/peers.sock") + "\n    server this\n";
    const bool is_tracing = site.tracing.is_on();
    text += is_tracing ? span_ring(site.spans()) : "";
    text += ingress_defaults;
    text += shared_sections();
    text += frontend_start;
    text += syntax_rules_at_ingress();
    text += listeners(site);
    if (routing.placements.empty() && routing.services.empty()) {
        text +=
            "    http-request return status 503 hdr Retry-After 1 hdr X-Error no-rules "
            "content-type "
            "text/plain string \"there are no rules yet: the control plane has not sent any\\n\"\n";
    }
    text += access_log;
    text += is_tracing ? span_log_fields() : "";
    text += after_log_format;
    text += context_rules();
    text += is_tracing ? span_rules(site.tracing.sampled_per_million) : "";
    text += after_tracing;
    text += routing.services.empty() ? "    acl message always_false\n"
                                     : "    acl message path_beg /svc/\n";
    text += routes_of(routing) + key_of(routing);
    text += by_key;
    bool any = false;
    for (const auto& [name, placement] : routing.placements) {
        const std::string rules = rules_of(name, placement);
        text += (rules.empty() || any ? "" : "\n    # The rules of placements.\n") + rules;
        any = any || !rules.empty();
    }
    if (any) {
        text +=
            "    http-request set-var(txn.why) str(rule) if { var(txn.moved) -m beg rule- }\n"
            "    http-request set-var(txn.why) str(canary) if { var(txn.moved) -m beg canary- }\n";
    }
    for (const auto& [name, placement] : routing.placements) {
        text += service_rules_of(name, placement, services);
    }
    text += repeatable_rules();
    text += after_rules;
    text += "    server jetway " + quote("unix@" + site.messages()) + " maxconn 400\n";
    ConfigWriter writer(folder);
    writer.add(text);
    for (const auto& [name, placement] : routing.placements) {
        add_placement(writer, name, placement, services, resolved);
    }
    return std::move(writer).finish();
}

std::vector<std::string> haproxy_map(const Routing& routing, const std::string& loaded) {
    std::vector<std::string> lines;
    envelope::Json state = {{"version", routing.version},
                            {"loaded", loaded},
                            {"keyCount", routing.keys.size()},
                            {"default", routing.otherwise}};
    for (const auto& [name, placement] : routing.placements) {
        for (const envelope::InstanceAddress& endpoint : placement.endpoints) {
            state["placements"][name].push_back(endpoint.text());
        }
        for (const std::string& service : placement.services) {
            state["placements"][name].push_back("mesh:" + service);
        }
    }
    if (envelope::write_json(state).size() > longest_state) {
        state.erase("placements");
    }
    envelope::Json with_keys = state;
    if (routing.keys.size() < longest_state / 8) {
        with_keys["keys"] = routing.keys;
    }
    const std::string whole = envelope::write_json(with_keys);
    lines.push_back(std::string(state_key) + " " +
                    (whole.size() <= longest_state ? whole : envelope::write_json(state)) + "\n");
    lines.push_back(std::string(public_state_key) + " " +
                    envelope::write_json({{"version", routing.version}, {"loaded", loaded}}) +
                    "\n");
    for (const auto& [key, placement] : routing.keys) {
        lines.push_back(key + " " + row(routing, placement, true) + "\n");
    }
    if (routing.placements.empty()) {
        return lines;
    }
    std::ranges::move(check_hosts(routing), std::back_inserter(lines));
    lines.push_back("* " + row(routing, routing.otherwise, false) + "\n");
    return lines;
}

}  // namespace jetway::ingress
