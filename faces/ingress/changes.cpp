#include "faces/ingress/changes.h"

#include <algorithm>
#include <map>
#include <utility>

#include "faces/ingress/conditions.h"

namespace jetway::ingress {

namespace {

std::string default_of(const Routing& routing) {
    return routing.otherwise.empty() ? "status 404" : routing.otherwise;
}

std::string placement_of(const Routing& routing, const std::string& key) {
    const auto found = routing.keys.find(key);
    return found != routing.keys.end() ? found->second : default_of(routing);
}

std::vector<std::string> route_changes(const Routing& before, const Routing& after) {
    std::vector<std::string> lines;
    const auto add_missing = [&lines](const Routing& one, const Routing& other, const char* what) {
        for (const Rule& route : one.routes) {
            if (std::ranges::count(other.routes, route) == 0) {
                lines.push_back(what + conditions_of(route) + ", to " + route.to);
            }
        }
    };
    add_missing(before, after, "route is gone: ");
    add_missing(after, before, "new route: ");
    if (lines.empty() && before.routes != after.routes) {
        lines.emplace_back("the routes have another order");
    }
    if (before.key_sources != after.key_sources) {
        lines.emplace_back("the key comes from elsewhere");
    }
    if (before.needs_key() != after.needs_key()) {
        lines.push_back("requests without a route and a key get " +
                        (after.needs_key() ? "status 400" : default_of(after)));
    }
    return lines;
}

// "a", "a and b", "a, b, c and 97 more"
std::string some_of(const std::vector<std::string>& names) {
    constexpr std::size_t most = 3;
    const std::size_t shown =
        names.size() == most + 1 ? names.size() : std::min(names.size(), most);
    std::string text;
    for (std::size_t i = 0; i < shown; ++i) {
        const bool last = i + 1 == names.size();
        text += (i == 0 ? "" : last ? " and " : ", ") + names[i];
    }
    return shown < names.size() ? text + " and " + std::to_string(names.size() - shown) + " more"
                                : text;
}

std::vector<std::string> endpoints_of(const Placement& placement) {
    std::vector<std::string> all;
    for (const envelope::InstanceAddress& endpoint : placement.endpoints) {
        all.push_back(endpoint.text());
    }
    for (const std::string& service : placement.services) {
        all.push_back("mesh:" + service);
    }
    return all;
}

}  // namespace

std::vector<std::string> changes(const Routing& before, const Routing& after) {
    std::map<std::pair<std::string, std::string>, std::vector<std::string>> moved;  // from, to
    std::map<std::string, std::string> keys = before.keys;
    keys.insert(after.keys.begin(), after.keys.end());
    for (const auto& [key, unused] : keys) {
        const std::pair way(placement_of(before, key), placement_of(after, key));
        if (way.first != way.second) {
            moved[way].push_back(key);
        }
    }
    std::vector<std::string> lines = route_changes(before, after);
    for (const auto& [way, names] : moved) {
        lines.push_back(some_of(names) + (names.size() == 1 ? " moves" : " move") + " from " +
                        way.first + " to " + way.second);
    }
    if (before.is_via_router != after.is_via_router) {
        lines.emplace_back(after.is_via_router ? "via_router is turned on"
                                               : "via_router is turned off");
    }
    if (before.otherwise != after.otherwise) {
        lines.push_back("all other keys move from " + default_of(before) + " to " +
                        default_of(after));
    }
    for (const auto& [name, placement] : after.placements) {
        const auto old = before.placements.find(name);
        if (old == before.placements.end()) {
            lines.push_back("new placement " + name + ": " + some_of(endpoints_of(placement)));
        } else if (endpoints_of(old->second) != endpoints_of(placement)) {
            lines.push_back("placement " + name + ": " + some_of(endpoints_of(placement)) +
                            " instead of " + some_of(endpoints_of(old->second)));
        } else if (old->second != placement) {
            lines.push_back("placement " + name + ": other rules or limits");
        }
    }
    for (const auto& [name, placement] : before.placements) {
        if (!after.placements.contains(name)) {
            lines.push_back("placement " + name + " is gone");
        }
    }
    return lines;
}

}  // namespace jetway::ingress
