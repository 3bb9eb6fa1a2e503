#include "ingress/haproxy.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/units.h"
#include "envelope/json.h"

namespace jetway::ingress {

namespace {

constexpr std::string_view name_mark = "{NAME}";
constexpr std::string_view state_key = "@state";
// The answer of /debug/config lists the keys only if there are few. HAProxy's buffer has 16 KiB.
constexpr std::size_t longest_state = 8'000;

// `{MAP}`, `{ADMIN}` and so on stand for parts that differ. No string of a routing file has braces.
constexpr std::string_view global =
    R"(# Jetway writes this file, and replaces it when the rules change.
global
    expose-experimental-directives
    fd-hard-limit 50000
    hard-stop-after 1h
    localpeer this
    stats socket {ADMIN} mode 600 level admin
    set-var proc.rules str({NAME})
    ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets
    ssl-default-bind-ciphers ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305

# After a reload, the new process gets the state of limits and breakers from the old one.
peers processes
    bind unix@{PEERS}
    server this

# If a name can't be looked up any more, its last address stays in use.
resolvers names
    parse-resolv-conf
    hold nx 20d
    hold refused 20d
    hold timeout 20d
    hold other 20d

defaults usual
    mode http
    option idle-close-on-response
    timeout http-request 10s
    timeout http-keep-alive 60s
    timeout client 60s
    timeout connect 1s
    timeout queue 2s
    timeout tunnel 1h

defaults placement from usual
    balance hash var(txn.user)
    hash-type consistent
    option redispatch 1
    retry-on conn-failure empty-response 502 503
    default-server check inter 2s fastinter 500ms downinter 1s fall 2 rise 1 resolvers names init-addr last,libc,none
    http-error status 502 content-type text/plain string "the endpoint broke off\n" hdr X-Error bad-response
    http-error status 503 content-type text/plain string "no endpoint is up\n" hdr X-Error no-endpoint hdr Retry-After 1
    http-error status 504 content-type text/plain string "the endpoint took too long\n" hdr X-Error timeout

# How many connections each client has.
backend clients from usual
    stick-table type ipv6 size 100k expire 1h store conn_cur

frontend ingress from usual
    tcp-request connection track-sc2 src,ipmask(32,64) table clients
    tcp-request connection reject if { sc2_conn_cur gt 4000 }
)";

constexpr std::string_view access_log = R"(    log stdout len 8192 format raw local0
    log-format '{"time":%[date(0,ms)],"requestId":"%[var(txn.id),json(utf8s)]","method":"%[var(txn.method),json(utf8s)]","path":"%[var(txn.logged),json(utf8s)]","key":"%[var(txn.key),json(utf8s)]","routedTo":"%[var(txn.to)]","reason":"%[var(txn.why)]","table":"%[var(txn.version)]","endpoint":"%s","status":%ST,"end":"%tsc","retries":"%rc","ms":{"queue":%Tw,"connect":%Tc,"answer":%Tr,"all":%Ta},"bytes":%B}'
    http-request set-var(txn.method) method
    http-request set-var(txn.logged) path,bytes(0,800)

    # Only who is near may look into the rules. Behind another proxy, everybody seems to be near.
    acl near src 127.0.0.0/8 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 ::1 fc00::/7
    acl far req.hdr(x-forwarded-for) -m found
    acl far req.hdr(forwarded) -m found
    http-request set-var(txn.near) bool(true) if near !far

    # /debug/explain/PATH says what would happen to PATH.
    http-request set-var(txn.explain) bool(true) if { path_beg /debug/explain/ } { var(txn.near) -m found }
    http-request replace-path /debug/explain(/.*) \1 if { var(txn.explain) -m found }

    # One spelling for each path, so that no rule can be avoided.
    http-request normalize-uri path-merge-slashes
    http-request normalize-uri percent-decode-unreserved strict
    http-request normalize-uri path-strip-dot
    http-request normalize-uri path-strip-dotdot full
    http-request del-header upgrade if { req.hdr(upgrade) -m sub -i h2c }

