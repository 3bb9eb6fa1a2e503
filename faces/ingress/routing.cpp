#include "faces/ingress/routing.h"

#include <algorithm>
#include <span>

#include "base/spelling.h"
#include "base/units.h"
#include "config/section.h"
#include "config/variables.h"
#include "config/yaml_text.h"
#include "envelope/address.h"
#include "faces/ingress/conditions.h"
#include "faces/ingress/config_writer.h"
#include "protocols/http/headers.h"

namespace jetway::ingress {

namespace {

using config::in_quotes;
using config::Problems;
using config::Section;
using config::YamlNode;

constexpr std::size_t longest_name = 128;
constexpr std::uint64_t whole = 10'000;  // hundredths of a percent

bool is_name(std::string_view text) {
    return !text.empty() && text.size() <= longest_name &&
           std::all_of(text.begin(), text.end(), [](char c) {
               return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                      c == '.' || c == '_' || c == '-';
           });
}

// The parser of addresses takes any characters in the zone of an IPv6 address (`%eth0`).
bool has_plain_zone(std::string_view host) {
    const std::size_t percent = host.find('%');
    return percent == std::string_view::npos || is_name(host.substr(percent + 1));
}

bool add_endpoint(std::string_view text, Placement& placement) {
    using Scheme = envelope::InstanceAddress::Scheme;
    constexpr std::string_view mesh = "mesh:";
    const std::string_view service = text.substr(std::min(mesh.size(), text.size()));
    if (base::lower_case(text).starts_with(mesh) && envelope::valid_name(service) &&
        !envelope::reserved_name(service)) {
        placement.services.emplace_back(service);
        return true;
    }
    const auto address = envelope::parse_instance_address(text);
    if (!address || (address->scheme != Scheme::http && address->scheme != Scheme::https) ||
        !has_plain_zone(address->host)) {
        return false;
    }
    placement.endpoints.push_back(*address);
    return true;
}

void read_endpoints(const Section& section, Placement& placement) {
    const YamlNode* list = section.find("endpoints");
    Problems& problems = section.problems();
    if (list == nullptr || list->items.empty()) {
        problems.add(section.place_of("endpoints"),
                     "endpoints: expected a list such as `[\"http://cell:9001\"]`");
        return;
    }
    if (list->kind == YamlNode::Kind::map) {
        problems.warn(list->place, "endpoints: expected a list, not a map; its keys are ignored");
    }
    for (const YamlNode& item : list->items) {
        if (!add_endpoint(item.text, placement)) {
            problems.add(item.place,
                         config::expected_not(
                             "an endpoint such as `http://cell:9001` or `mesh:SERVICE`", item));
        }
    }
}

void read_policy_from(const Section& section, Placement& placement) {
    const auto service = section.read_text("policy_from", "the name of a service");
    if (service && std::ranges::count(placement.services, *service) == 0) {
        section.problems().add(
            section.place_of("policy_from"),
            "policy_from: expected the name of a service in `endpoints`, without `mesh:`, not " +
                in_quotes(*service));
    }
    placement.policy_from = service.value_or("");
}

// A route may match every request, and a rule of a placement may not.
std::vector<Rule> read_rules(const Section& section, std::string_view key, DeadRules dead_rules) {
    constexpr std::size_t compared_max = 1'000;
    const YamlNode* list = section.find(key);
    std::vector<Rule> rules;
    if (list == nullptr) {
        return rules;
    }
    Problems& problems = section.problems();
    const std::string what = key == "routes" ? "route" : "rule";
    for (const YamlNode& item : config::list_of(*list, "a list of " + what + "s", problems)) {
        Rule rule =
            read_rule(Section(item, "a " + what + " such as `{path: /api, to: tier2}`", problems));
        if (key != "routes" && rule.host.empty() && rule.path.empty() && rule.header.empty()) {
            problems.add(item.place,
                         "a rule needs `host`, `path`, or a `header` such as `x-beta=yes`");
        }
        // A condition that was refused reads as if it were missing.
        const auto end =
            rules.size() <= compared_max && problems.empty() ? rules.end() : rules.begin();
        const auto earlier = std::find_if(rules.begin(), end, [&rule](const Rule& one) {
            return shadows(one, rule) && why_never_matches(one).empty();
        });
        std::string why = why_never_matches(rule);
        if (why.empty() && earlier != end) {
            why = what + " " + std::to_string(earlier - rules.begin() + 1) +
                  " takes all of its requests, so put this one before it";
        }
        if (!why.empty() && dead_rules == DeadRules::refuse) {
            problems.add(item.place, "this " + what + " can never match: " + why);
        } else if (!why.empty()) {
            problems.warn(item.place, "this " + what + " can never match: " + why);
        }
        rules.push_back(std::move(rule));
    }
    return rules;
}

void read_retry_on(const Section& section, Placement& placement) {
    const auto words = section.read_list(
        "retry_on",
        {"`connect-failure`, `gateway-error`, `5xx` or `timeout`", [](std::string_view word) {
             return base::lower_case(word) == "timeout" ||
                    services::parse_retry_on(word).has_value();
         }});
    if (!words) {
        return;
    }
    services::Retry::On on = services::Retry::On::connect_failure;
    for (const std::string& word : *words) {
        on = std::max(on, services::parse_retry_on(word).value_or(on));
        placement.retries_timeouts =
            placement.retries_timeouts || base::lower_case(word) == "timeout";
    }
    placement.retry_on = on;
}

std::optional<KeySource> parse_key_source(std::string_view text) {
    const std::size_t colon = std::min(text.find(':'), text.size());
    const std::string kind = base::lower_case(text.substr(0, colon));
    const std::string name(text.substr(std::min(colon + 1, text.size())));
    if (kind == "host" &&
        (colon == text.size() || (name.starts_with("*.") && is_name(name.substr(2))))) {
        return KeySource{KeySource::Kind::host,
                         base::lower_case(name.substr(name.empty() ? 0 : 1))};
    }
    if ((kind == "header" || kind == "cookie") && http::is_token(name)) {
        return KeySource{kind == "header" ? KeySource::Kind::header : KeySource::Kind::cookie,
                         name};
    }
    return std::nullopt;
}

void read_canary(const Section& section, Placement& placement) {
    const YamlNode* node = section.find("canary");
    if (node == nullptr) {
        return;
    }
    const Section canary(*node, "a canary such as `{to: tier2, share: 10%}`", section.problems());
    canary.check_keys({"to", "share"});
    placement.canary = {.to = canary.read_text("to", "the name of a placement").value_or(""),
                        .share = 0};
    // `10%`, or `0.5%`
    std::string share = canary.read_text("share", "a share such as `10%`").value_or("");
    const std::string given = share;
    const std::size_t point = share.find('.');
    const bool percent = share.ends_with('%');
    if (percent) {
        share.pop_back();
        const std::string part = point < share.size() ? share.substr(point + 1) : "";
        share =
            share.substr(0, point) + (part + "00").substr(0, std::max<std::size_t>(part.size(), 2));
    }
    const auto count = base::parse_count(share);
    const bool exact = point == std::string::npos || given.size() - point <= 4;  // `.25%`
    if (!percent || !exact || !count || *count > whole) {
        section.problems().add(canary.place_of("share"),
                               "share: expected a share of the users such as `10%` or `0.25%`");
        return;
    }
    placement.canary->share = *count;
}

Placement read_placement(const YamlNode& node, Problems& problems, DeadRules dead_rules) {
    const Section section(node, "a placement, a map with `endpoints`", problems);
    section.check_keys({"kind", "endpoints", "check", "rules", "canary", "limit", "breaker",
                        "retries", "retry_on", "timeout", "policy_from", "always_sticky"});
    Placement placement;
    placement.is_always_sticky = section.read_bool("always_sticky").value_or(false);
    placement.kind = static_cast<Placement::Kind>(
        section.read_choice("kind", {"dedicated", "tier"})
            .value_or(static_cast<std::size_t>(Placement::Kind::tier)));
    read_endpoints(section, placement);
    read_policy_from(section, placement);
    const YamlNode* check = section.find("check");
    placement.is_checked = check == nullptr || base::parse_bool(check->text).value_or(true);
    placement.check = placement.is_checked ? read_path(section, "check") : "";
    placement.rules = read_rules(section, "rules", dead_rules);
    read_retry_on(section, placement);
    placement.has_retries = section.find("retries") != nullptr;
    placement.has_timeout = section.find("timeout") != nullptr;
    if ((!placement.check.empty() || !placement.is_checked) && placement.endpoints.empty() &&
        !placement.services.empty()) {
        problems.warn(section.place_of("check"),
                      "check: it has no effect on `mesh:` endpoints; give the service a `check` of "
                      "its own");
    }
    read_canary(section, placement);
    placement.retries = section.read_count("retries", {0, 10}).value_or(placement.retries);
    if (placement.retry_on && placement.retries == 0) {
        problems.warn(section.place_of("retry_on"), "retry_on: it has no effect with `retries: 0`");
    }
    placement.timeout =
        section.read_duration("timeout", {std::chrono::milliseconds(10), std::chrono::hours(24)})
            .value_or(placement.timeout);
    if (const YamlNode* limit = section.find("limit")) {
        const Section rates(*limit, "a limit such as `{rate: 100, burst: 20}`", problems);
        rates.check_keys({"rate", "burst"});
        placement.limit.rate = rates.read_count("rate", {1, 1'000'000}).value_or(0);
        placement.limit.burst = rates.read_count("burst", {1, 1'000'000}).value_or(1);
        if (rates.find("rate") == nullptr) {
            problems.add(limit->place, "limit: expected `rate`, in requests a second");
        } else if (placement.limit.rate > 0 && placement.limit.burst / placement.limit.rate > 500) {
            problems.add(limit->place, "limit: `burst` can be at most 500 times `rate`");
        }
    }
    if (const YamlNode* breaker = section.find("breaker")) {
        const Section rates(*breaker, "a breaker such as `{errors: 20, interval: 10s}`", problems);
        rates.check_keys({"errors", "interval"});
        placement.breaker.errors = rates.read_count("errors", {1, 1'000'000}).value_or(20);
        placement.breaker.interval =
            rates.read_duration("interval", {std::chrono::seconds(1), std::chrono::minutes(10)})
                .value_or(placement.breaker.interval);
    }
    return placement;
}

template <typename Map>
bool has_only_services(const Map& file) {
    const YamlNode* services = file.find("services");
    return services != nullptr && !services->items.empty() &&
           services->items.front().kind != YamlNode::Kind::map &&
           file.find("placements") == nullptr && file.find("default") == nullptr &&
           file.find("keys") == nullptr;
}

// Reads the maps, and checks that every name leads to a placement.
class Reader {
public:
    Reader(const Section& section, Routing& routing, DeadRules dead_rules)
        : section_(section), routing_(routing), dead_rules_(dead_rules) {}

