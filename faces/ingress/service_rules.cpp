#include "faces/ingress/service_rules.h"

#include <algorithm>
#include <cmath>

#include "base/ipv4.h"
#include "base/units.h"
#include "faces/ingress/quoting.h"
#include "protocols/http/headers.h"

namespace jetway::ingress {

namespace {

constexpr double haproxy_weight_max = 256;

// The instances of one version, or all of them.
struct Group {
    std::vector<const Instance*> instances;
    double share = 1;
};

std::vector<Group> groups_of(const Service& service, services::Wanted wanted) {
    const auto of_version = [&](std::uint32_t version, double share) {
        Group group{.instances = {}, .share = share};
        for (const Instance& one : service.instances) {
            if (!one.is_ejected && wanted.can(&one.capabilities) &&
                (version == 0 ? service.policy.split.admits(one.version)
                              : one.version == version)) {
                group.instances.push_back(&one);
            }
        }
        return group;
    };
    if (Group group = of_version(wanted.version, 1);
        wanted.version != 0 && !group.instances.empty()) {
        return {std::move(group)};
    }
    std::vector<Group> groups;
    for (const services::Split::Part& part : service.policy.split.parts()) {
        Group group = of_version(services::version_number(part.version), part.weight);
        if (part.weight > 0 && !group.instances.empty()) {
            groups.push_back(std::move(group));
        }
    }
    return groups.empty() ? std::vector{of_version(0, 1)} : groups;
}

// A retry can only go to a server with a weight. So the next nearest ones get the least.
std::vector<const Instance*> take_standbys(Group& group, const services::Retry& retry) {
    std::ranges::stable_sort(group.instances, {}, &Instance::cost);
    const auto far = std::ranges::find_if(group.instances, [&group](const Instance* one) {
        return one->cost > group.instances.front()->cost;
    });
    std::vector<const Instance*> standbys(far, group.instances.end());
    group.instances.erase(far, group.instances.end());
    const std::size_t tries = retry.attempts;
    standbys.resize(std::min(standbys.size(), tries - std::min(tries, group.instances.size())));
    return standbys;
}

}  // namespace

std::string instance_name(std::string_view machine, const envelope::InstanceAddress& address) {
    const bool is_encrypted = address.scheme == envelope::InstanceAddress::Scheme::https;
    const std::string place = address.port == 0
                                  ? std::to_string(services::instance_id("", address.text()))
                                  : address.host + ":" + std::to_string(address.port);
    return as_name(std::string(machine) + ":" + place + (is_encrypted ? ":tls" : ""));
}

bool has_ip_address(const envelope::InstanceAddress& endpoint) {
    return endpoint.host.find(':') != std::string::npos ||
           base::parse_ipv4(endpoint.host).has_value();
}

// SNI must not be an IP address (RFC 6066, section 3).
void set_tls(Instance& instance, const envelope::InstanceAddress& address) {
    instance.is_encrypted = address.scheme == envelope::InstanceAddress::Scheme::https;
    if (instance.is_encrypted && !has_ip_address(address)) {
        instance.tls_name = tls_name_of(address.host);
    }
}

std::uint32_t requests_max(const services::BreakerRules& limits) {
    const auto [lower, higher] = std::minmax(limits.requests, limits.connections);
    return lower > 0 ? lower : higher;
}

std::string limit_options(const services::BreakerRules& limits) {
    return requests_max(limits) == 0 ? "" : " maxconn " + std::to_string(requests_max(limits));
}

std::string pending_rule(const services::BreakerRules& limits) {
    if (limits.pending == 0) {
        return {};
    }
    return "    http-request return status 503 hdr X-Error overloaded hdr Retry-After 1 "
           "content-type text/plain string \"too many requests are waiting\\n\" if { queue ge " +
           std::to_string(limits.pending) + " }\n";
}

std::vector<Server> servers_of(const Service& service, services::Wanted wanted,
                               Weighting weighting) {
    using Kind = services::Policy::Kind;
    const services::Policy& policy = service.policy;
    const bool is_weighted = weighting == Weighting::by_weight || policy.kind == Kind::weighted ||
                             policy.kind == Kind::sticky;
    std::vector<Group> groups = groups_of(service, wanted);
    std::vector<std::pair<const Instance*, double>> shares;
    bool needs_scaling = groups.size() > 1;
    for (Group& group : groups) {
        if (weighting == Weighting::by_policy && policy.kind == Kind::nearest) {
            for (const Instance* standby : take_standbys(group, policy.retry)) {
                shares.emplace_back(standby, 0);
                needs_scaling = true;
            }
        }
        double sum = 0;
        for (const Instance* one : group.instances) {
            sum += is_weighted ? one->weight : 1;
        }
        for (const Instance* one : group.instances) {
            const double weight = is_weighted ? one->weight : 1;
            shares.emplace_back(one, groups.size() > 1 ? group.share * weight / sum : weight);
        }
    }
    double greatest = 0;
    for (const auto& [instance, share] : shares) {
        greatest = std::max(greatest, share);
    }
    const double scale =
        needs_scaling || greatest > haproxy_weight_max ? haproxy_weight_max / greatest : 1;
    std::vector<Server> servers;
    servers.reserve(shares.size());
    for (const auto& [instance, share] : shares) {
        servers.push_back(
            {.name = instance->name,
             .address = instance->address,
             .weight = static_cast<std::uint32_t>(std::max(1.0, std::round(share * scale))),
             .options = " pool-purge-delay 5s pool-max-conn 100" + limit_options(policy.breaker) +
                        (instance->is_encrypted ? " ssl verify none" : ""),
             .is_encrypted = instance->is_encrypted,
             .tls_name = instance->tls_name,
             .is_standby = share == 0,
             .split_version = groups.size() > 1 ? instance->version : 0,
             .local_service = instance->local_service});
    }
    return servers;
}

std::vector<Detour> detours_of(const std::string& name, const services::Policy& policy) {
    using Chooses = services::Rule::Chooses;
    std::vector<Detour> detours;
    for (const services::Rule& rule : policy.rules.all()) {
        if (!http::is_token(rule.header)) {
            continue;
        }
        Detour& detour = detours.emplace_back();
        detour.acl = rule.is_for_path()
                         ? "path,concat(/) -m beg -- " +
                               quote(rule.value.ends_with('/') ? rule.value : rule.value + "/")
                         : "req.fhdr(" + quote(rule.header, Syntax::argument) + ") -m str -- " +
                               quote(rule.value);
        detour.service = rule.chooses == Chooses::service ? rule.what : name;
        detour.wanted = {
            .version = rule.chooses == Chooses::version ? services::version_number(rule.what) : 0,
            .capability =
                rule.chooses == Chooses::capability ? services::capability_number(rule.what) : 0};
    }
    return detours;
}

std::string in_milliseconds(base::Duration duration) {
    return std::to_string(base::to_microseconds(duration) / 1'000) + "ms";
}

std::string retry_settings(const services::Retry& retry, base::Duration timeout) {
    constexpr base::Duration no_timeout = std::chrono::hours(24);
    const base::Duration whole = timeout > base::Duration{} ? timeout : no_timeout;
    const bool has_try_timeout = retry.try_timeout > base::Duration{};
    const base::Duration each = has_try_timeout ? std::min(retry.try_timeout, whole) : whole;
    const auto attempts =
        has_try_timeout ? std::min<std::int64_t>(retry.attempts, whole / each) : retry.attempts;
    std::string text = "    timeout server " + in_milliseconds(each) + "\n    retries " +
                       std::to_string(attempts - 1) + "\n    retry-on conn-failure empty-response";
    text += retry.on >= services::Retry::On::gateway_error ? " 502 503 504" : "";
    text += retry.on >= services::Retry::On::server_error ? " 500 501" : "";
    text += has_try_timeout ? " response-timeout\n" : "\n";
    if (attempts == 1) {
        return text;
    }
    text += body_wait_settings();
    return text + budget_settings(retry.budget);
}

// A request counts against the budget unless it is in flight, or was answered at its first try.
std::string budget_settings(std::uint32_t percent) {
    return "    http-request track-sc1 be_id table retries\n"
           "    http-request sc-inc-gpc0(1)\n"
           "    http-request set-var(txn.answered) sc1_gpc1_rate\n"
           "    http-request set-var(txn.open) be_conn\n"
           "    http-request set-var(txn.allowed) sc1_gpc0_rate,mul(" +
           std::to_string(percent) +
           "),div(100),add(10),add(txn.answered),add(txn.open)\n"
           "    http-request disable-l7-retry if { sc1_gpc0_rate,sub(txn.allowed) gt 0 }\n"
           "    http-response set-var-fmt(txn.retries) %rc\n"
           "    http-response sc-inc-gpc1(1) if { var(txn.retries) -m str 0 }\n";
}

// No body in the buffer is that long, but HAProxy waits for the whole body before it decides that. Unlike
// `wait-for-body`, the request goes on when the time is over.
std::string_view body_wait_settings() {
    return R"(    tcp-request inspect-delay 1s
    tcp-request content accept if { var(txn.keeps_body) -m found } { req.body -m len gt 32768 }
)";
}

std::string quiet_stream_settings() {
    return R"(    http-request set-timeout server 24h if { req.hdr(accept) -i -m beg text/event-stream } or { req.fhdr(content-type) -m beg application/grpc }
    .if version_atleast(2.9)
    http-response set-timeout server 24h if { res.fhdr(content-type) -i -m beg text/event-stream }
    .endif
)";
}