    # Who asks, and how the request is found again in other logs.
    acl traced req.fhdr(traceparent) -m reg ^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$
    http-request set-var(txn.id) req.fhdr(x-request-id) if { req.fhdr(x-request-id) -m reg ^[A-Za-z0-9._-]{8,64}$ }
    http-request set-var(txn.id) uuid unless { var(txn.id) -m found }
    http-request set-var(txn.trace) uuid,regsub(-,,g) unless traced
    http-request set-var(txn.span) uuid,regsub(-,,g),bytes(0,16) unless traced
    http-request set-header traceparent 00-%[var(txn.trace)]-%[var(txn.span)]-01 unless traced
    http-request set-header X-Request-Id %[var(txn.id)]
    http-request del-header x-forwarded- -m beg
    http-request del-header forwarded
    http-request del-header x-real-ip
    http-request set-header X-Forwarded-For %[src]
    http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
    http-request set-header X-Forwarded-Host %[req.fhdr(host)]

    # Messages to services need no key.
    acl message {MESSAGES}

    # What Jetway itself answers.
    http-request return status 200 content-type application/json lf-string "%[str(@state),map({MAP})]" if { path /debug/config } { var(txn.near) -m found }
    http-request use-service prometheus-exporter if { path /debug/metrics } { var(txn.near) -m found }
    http-request return status 200 content-type text/plain string "ready\n" if { path /readyz }

    # The placement of the key. One look-up gives everything, so no answer mixes two tables.
    http-request set-var(txn.key) req.fhdr(x-routing-key) if { req.fhdr_cnt(x-routing-key) 1 } { req.fhdr(x-routing-key) -m reg ^[A-Za-z0-9._-]{1,128}$ }
    http-request return status 400 hdr X-Error no-routing-key content-type text/plain string "the header X-Routing-Key is missing: expected one value of letters, digits and . _ -\n" unless { var(txn.key) -m found } or message
    http-request set-var(txn.row) var(txn.key),map({MAP})
    http-request set-var(txn.row) str(*),map({MAP}) unless { var(txn.row) -m found }
    http-request set-var(txn.to) var(txn.row),field(1,|)
    http-request set-var(txn.why) var(txn.row),field(2,|)
    http-request set-var(txn.version) var(txn.row),field(3,|)
    http-request set-var(txn.user) src
    http-request set-var(txn.user) req.fhdr(x-user-id) if { req.fhdr(x-user-id) -m found }
)";

constexpr std::string_view after_rules = R"(
    # HAProxy sends a failed request to another endpoint only if doing it twice is harmless.
    acl repeatable method GET HEAD OPTIONS
    acl repeatable req.hdr(idempotency-key) -m found
    http-request return status 200 content-type application/json lf-string '{"path":"%[path,json(utf8s)]","key":"%[var(txn.key),json(utf8s)]","routedTo":"%[var(txn.to)]","reason":"%[var(txn.why)]","rule":"%[var(txn.moved)]","table":"%[var(txn.version)]","user":"%[var(txn.user),json(utf8s)]"}' if { var(txn.explain) -m found }
    http-request disable-l7-retry unless repeatable
    http-request set-var(txn.to) str(services) if message
    http-request set-var(txn.why) str(message) if message
    use_backend services if message
    use_backend to:%[var(txn.to)]
    http-after-response set-header X-Request-Id %[var(txn.id)]
    http-after-response set-header X-Routed-To %[var(txn.to)] if { var(txn.to) -m found }
    http-after-response set-header X-Route-Reason %[var(txn.why)] if { var(txn.why) -m found }
    http-after-response set-header X-Table-Version %[var(txn.version)] if { var(txn.version) -m found }
)";

std::uint64_t hash_of(std::string_view text) {
    std::uint64_t hash = 14'695'981'039'346'656'037U;  // FNV-1a
    for (const char c : text) {
        hash = (hash ^ static_cast<unsigned char>(c)) * 1'099'511'628'211U;
    }
    return hash;
}

std::string replaced(std::string text, std::string_view mark, std::string_view by) {
    for (std::size_t at = text.find(mark); at != std::string::npos; at = text.find(mark, at)) {
        text.replace(at, mark.size(), by);
        at += by.size();
    }
    return text;
}

std::string place_of(const envelope::InstanceAddress& address) {
    const bool v6 = address.host.find(':') != std::string::npos;
    return (v6 ? "[" + address.host + "]" : address.host) + ":" + std::to_string(address.port);
}