    void read() {
        section_.check_keys({"version", "routes", "key_from", "keys", "default", "placements",
                             "services", "via_router"});
        routing_.is_via_router = section_.read_bool("via_router").value_or(false);
        routing_.version = section_.read_text("version", "a version").value_or("");
        if (!routing_.version.empty() && !is_name(routing_.version)) {
            problems().add(section_.place_of("version"),
                           "version: expected letters, digits and . _ -");
        }
        routing_.routes = read_rules(section_, "routes", DeadRules::refuse);
        routing_.has_only_services = has_only_services(section_);
        read_key_sources();
        read_placements();
        for (Rule& route : routing_.routes) {
            route.to = target(route.to, section_.place_of("routes"));
        }
        if (section_.find("default") != nullptr) {
            routing_.otherwise =
                target(section_.read_text("default", "the name of a placement").value_or(""),
                       section_.place_of("default"));
        } else if (routing_.needs_key()) {
            problems().add({}, "expected `default`, the placement of unknown keys");
        }
        read_keys();
        warn_of_unused_keys();
        warn_of_unused_rules();
        const auto services = section_.read_list(
            "services", {"the name of a service", [](std::string_view name) {
                             return envelope::valid_name(name) && !envelope::reserved_name(name);
                         }});
        if (services) {
            routing_.services.insert(services->begin(), services->end());
        }
    }

private:
    Problems& problems() const { return section_.problems(); }

