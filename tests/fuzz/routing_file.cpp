// The routing file gives either problems or consistent rules. None of its strings adds a line to
// HAProxy's files, or leaves a quote open.
#include <algorithm>
#include <sstream>

#include "faces/ingress/changes.h"
#include "faces/ingress/haproxy.h"
#include "faces/ingress/routing.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

using ingress::Placement;
using ingress::Routing;

void check_lines(const std::string& haproxy_cfg) {
    std::istringstream lines(haproxy_cfg);
    for (std::string line; std::getline(lines, line);) {
        const std::string first = line.substr(0, line.find(' '));
        ensure(line.starts_with("    ") || first.empty() || first == "#" || first == "global" ||
                   first == "peers" || first == "defaults" || first == "frontend" ||
                   first == "backend",
               "each line is one of Jetway's");
        ensure(std::none_of(line.begin(), line.end(),
                            [](char c) { return static_cast<unsigned char>(c) < ' '; }),
               "a line has no control character");
        ensure(!line.starts_with("    acl ") || std::count(line.begin(), line.end(), '\'') % 2 == 0,
               "quotes are closed");
    }
}

void check_placement(const Placement& placement, const Routing& routing) {
    ensure(!placement.endpoints.empty() || !placement.services.empty(),
           "a placement has an endpoint");
    for (const ingress::Rule& rule : placement.rules) {
        ensure(routing.placements.contains(rule.to), "a rule leads to a placement");
    }
    if (placement.canary) {
        ensure(routing.placements.contains(placement.canary->to), "a canary leads to a placement");
        ensure(placement.canary->share <= 10'000, "a share is at most 100%");
    }
}

void check_keys(const Routing& routing) {
    ensure(routing.placements.contains(routing.otherwise) ||
               (routing.otherwise.empty() && !routing.needs_key()),
           "the default is a placement");
    for (const ingress::Rule& route : routing.routes) {
        ensure(routing.placements.contains(route.to), "a route leads to a placement");
    }
    for (const auto& [key, placement] : routing.keys) {
        ensure(routing.placements.contains(placement), "a key leads to a placement");
    }
    std::set<std::string> keys;
    for (const std::string& line : ingress::haproxy_map(routing, "now")) {
        ensure(line.find('\n') == line.size() - 1, "an entry of the map is one line");
        if (const std::string key = line.substr(0, line.find(' ')); !key.ends_with("@host")) {
            keys.insert(key);
        }
    }
    ensure(keys.size() == routing.keys.size() + 3,
           "the map has each key, the default and two states");
}

}  // namespace

void routing_file(base::ByteView bytes) {
    config::Problems problems;
    const std::optional<Routing> routing = ingress::parse_routing(base::as_text(bytes), problems);
    ensure(routing.has_value() == problems.empty(), "a file gives either rules or problems");
    for (const config::Problem& problem : problems.take()) {
        ensure(problem.line >= 1 && problem.column >= 1 && !problem.text.empty(),
               "a problem says what is wrong, and where");
    }
    if (!routing) {
        return;
    }
    ensure(ingress::has_placements(base::as_text(bytes)), "a routing file is recognised as one");
    check_keys(*routing);
    const std::string haproxy_cfg =
        ingress::haproxy_config(*routing, {.folder = "/run/ingress", .listen = {}}).text;
    for (const auto& [name, placement] : routing->placements) {
        ensure(
            haproxy_cfg.find("\nbackend " + ingress::backend_of(name) + " ") != std::string::npos,
            "each placement is a backend");
        check_placement(placement, *routing);
    }
    check_lines(haproxy_cfg);
    ensure(ingress::changes(*routing, *routing).empty(), "equal rules have no changes");
    ensure(ingress::changes({}, *routing).size() > routing->placements.size(),
           "the default or a route, and each new placement are changes");
}

}  // namespace jetway::fuzz