std::string milliseconds(base::Duration duration) {
    return std::to_string(base::to_microseconds(duration) / 1'000) + "ms";
}

// If there is a way in by HTTPS, those by HTTP only lead there.
std::string listeners(const Site& site) {
    using Scheme = envelope::InstanceAddress::Scheme;
    std::string text;
    std::string port;
    for (const envelope::InstanceAddress& address : site.listen) {
        const bool encrypted = address.scheme == Scheme::https;
        text += "    bind " + place_of(address) +
                (encrypted ? " ssl crt " + site.certificate + " alpn h2,http/1.1" : "") + "\n";
        if (encrypted && port.empty()) {
            port = address.port == 443 ? " " : ":" + std::to_string(address.port);
        }
    }
    if (!port.empty()) {
        text += "    # Certificates: " + site.certificate_state +
                "\n    http-request redirect location https://%[req.fhdr(host),host_only]" +
                (port == " " ? "" : port) + "%[pathq] code 308 unless { ssl_fc }\n";
    }
    return text;
}

// The rules of a placement apply to requests that its key led there. The first one that matches
// counts, and then the canary doesn't.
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
        std::string when;
        if (!rule.host.empty()) {
            when += " { req.fhdr(host),host_only -m str -i -- " + rule.host + " }";
        }
        if (!rule.path.empty()) {
            const std::string whole = rule.path.ends_with('/') ? rule.path : rule.path + "/";
            when += " { path,concat(/) -m beg " + whole + " }";
        }
        if (!rule.header.empty()) {
            when += " { req.fhdr(" + rule.header + ") -m str -- " + rule.value + " }";
        }
        move(rule.to, "rule-" + name + "-" + std::to_string(++number), when);
    }
    if (placement.canary && placement.canary->share > 0) {
        text += "    http-request set-var(txn.place) var(txn.user),concat(/" + name +
                "),xxh32,mod(10000)" + here + "\n";
        move(placement.canary->to, "canary-" + name,
             " { var(txn.place) -m int lt " + std::to_string(placement.canary->share) + " }");
    }
    return text;
}

// Lets `rate` requests a second through, and `burst` at once. The table keeps the moment at which
// all places of the burst are free again, in microseconds modulo 2^32 (the algorithm is GCRA).
std::string limit_of(const Limit& limit) {
    constexpr std::uint64_t second = 1'000'000;
    const std::uint64_t each = std::max<std::uint64_t>(second / limit.rate, 1);
    const std::string text = R"(    http-request set-var(txn.now) date(0,us),and(4294967295)
    http-request set-var(txn.ahead) sc0_get_gpt0,sub(txn.now),and(4294967295)
    http-request set-var(txn.ahead) int(0) if { sc0_get_gpt0 0 } or { var(txn.ahead) -m int gt 2147483647 }
    http-request set-var(txn.wait) var(txn.ahead),sub({BURST}) if { var(txn.ahead) -m int gt {BURST} }
    http-request return status 429 hdr Retry-After %[var(txn.wait),add(999999),div(1000000)] hdr X-Error rate-limit content-type text/plain string "too many requests\n" if { var(txn.wait) -m found }
    http-request sc-set-gpt0(0) var(txn.now),add(txn.ahead),add({EACH}),and(4294967295)
)";
    return replaced(replaced(text, "{BURST}", std::to_string((limit.burst - 1) * each)), "{EACH}",
                    std::to_string(each));
}

// After too many failures, one request a second may try the placement, until the failures are older
// than the interval.
std::string breaker_of(const Breaker& breaker) {
    const std::string open = "{ sc0_http_fail_rate ge " + std::to_string(breaker.errors) + " }";
    return "    http-request return status 503 hdr Retry-After 1 hdr X-Error circuit-open "
           "content-type text/plain string \"the endpoints fail too often\\n\" if " +
           open + " { sc0_gpc0_rate gt 0 }\n    http-request sc-inc-gpc0(0) if " + open + "\n";
}

// Stands for the servers of a service of the mesh.
std::string servers_mark(const std::string& service) {
    return "{SERVERS:" + service + "}";
}