    // The name of a placement. An endpoint gets a placement of its own.
    std::string target(const std::string& text, config::Place at) {
        if (Placement placement; add_endpoint(text, placement)) {
            std::string name =
                placement.endpoints.empty() ? text : placement.endpoints.front().text();
            std::erase(name, '/');
            return routing_.placements.emplace(as_name(name), std::move(placement)).first->first;
        }
        if (text.empty()) {
            problems().add(
                at, "expected a placement or an endpoint, as in `to: \"http://127.0.0.1:3000\"`");
        } else if (!routing_.placements.contains(text)) {
            problems().add(at, "no placement is named " + in_quotes(text) +
                                   (text.find(':') == std::string::npos
                                        ? ""
                                        : ". An endpoint is `http://HOST:PORT` without a path, or "
                                          "`mesh:SERVICE`"));
        }
        return text;
    }

    void warn_of_unused_keys() {
        const bool routes_take_all = std::ranges::any_of(routing_.routes, [](const Rule& route) {
            return route.host.empty() && route.path.empty() && route.header.empty();
        });
        for (const std::string key : {"keys", "default"}) {
            if (routes_take_all && section_.find(key) != nullptr) {
                problems().warn(section_.place_of(key),
                                key + ": it has no effect, because a route takes every request");
            }
        }
    }

    // A request is moved only once.
    void warn_of_unused_rules() {
        std::set<std::string> moved_to;
        for (const auto& [name, placement] : routing_.placements) {
            for (const Rule& rule : placement.rules) {
                moved_to.insert(rule.to);
            }
            moved_to.insert(placement.canary ? placement.canary->to : "");
        }
        moved_to.erase(routing_.otherwise);
        for (const Rule& route : routing_.routes) {
            moved_to.erase(route.to);
        }
        for (const auto& [key, name] : routing_.keys) {
            moved_to.erase(name);
        }
        const YamlNode* nodes = section_.find("placements");
        for (std::size_t i = 0; nodes != nullptr && i < nodes->keys.size(); ++i) {
            const std::string& name = nodes->keys[i].text;
            for (const std::string key : {"rules", "canary"}) {
                if (moved_to.contains(name) && nodes->items[i].find(key) != nullptr) {
                    problems().warn(
                        nodes->items[i].place_of(key),
                        key + ": it has no effect, because only a rule or a canary leads to " +
                            name + ", and a request is moved only once");
                }
            }
        }
    }

