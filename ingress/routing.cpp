#include "ingress/routing.h"

#include <algorithm>

#include "base/spelling.h"
#include "base/units.h"
#include "config/section.h"
#include "config/yaml_text.h"
#include "envelope/address.h"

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

// Text that can stand in HAProxy's configuration without quotes.
bool is_plain(std::string_view text) {
    return !text.empty() && text.size() <= longest_name &&
           std::all_of(text.begin(), text.end(), [](char c) {
               return c > ' ' && c <= '~' &&
                      std::string_view("\"'\\#{}$%").find(c) == std::string_view::npos;
           });
}

// The parser of addresses takes any characters in the zone of an IPv6 address (`%eth0`).
bool has_plain_zone(std::string_view host) {
    const std::size_t percent = host.find('%');
    return percent == std::string_view::npos || is_name(host.substr(percent + 1));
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
        constexpr std::string_view mesh = "mesh:";
        const std::string_view service =
            std::string_view(item.text).substr(std::min(mesh.size(), item.text.size()));
        if (item.text.starts_with(mesh) && envelope::valid_name(service) &&
            !envelope::reserved_name(service)) {
            placement.services.emplace_back(service);
            continue;
        }
        const auto address = envelope::parse_instance_address(item.text);
        using Scheme = envelope::InstanceAddress::Scheme;
        if (!address || (address->scheme != Scheme::http && address->scheme != Scheme::https) ||
            !has_plain_zone(address->host)) {
            problems.add(item.place,
                         config::expected_not(
                             "an endpoint such as `http://cell:9001` or `mesh:SERVICE`", item));
        } else {
            placement.endpoints.push_back(*address);
        }
    }
}

// A text of the map `section`, for HAProxy's configuration.
std::string read_plain(const Section& section, std::string_view key) {
    const std::string text = section.read_text(key, "a text").value_or("");
    if (!text.empty() && !is_plain(text)) {
        section.problems().add(section.place_of(key),
                               std::string(key) +
                                   ": expected printable characters without blanks, "
                                   "quotes and any of \\#{}$%");
        return {};
    }
    return text;
}

std::string read_path(const Section& section, std::string_view key) {
    std::string path = read_plain(section, key);
    if (!path.empty() && path.front() != '/') {
        section.problems().add(section.place_of(key),
                               std::string(key) + ": a path begins with `/`");
        return {};
    }
    return path;
}

void read_rules(const Section& section, Placement& placement) {
    const YamlNode* list = section.find("rules");
    if (list == nullptr) {
        return;
    }
    Problems& problems = section.problems();
    for (const YamlNode& item : config::list_of(*list, "a list of rules", problems)) {
        const Section one(item, "a rule such as `{path: /api, to: tier2}`", problems);
        one.check_keys({"host", "path", "header", "to"});
        Rule rule{.host = read_plain(one, "host"),
                  .path = read_path(one, "path"),
                  .header = read_plain(one, "header"),
                  .value = {},
                  .to = one.read_text("to", "the name of a placement").value_or("")};
        const bool header = !rule.header.empty();
        if (header) {
            const std::size_t end = std::min(rule.header.find('='), rule.header.size());
            rule.value = rule.header.substr(std::min(end + 1, rule.header.size()));
            rule.header = base::lower_case(rule.header.substr(0, end));
        }
        if (header ? !is_name(rule.header) || rule.value.empty()
                   : rule.host.empty() && rule.path.empty()) {
            problems.add(item.place,
                         "a rule needs `host`, `path`, or a `header` such as `x-beta=yes`");
        }
        placement.rules.push_back(std::move(rule));
    }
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

Placement read_placement(const YamlNode& node, Problems& problems) {
    const Section section(node, "a placement, a map with `endpoints`", problems);
    section.check_keys({"kind", "endpoints", "check", "rules", "canary", "limit", "breaker",
                        "retries", "timeout"});
    Placement placement;
    placement.kind = static_cast<Placement::Kind>(
        section.read_choice("kind", {"dedicated", "tier"})
            .value_or(static_cast<std::size_t>(Placement::Kind::tier)));
    read_endpoints(section, placement);
    placement.check = read_path(section, "check");
    read_rules(section, placement);
    read_canary(section, placement);
    placement.retries = section.read_count("retries", {0, 10}).value_or(placement.retries);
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

// Reads the maps, and checks that every name leads to a placement.
class Reader {
public:
    Reader(const Section& section, Routing& routing) : section_(section), routing_(routing) {}

    void read() {
        section_.check_keys({"version", "keys", "default", "placements", "services"});
        routing_.version = section_.read_text("version", "a version").value_or("");
        if (!routing_.version.empty() && !is_name(routing_.version)) {
            problems().add(section_.place_of("version"),
                           "version: expected letters, digits and . _ -");
        }
        read_placements();
        routing_.otherwise = section_.read_text("default", "the name of a placement").value_or("");
        if (section_.find("default") == nullptr) {
            problems().add({}, "expected `default`, the placement of unknown keys");
        } else {
            check_target(routing_.otherwise, section_.place_of("default"));
        }
        read_keys();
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

    void check_target(const std::string& name, config::Place at) const {
        if (!routing_.placements.contains(name)) {
            problems().add(at, "no placement is named " + in_quotes(name));
        }
    }

    void read_placements() {
        const YamlNode* placements = section_.find("placements");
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
            routing_.placements.emplace(name.text,
                                        read_placement(placements->items[i], problems()));
        }
        for (std::size_t i = 0; i < placements->keys.size(); ++i) {
            const Placement& placement = routing_.placements.at(placements->keys[i].text);
            for (const Rule& rule : placement.rules) {
                check_target(rule.to, placements->items[i].place_of("rules"));
            }
            if (placement.canary) {
                check_target(placement.canary->to, placements->items[i].place_of("canary"));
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
                check_target(keys->items[i].text, keys->items[i].place);
            }
            routing_.keys.emplace(key.text, keys->items[i].text);
        }
    }

    const Section& section_;
    Routing& routing_;
};

}  // namespace

bool has_placements(std::string_view text) {
    config::Problems ignored;
    const std::optional<YamlNode> root = config::parse_yaml(text, ignored);
    const auto has = [&root](std::string_view key) { return root && root->find(key) != nullptr; };
    return !has("machines") && (has("placements") || has("keys") || has("default"));
}

std::optional<Routing> parse_routing(std::string_view text, config::Problems& problems) {
    std::optional<YamlNode> root = config::parse_yaml(text, problems);
    if (!root) {
        return std::nullopt;
    }
    config::remove_extension_keys(*root);
    Routing routing;
    const Section section(*root, "a map with `keys`, `default` and `placements`", problems);
    Reader(section, routing).read();
    config::report_lookalikes(text, problems);
    if (!problems.empty()) {
        return std::nullopt;
    }
    return routing;
}

}  // namespace jetway::ingress