std::string backend(const std::string& name, const Placement& placement) {
    std::string text = "\nbackend " + backend_of(name) + " from placement\n";
    text += "    timeout server " + milliseconds(placement.timeout) + "\n";
    text += "    retries " + std::to_string(placement.retries) + "\n";
    if (!placement.check.empty()) {
        text += "    option httpchk\n    http-check send meth GET uri " + placement.check +
                " ver HTTP/1.1 hdr Host " +
                (placement.endpoints.empty() ? "mesh" : placement.endpoints.front().host) +
                "\n    http-check expect status 200-399\n";
    }
    const bool limited = placement.limit.rate > 0;
    const bool breaks = placement.breaker.errors > 0;
    if (limited || breaks) {
        text +=
            "    stick-table type string len 8 size 10 expire 30m peers processes store "
            "gpt0,gpc0,gpc0_rate(1s),http_fail_rate(" +
            milliseconds(placement.breaker.interval) + ")\n    http-request track-sc0 str(all)\n";
        text += limited ? limit_of(placement.limit) : "";
        text += breaks ? breaker_of(placement.breaker) : "";
    }
    std::size_t number = 0;
    for (const envelope::InstanceAddress& endpoint : placement.endpoints) {
        text += "    server " + std::to_string(++number) + " " + place_of(endpoint) +
                (endpoint.scheme == envelope::InstanceAddress::Scheme::https
                     ? " ssl verify required ca-file @system-ca check-sni " + endpoint.host +
                           " verifyhost " + endpoint.host + " sni str(" + endpoint.host + ")"
                     : "") +
                "\n";
    }
    for (const std::string& service : placement.services) {
        text += servers_mark(service) + "\n";
    }
    return text;
}

std::string row(const Routing& routing, const std::string& placement, bool known) {
    const bool dedicated = routing.placements.at(placement).kind == Placement::Kind::dedicated;
    return placement + "|" +
           (!known      ? "default"
            : dedicated ? "dedicated"
                        : "tier") +
           "|" + routing.version;
}

}  // namespace

std::string backend_of(const std::string& placement) {
    return "to:" + placement;
}

std::string server_line(const Server& server) {
    // Its place among the others must not depend on who came first.
    constexpr std::uint64_t greatest_id = 2'000'000'000;
    return server.name + " " + server.address + " weight " + std::to_string(server.weight) +
           " id " + std::to_string(1'000 + hash_of(server.name) % greatest_id) +
           " pool-purge-delay 5s pool-max-conn 100" + (server.encrypted ? " ssl verify none" : "");
}

HaproxyConfig haproxy_config(const Routing& routing, const Site& site, const Servers& servers) {
    std::string text(global);
    text += listeners(site);
    if (routing.placements.empty()) {
        text +=
            "    http-request return status 503 hdr Retry-After 1 hdr X-Error no-rules "
            "content-type "
            "text/plain string \"there are no rules yet: the control plane has not sent any\\n\"\n";
    }
    text += access_log;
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
    text += after_rules;
    for (const auto& [name, placement] : routing.placements) {
        text += backend(name, placement);
    }
    text +=
        "\nbackend services from usual\n    timeout server 70s\n"
        "    # A client can't take all places.\n"
        "    stick-table type ipv6 size 100k expire 1h store conn_cur\n"
        "    http-request track-sc1 src,ipmask(32,64)\n"
        "    http-request return status 429 hdr Retry-After 1 hdr X-Error rate-limit content-type "
        "text/plain string \"too many requests at once\\n\" if { sc1_conn_cur gt 100 }\n"
        "    http-error status 503 content-type text/plain string \"Jetway doesn't run here\\n\" "
        "hdr "
        "X-Error no-router hdr Retry-After 1\n    server jetway unix@" +
        site.messages() + " maxconn 400\n";

    text = replaced(std::move(text), "{MESSAGES}",
                    routing.services.empty() ? "always_false" : "path_beg /svc/");
    text = replaced(std::move(text), "{ADMIN}", site.admin());
    text = replaced(std::move(text), "{PEERS}", site.folder + "/peers.sock");
    text = replaced(std::move(text), "{MAP}", site.map());
    const std::string name = "rules-" + std::to_string(hash_of(text));
    for (const auto& [placement, rules] : routing.placements) {
        for (const std::string& service : rules.services) {
            std::string lines;
            const auto known = servers.find(service);
            for (std::size_t i = 0; known != servers.end() && i < known->second.size(); ++i) {
                lines += "    server " + server_line(known->second[i]) + " no-check\n";
            }
            text = replaced(std::move(text), servers_mark(service) + "\n", lines);
        }
    }
    return {.text = replaced(std::move(text), name_mark, name), .name = name};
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
    for (const auto& [key, placement] : routing.keys) {
        lines.push_back(key + " " + row(routing, placement, true) + "\n");
    }
    if (routing.placements.empty()) {
        return lines;
    }
    lines.push_back("* " + row(routing, routing.otherwise, false) + "\n");
    return lines;
}

}  // namespace jetway::ingress