    void read_key_sources() {
        const YamlNode* node = section_.find("key_from");
        if (node == nullptr) {
            return;
        }
        const bool is_list = node->kind == YamlNode::Kind::sequence && !node->items.empty();
        for (const YamlNode& item : is_list ? std::span(node->items) : std::span(node, 1)) {
            if (const std::optional<KeySource> source = parse_key_source(item.text)) {
                routing_.key_sources.push_back(*source);
            } else {
                problems().add(
                    item.place,
                    "key_from: " +
                        config::expected_not(
                            "`header:NAME`, `cookie:NAME`, `host` or `host:*.DOMAIN`", item));
            }
        }
    }

    void read_placements() {
        const YamlNode* placements = section_.find("placements");
        if (placements == nullptr && !routing_.needs_key()) {
            return;
        }
        if (placements == nullptr || placements->keys.empty()) {
            problems().add(section_.place_of("placements"),
                           "expected `placements`, a map of names to their endpoints");
            return;
        }
        for (std::size_t i = 0; i < placements->keys.size(); ++i) {
            const YamlNode& name = placements->keys[i];
            if (!is_name(name.text)) {
                problems().add(name.place, in_quotes(name.text) +
                                               ": a placement has letters, digits and . _ -");
            }
            routing_.placements.emplace(
                name.text, read_placement(placements->items[i], problems(), dead_rules_));
        }
        for (std::size_t i = 0; i < placements->keys.size(); ++i) {
            Placement& placement = routing_.placements.at(placements->keys[i].text);
            for (Rule& rule : placement.rules) {
                rule.to = target(rule.to, placements->items[i].place_of("rules"));
            }
            if (placement.canary) {
                placement.canary->to =
                    target(placement.canary->to, placements->items[i].place_of("canary"));
            }
        }
    }

    void read_keys() {
        const YamlNode* keys = section_.find("keys");
        if (keys != nullptr && keys->kind != YamlNode::Kind::map &&
            (!keys->items.empty() || !keys->text.empty())) {
            problems().add(keys->place,
                           "keys: " + config::expected_not("a map such as `{acme: tier1}`", *keys));
        }
        for (std::size_t i = 0; keys != nullptr && i < keys->keys.size(); ++i) {
            const YamlNode& key = keys->keys[i];
            if (!is_name(key.text)) {
                problems().add(key.place, in_quotes(key.text) +
                                              ": a routing key has up to 128 letters, digits and "
                                              ". _ -");
            }
            if (config::text_of(keys->items[i], "the name of a placement", problems())) {
                routing_.keys.emplace(key.text, target(keys->items[i].text, keys->items[i].place));
            }
            if (!routing_.key_sources.empty() && key.text != base::lower_case(key.text) &&
                std::ranges::all_of(routing_.key_sources, [](const KeySource& source) {
                    return source.kind == KeySource::Kind::host;
                })) {
                problems().add(key.place,
                               in_quotes(key.text) +
                                   " can never match: a key from the host name is in lower case");
            }
        }
    }

    const Section& section_;
    Routing& routing_;
    DeadRules dead_rules_;
};

}  // namespace

bool has_placements(std::string_view text) {
    config::Problems ignored;
    const std::optional<YamlNode> root = config::parse_yaml(text, ignored);
    const auto has = [&root](std::string_view key) { return root && root->find(key) != nullptr; };
    return !has("machines") && (has("placements") || has("keys") || has("default") ||
                                has("routes") || (root && has_only_services(*root)));
}

std::optional<Routing> parse_routing(std::string_view text, config::Problems& problems,
                                     DeadRules dead_rules) {
    std::optional<YamlNode> root = config::parse_yaml(text, problems);
    if (!root) {
        return std::nullopt;
    }
    config::remove_extension_keys(*root);
    config::refuse_variables(*root, problems);
    Routing routing;
    const Section section(*root, "a map with `routes`, or with `keys`, `default` and `placements`",
                          problems);
    Reader(section, routing, dead_rules).read();
    if (routing.placements.empty() && routing.services.empty() && problems.empty()) {
        problems.add(
            {}, "expected `routes`, `keys`, `default` or `services`: no request has a place to go");
    }
    config::report_lookalikes(text, problems);
    if (!problems.empty()) {
        return std::nullopt;
    }
    return routing;
}

}  // namespace jetway::ingress