std::string shared_sections() {
    return R"(
defaults endpoints from usual
    .if version_atleast(3.0)
    default-server)" +
           std::string(pool_name_option) + R"(
    .endif
    option redispatch 1
    http-error status 502 content-type text/plain string "the endpoint broke off\n" hdr X-Error bad-response
    http-error status 503 content-type text/plain string "no endpoint is up\n" hdr X-Error no-endpoint hdr Retry-After 1
    http-error status 504 content-type text/plain string "the endpoint took too long\n" hdr X-Error timeout

# For each backend: its requests, and those that were answered at the first try.
backend retries from usual
    stick-table type integer size 100k expire 1m store gpc0_rate(10s),gpc1_rate(10s)

# For each server of a backend that compares loads: its requests in flight.
backend loads from usual
    stick-table type integer size 100k expire 1m store conn_cur
)";
}

std::string_view repeatable_rules() {
    return R"(    acl repeatable method GET HEAD OPTIONS
    acl repeatable req.hdr(idempotency-key) -m found
    http-request disable-l7-retry unless repeatable
    acl too_large_to_keep req.hdr_val(content-length) gt 31744
    acl has_body req.hdr_val(content-length) gt 0
    acl has_body req.hdr(transfer-encoding) -m found
    acl has_body fc_http_major 2
    http-request set-var(txn.keeps_body) bool(true) if repeatable has_body !too_large_to_keep ! { req.fhdr(content-type) -m beg application/grpc }
    # This answers 100 Continue, without which the body would not come.
    http-request wait-for-body time 1h at-least 1 if { var(txn.keeps_body) -m found } { req.hdr(expect) -i -m str 100-continue }
)";
}

}  // namespace jetway::ingress
