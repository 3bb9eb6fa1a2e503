// The routing file gives either problems or consistent rules. Its strings reach HAProxy's files
// unchanged, each as one word.
#include <algorithm>

#include "ingress/changes.h"
#include "ingress/haproxy.h"
#include "ingress/routing.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

using ingress::Placement;
using ingress::Routing;

void check_word(const std::string& word, const std::string& haproxy_cfg) {
    ensure(std::all_of(word.begin(), word.end(), [](char c) { return c > ' ' && c <= '~'; }) &&
               word.find_first_of("\"'\\#{}$") == std::string::npos,
           "a string has nothing that HAProxy would interpret");
    ensure(haproxy_cfg.find(word) != std::string::npos, "a string reaches HAProxy unchanged");
}

void check_placement(const Placement& placement, const Routing& routing,
                     const std::string& haproxy_cfg) {
    ensure(!placement.endpoints.empty() || !placement.services.empty(),
           "a placement has an endpoint");
    check_word(placement.check, haproxy_cfg);
    for (const envelope::InstanceAddress& endpoint : placement.endpoints) {
        check_word(endpoint.host, haproxy_cfg);
    }
    for (const ingress::Rule& rule : placement.rules) {
        ensure(routing.placements.contains(rule.to), "a rule leads to a placement");
        for (const std::string& word : {rule.host, rule.path, rule.header, rule.value}) {
            check_word(word, haproxy_cfg);
        }
    }
    if (placement.canary) {
        ensure(routing.placements.contains(placement.canary->to), "a canary leads to a placement");
        ensure(placement.canary->share <= 10'000, "a share is at most 100%");
    }
}

void check_keys(const Routing& routing) {
    ensure(routing.placements.contains(routing.otherwise), "the default is a placement");
    for (const auto& [key, placement] : routing.keys) {
        ensure(routing.placements.contains(placement), "a key leads to a placement");
    }
    std::set<std::string> keys;
    for (const std::string& line : ingress::haproxy_map(routing, "now")) {
        ensure(line.find('\n') == line.size() - 1, "an entry of the map is one line");
        keys.insert(line.substr(0, line.find(' ')));
    }
    ensure(keys.size() == routing.keys.size() + 2, "the map has each key, the default and a state");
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
        check_word(ingress::backend_of(name), haproxy_cfg);
        check_placement(placement, *routing, haproxy_cfg);
    }
    ensure(ingress::changes(*routing, *routing).empty(), "equal rules have no changes");
    ensure(ingress::changes({}, *routing).size() > routing->placements.size(),
           "the default and each new placement are changes");
}

}  // namespace jetway::fuzz
