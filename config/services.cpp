#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>

#include "base/spelling.h"
#include "base/units.h"
#include "config/deprecated.h"
#include "config/machine.h"
#include "config/settings.h"
#include "envelope/address.h"
#include "envelope/ninep_address.h"
#include "router/services/slots.h"

namespace jetway::config {

namespace {

base::Result<envelope::InstanceAddress> service_address(std::string_view key,
                                                        const YamlNode& item) {
    if (item.kind != YamlNode::Kind::scalar) {
        return base::Error{"EINVAL", "expected an address, or a list of them"};
    }
    if (key == "9p") {
        return envelope::parse_ninep_address(item.text);
    }
    auto address = envelope::parse_instance_address(item.text);
    if (address && item.text.find('/') == std::string::npos) {  // `db:5432` is rarely meant as 9P
        return base::Error{"EINVAL", in_quotes(item.text) + " has no scheme: write " +
                                         in_quotes("9p://" + item.text) +
                                         " if it is a 9P server, or else " +
                                         in_quotes("tcp://" + item.text)};
    }
    return address;
}

// `address` is one address, or a list of them. So is the deprecated `9p`.
void read_addresses(const Section& section, router::ConfiguredService& service) {
    Problems& problems = section.problems();
    UniqueNames addresses(problems);
    for (const std::string_view key : {"address", "9p"}) {
        const YamlNode* node = section.find(key);
        if (node == nullptr) {
            continue;
        }
        const bool is_list = node->kind == YamlNode::Kind::sequence;
        for (const YamlNode& item : is_list ? std::span(node->items) : std::span(node, 1)) {
            const auto address = service_address(key, item);
            if (!address) {
                problems.add(item.place, std::string(key) + ": " + address.error().detail);
            } else if (addresses.add(address->text(), item.place, "the address")) {
                service.addresses.push_back(*address);
            }
        }
    }
    if (section.find("9p") != nullptr) {
        problems.warn(section.place_of("9p"),
                      "`9p` is deprecated: write `address` with `9p://` or `9p+unix://` instead");
    }
}

struct PolicyOption {
    std::string_view name;
    YamlNode::Kind shape;  // each option can also be one text, as on the command line
    std::string_view expected;
    bool needs_pool = false;
};

constexpr std::array<PolicyOption, 14> policy_options{{
    {"split", YamlNode::Kind::map, "a map such as `{v1: 80, v2: 20}`"},
    {"rules", YamlNode::Kind::sequence, "a list such as `[\"x-beta=yes:version=v2\"]`"},
    {"breaker", YamlNode::Kind::map, "a map such as `{errors: 5}`"},
    {"retry", YamlNode::Kind::map, "a map such as `{attempts: 3}`"},
    {"timeout", YamlNode::Kind::scalar, "a duration such as `5s`"},
    {"outage_timeout", YamlNode::Kind::scalar, "a duration such as `15m`"},
    {"wait", YamlNode::Kind::scalar, "a duration such as `10m`"},
    {"lost_after", YamlNode::Kind::scalar, "a duration such as `2m`", true},
    {"reruns", YamlNode::Kind::scalar, "a number such as `2`"},
    {"run_timeout", YamlNode::Kind::scalar, "a duration such as `10m`", true},
    {"job_memory", YamlNode::Kind::scalar, "a size such as `4GiB`", true},
    {"spread", YamlNode::Kind::scalar, "`remote`, `all` or `nearest`", true},
    {"queries", YamlNode::Kind::scalar, "`queued` or `direct`", true},
    {"domain", YamlNode::Kind::scalar, "a domain such as `web.example`"},
}};

// The value of an option of the policy as its text has it: `v1:80,v2:20` for a map.
std::string option_text(const PolicyOption& option, const YamlNode& node, Problems& problems) {
    const std::string start = std::string(option.name) + ": ";
    const std::string expected = start + "expected " + std::string(option.expected);
    std::string text = node.text;
    for (std::size_t i = 0; i < node.items.size(); ++i) {
        const bool is_retry_on =
            option.name == "retry" && !node.keys.empty() && node.keys[i].text == "on";
        if (is_retry_on && node.items[i].kind == YamlNode::Kind::sequence) {
            for (const YamlNode& condition : node.items[i].items) {
                text += (text.empty() ? "on:" : ",on:") + condition.text;
            }
            continue;
        }
        if (node.items[i].kind != YamlNode::Kind::scalar) {
            problems.add(node.items[i].place, expected + ", without nested or empty values");
            return "";
        }
        std::string value = node.items[i].text;
        if (base::parse_duration(value)) {
            std::erase(value, ' ');  // in this text, a blank would end the value
        }
        text += text.empty() ? "" : ",";
        text += node.keys.empty() ? "" : node.keys[i].text + ":";
        text += value;
    }
    if (text.empty()) {
        problems.add(node.place, expected);
    } else if (node.kind != option.shape && node.kind != YamlNode::Kind::scalar) {
        problems.warn(node.place, start + expected_not(option.expected, node) + "; it is read as " +
                                      in_quotes(text));
    }
    return text;
}

void read_policy(const Section& section, router::ConfiguredService& service) {
    Problems& problems = section.problems();
    if (const YamlNode* node = section.find("policy")) {
        const auto policy = services::parse_policy(node->text);  // a list or a map has no text
        if (policy) {
            service.policy = *policy;
        } else {
            problems.add(node->place, "policy: " + policy.error().detail);
        }
    }
    const bool is_misspelt = section.find("policy") != nullptr && !service.policy;
    for (const PolicyOption& option : policy_options) {
        const YamlNode* node = section.find(option.name);
        if (node == nullptr || (option.needs_pool && is_misspelt)) {
            continue;
        }
        services::Policy usual;
        const bool ninep = std::all_of(service.addresses.begin(), service.addresses.end(),
                                       [](const auto& address) { return address.speaks_ninep(); });
        if (ninep && !service.addresses.empty()) {
            usual.kind = services::Policy::Kind::round_robin;
        }
        services::Policy policy = service.policy.value_or(usual);
        if (const auto done = policy.set(option.name, option_text(option, *node, problems));
            !done) {
            problems.add(node->place, std::string(option.name) + ": " + done.error().detail);
        }
        service.policy = std::move(policy);
    }
    if (service.policy && service.policy->kind == services::Policy::Kind::pool &&
        !service.addresses.empty() && section.find("slots") == nullptr) {
        problems.add(section.find("policy")->place,
                     "policy: a pool is for programs that attach, and not for a server at an "
                     "`address`: use `least-conn`, or give it `slots`");
    }
}

void read_capabilities(const Section& section, router::ConfiguredService& service) {
    const YamlNode* list = section.find("capabilities");
    if (list == nullptr) {
        return;
    }
    UniqueNames seen(section.problems());
    for (const YamlNode& item : list_of(*list, "a list of capabilities", section.problems())) {
        auto capability = text_of(item, "a capability", section.problems());
        if (capability && seen.add(*capability, item.place, "the capability")) {
            service.capabilities.push_back(std::move(*capability));
        }
    }
}

// The mesh learns of them as capabilities.
void read_ports(const Section& section, router::ConfiguredService& service) {
    const YamlNode* list = section.find("ports");
    if (list == nullptr) {
        return;
    }
    Problems& problems = section.problems();
    const auto has_port = [](const auto& address) {
        return address.port != 0 && !address.speaks_ninep();
    };
    if (service.addresses.empty() || !std::ranges::all_of(service.addresses, has_port)) {
        problems.add(list->place,
                     "`ports` are further ports at the host of `address`: expected an address such "
                     "as `tcp://127.0.0.1:25`");
    }
    std::set<std::string> listed(service.capabilities.begin(), service.capabilities.end());
    for (const YamlNode& item : list_of(*list, "a list of ports", problems)) {
        const base::Result<std::uint64_t> port = base::parse_count(item.text);
        if (!port || *port == 0 || *port > UINT16_MAX) {
            problems.add(item.place, "ports: " + expected_not("a port from 1 to 65535", item));
            continue;
        }
        const std::string capability = envelope::port_capability(static_cast<std::uint16_t>(*port));
        const auto is_main = [&port](const auto& address) { return address.port == *port; };
        if (!std::ranges::all_of(service.addresses, is_main) && listed.insert(capability).second) {
            service.capabilities.push_back(capability);
        }
    }
}

void read_slots(const Section& section, router::ConfiguredService& service) {
    const auto slots = section.read_count("slots", {1, services::slots_max});
    if (slots &&
        (service.addresses.empty() ||
         std::ranges::any_of(service.addresses, &envelope::InstanceAddress::speaks_ninep))) {
        section.problems().add(section.find("slots")->place,
                               "`slots` need an `address` such as `http://127.0.0.1:8080`");
    } else if (slots) {
        service.capabilities.push_back(services::slots_capability(*slots));
    }
    for (const auto& [key, option] :
         {std::pair("rewrite_host", services::rewrite_host_option),
          std::pair("finish_requests", services::finish_requests_option)}) {
        if (section.read_bool(key).value_or(false)) {
            service.capabilities.emplace_back(option);
            if (!slots) {
                section.problems().add(section.find(key)->place, in_quotes(key) + " needs `slots`");
            }
        }
    }
}

void warn_of_http_rules(const Section& section, const router::ConfiguredService& service) {
    const auto is_http = [](const auto& address) {
        return address.scheme == envelope::InstanceAddress::Scheme::http;
    };
    if (!service.policy) {
        return;
    }
    const bool has_only_http =
        !service.addresses.empty() && std::ranges::all_of(service.addresses, is_http);
    services::Policy policy = *service.policy;
    if (service.addresses.empty()) {
        policy.rules = {};  // they work for messages
    }
    if (policy.needs_http() && !has_only_http) {
        section.problems().warn(section.node().place,
                                std::string(service.addresses.empty() ? "" : "`rules`, ") +
                                    "`retry.on`, `retry.timeout` and `sticky cookie` hold for "
                                    "callers only with an http:// address");
    }
}

void read_connection_options(const Section& section, router::ConfiguredService& service) {
    service.logs_connections = section.read_bool("log_connections").value_or(false);
    service.sends_proxy_header = section.read_bool("proxy_protocol").value_or(false);
    if ((service.logs_connections || service.sends_proxy_header) &&
        std::any_of(service.addresses.begin(), service.addresses.end(),
                    [](const auto& address) { return address.speaks_ninep(); })) {
        section.problems().add(section.node().place,
                               "`log_connections` and `proxy_protocol` don't work for 9P servers, "
                               "whose connections are shared by many callers");
    }
}

bool is_kind_of_check(std::string_view key) {
    return key == "tcp" || key == "http" || key == "https" || key == "command" ||
           key == "postgres" || key == "redis";
}

std::optional<router::ConfiguredService> read_service(const YamlNode& item,
                                                      const services::Check& check,
                                                      UniqueNames& names, Problems& problems) {
    constexpr std::string_view expected = "the name of a service, or a map with its `name`";
    router::ConfiguredService service;
    Place at = item.place;
    if (item.kind == YamlNode::Kind::map) {
        const Section section(item, expected, problems);
        section.check_keys(with_deprecated_keys(names_of(keys_of("service")), "service", section));
        if (section.find("name") == nullptr) {
            problems.add(item.place, "a service without a name: expected `name`");
        } else {
            service.name = section.read_text("name", "the name of a service").value_or("");
            at = section.find("name")->place;
        }
        service.version = section.read_text("version", "a version").value_or("");
        service.weight =
            static_cast<std::uint32_t>(section.read_count("weight", {1, 65535}).value_or(1));
        read_addresses(section, service);
        service.check = read_check(section, "check", check).value_or(check);
        read_policy(section, service);
        read_capabilities(section, service);
        read_ports(section, service);
        read_slots(section, service);
        read_connection_options(section, service);
        warn_of_http_rules(section, service);
    } else {
        service.name = text_of(item, expected, problems).value_or("");
    }
    if (service.name.empty() || !check_name(service.name, at, "a service", problems)) {
        return std::nullopt;
    }
    if (envelope::reserved_name(service.name)) {
        problems.add(at,
                     in_quotes(service.name) +
                         " is reserved: no service can be named `router`, `echo` or `client-…`");
        return std::nullopt;
    }
    if (!names.add(service.name, at, "the service")) {
        return std::nullopt;
    }
    return service;
}

}  // namespace

std::optional<services::Check> read_check(const Section& section, std::string_view name,
                                          services::Check present) {
    const YamlNode* node = section.find(name);
    if (node == nullptr) {
        return std::nullopt;
    }
    if (node->kind == YamlNode::Kind::scalar && !base::parse_bool(node->text).value_or(true)) {
        present.kind = services::Check::Kind::off;
        present.what.clear();
        present.port = present.standby = 0;
        present.closes_on_demotion = false;
        return present;
    }
    const Section check(*node, "a map such as `{http: /health, interval: 10s}`",
                        section.problems());
    check.check_keys(names_of(keys_of("check")));
    std::size_t kinds = 0;
    for (const std::string_view key : names_of(keys_of("check"))) {
        const YamlNode* value = check.find(key);
        if (value == nullptr) {
            continue;
        }
        const bool simple =
            value->kind == YamlNode::Kind::scalar || value->kind == YamlNode::Kind::null;
        const base::Result<void> done =
            simple ? present.set(key, value->text)
                   : base::Error{"EINVAL", std::string(key) + ": expected one value"};
        if (!done) {
            section.problems().add(value->place, done.error().detail);
        }
        if (is_kind_of_check(key) && ++kinds == 2) {
            section.problems().add(check.place_of(key),
                                   "expected one of `tcp`, `http`, `https`, `command`, `postgres` "
                                   "and `redis`, not two");
        }
    }
    if (const base::Result<void> valid = present.validate(); !valid) {
        section.problems().add(node->place, valid.error().detail);
    }
    return present;
}

std::vector<router::ConfiguredService> read_services(const YamlNode& list,
                                                     const services::Check& check,
                                                     Problems& problems) {
    std::vector<router::ConfiguredService> services;
    UniqueNames names(problems);
    for (const YamlNode& item : list_of(list, "a list of services", problems)) {
        if (auto service = read_service(item, check, names, problems)) {
            services.push_back(std::move(*service));
        }
    }
    return services;
}

}  // namespace jetway::config
