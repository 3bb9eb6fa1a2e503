#include "faces/ingress/routing.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "faces/ingress/changes.h"
#include "faces/ingress/haproxy.h"

using namespace jetway;
using ingress::parse_routing;
using ingress::Placement;

namespace {

constexpr std::string_view example = R"({"version": "7",
 "keys": {"visa": "visa", "acme": "tier1"},
 "default": "tier3",
 "placements": {
   "visa":  {"kind": "dedicated", "endpoints": ["http://cell-visa:9001"]},
   "tier1": {"endpoints": ["http://cell-tier1:9001"], "limit": {"rate": 100, "burst": 20},
             "rules": [{"path": "/api", "header": "X-Beta=yes", "to": "visa"}],
             "canary": {"to": "tier3", "share": "0.5%"}},
   "tier3": {"endpoints": ["http://cell-tier3:9001"]}}})";

// The problems, each with its line.
std::string problems_of(std::string_view text) {
    config::Problems problems;
    const auto routing = parse_routing(text, problems);
    std::string found;
    for (const config::Problem& problem : problems.take()) {
        found += std::to_string(problem.line) + ": " + problem.text + "\n";
    }
    CHECK(routing.has_value() == found.empty());
    return found;
}

ingress::Routing routing_of(std::string_view text) {
    config::Problems problems;
    auto routing = parse_routing(text, problems);
    REQUIRE(routing);
    return *routing;
}

const ingress::Site site{.folder = "/run/x",
                         .listen = {*envelope::parse_instance_address("http://0.0.0.0:8080")}};

}  // namespace

TEST_SUITE("ingress.routing") {
    TEST_CASE("a routing file takes the spellings of deployment.yml") {
        const auto routing = routing_of(
            "x-usual: &usual {kind: Dedicated, timeout: 1m30s}\rdefault: p\r"
            "placements: {p: {<<: *usual, endpoints: ['HTTP://h']}}\r");
        CHECK(routing.placements.at("p").kind == Placement::Kind::dedicated);
        CHECK(routing.placements.at("p").timeout == std::chrono::seconds(90));
    }

    TEST_CASE("keys in a wrong shape are refused, and not left out") {
        const std::string start = "default: p\nplacements: {p: {endpoints: ['http://h']}}\nkeys: ";
        CHECK(problems_of(start + "[shop: p]") ==
              "3: keys: expected a map such as `{acme: tier1}`, not a list\n");
        CHECK(problems_of(start + "shop:p").ends_with("not `shop:p`\n"));
        CHECK(problems_of(start + "{shop: [p]}") ==
              "3: expected the name of a placement, not a list\n");
        CHECK(problems_of(start + "{shop:\u00A0p}").find("no-break space") != std::string::npos);
        CHECK(problems_of(start + "[]").empty());
    }

    TEST_CASE("a routing file says where each key leads") {
        const ingress::Routing routing = routing_of(example);
        CHECK(routing.version == "7");
        CHECK(routing.keys.at("acme") == "tier1");
        CHECK(routing.otherwise == "tier3");
        CHECK(routing.placements.at("visa").kind == Placement::Kind::dedicated);
        const Placement& tier = routing.placements.at("tier1");
        CHECK(tier.endpoints[0].text() == "http://cell-tier1:9001");
        CHECK(tier.limit.rate == 100);
        CHECK(tier.rules[0].header == "x-beta");
        CHECK(tier.rules[0].value == "yes");
        CHECK(tier.canary->share == 50);
    }

    TEST_CASE("YAML with the same keys means the same") {
        const ingress::Routing routing = routing_of(
            "default: a\nkeys: {x: a}\nplacements:\n  a: {endpoints: [\"http://h:1\"], timeout: "
            "5s}\n");
        CHECK(routing.keys.at("x") == "a");
        CHECK(routing.placements.at("a").timeout == std::chrono::seconds(5));
    }

    TEST_CASE("every problem is told with its line") {
        struct Case {
            const char* text;
            const char* problem;
        };
        const Case cases[] = {
            {"{}", "1: expected `placements`"},
            {"default: a\nplacements: {b: {endpoints: [\"http://h:1\"]}}",
             "1: no placement is named `a`"},
            {"default: a\nplacements: {a: {endpoints: []}}", "2: endpoints: expected a list"},
            {"default: a\nplacements: {a: {endpoints: [\"tcp://h:1\"]}}",
             "2: expected an endpoint such as"},
            {"default: a\nkeys: {x: b}\nplacements: {a: {endpoints: [\"http://h:1\"]}}",
             "2: no placement is named `b`"},
            {"default: a\nkeys: {\"x y\": a}\nplacements: {a: {endpoints: [\"http://h:1\"]}}",
             "2: `x y`: a routing key has"},
            {"default: a\nplacements:\n  a:\n    endpoints: [\"http://h:1\"]\n    rules: [{to: a}]",
             "5: a rule needs `host`, `path`"},
            {"default: a\nplacements:\n  a:\n    endpoints: [\"http://h:1\"]\n    rules: [{path: "
             "\"/a b\", to: a}]",
             "5: path: expected printable characters"},
            {"default: a\nplacements:\n  a:\n    endpoints: [\"http://h:1\"]\n    canary: {to: a, "
             "share: 10}",
             "5: share: expected a share"},
            {"default: a\nplacements:\n  a:\n    endpoints: [\"http://h:1\"]\n    limits: {}",
             "5: unknown key `limits`"},
            {"{", "1: "},
        };
        for (const Case& one : cases) {
            CAPTURE(one.text);
            const std::string found = problems_of(one.text);
            CAPTURE(found);
            CHECK(found.find(one.problem) != std::string::npos);
        }
    }
}

TEST_SUITE("ingress.changes") {
    TEST_CASE("a first route ends the status 400") {
        CHECK(ingress::changes(routing_of("default: p\nplacements: {p: {endpoints: ['mesh:a']}}"),
                               routing_of("default: p\nplacements: {p: {endpoints: "
                                          "['mesh:a']}}\nroutes: [{host: a, to: p}]")) ==
              std::vector<std::string>{"new route: host a, to p",
                                       "requests without a route and a key get p"});
    }

    TEST_CASE("each change is one line, however many keys it has") {
        const ingress::Routing before = routing_of(example);
        ingress::Routing after = before;
        CHECK(ingress::changes(before, after).empty());
        after.keys["acme"] = "visa";
        for (int i = 0; i < 10; ++i) {
            after.keys["new-" + std::to_string(i)] = "tier1";
        }
        after.placements["visa"].endpoints = before.placements.at("tier1").endpoints;
        CHECK(ingress::changes(before, after) ==
              std::vector<std::string>{
                  "acme moves from tier1 to visa",
                  "new-0, new-1, new-2 and 7 more move from tier3 to tier1",
                  "placement visa: http://cell-tier1:9001 instead of http://cell-visa:9001"});
    }
}

TEST_SUITE("ingress.haproxy") {
    TEST_CASE("new keys change the map alone, everything else the configuration") {
        ingress::Routing routing = routing_of(example);
        const std::string name = haproxy_config(routing, site).name;
        routing.keys["new"] = "visa";
        routing.version = "8";
        CHECK(haproxy_config(routing, site).name == name);
        const std::vector<std::string> map = haproxy_map(routing, "now");
        CHECK(std::find(map.begin(), map.end(), "new visa|dedicated|8\n") != map.end());
        CHECK(map.back() == "* tier3|default|8\n");
        routing.placements.at("visa").retries = 0;
        CHECK(haproxy_config(routing, site).name != name);
    }

    TEST_CASE("a string of the routing file is neither a placeholder nor a flag") {
        const ingress::Routing routing = routing_of(R"({default: "-i", placements: {"-i":
            {endpoints: ["http://a"], rules: [{path: "/@MAP@", header: "x=@NAME@", to: "-i"}]}}})");
        const std::string text = haproxy_config(routing, site).text;
        CHECK(text.find("{ var(txn.to) -m str -- -i }") != std::string::npos);
        CHECK(text.find("-m beg -- /@MAP@/\n") != std::string::npos);
        CHECK(text.find("req.fhdr(x) -m str -- @NAME@\n") != std::string::npos);
    }

    TEST_CASE("a rule that can never match is refused, but a file in use may keep it") {
        for (const char* rule :
             {"host: 'http://a'", "host: a/b", "host: 'a.*'", "host: 'a:0'", "host: bücher.example",
              "path: /a//b", "path: /a/../b", "path: '/a?b'", "path: /a/*", "path: /%7E",
              "path: /é", "header: x-real-ip=1", "path: /api/v2",
              "host: a.blog.example, path: /x"}) {
            CAPTURE(rule);
            const std::string text =
                "default: p\nplacements: {p: {endpoints: ['http://h'], rules: [{path: /api/, to: "
                "p}, "
                "{host: '*.blog.example', to: p},\n{to: p, " +
                std::string(rule) + "}]}}";
            CHECK(problems_of(text).starts_with("3: this rule can never match: "));
            config::Problems problems;
            CHECK(parse_routing(text, problems, ingress::DeadRules::warn));
            CHECK(problems.take_warnings().size() == 1);
        }
        CHECK(problems_of("routes: [{path: /a/b, to: 'mesh:a'}, {path: /a, to: 'mesh:a'}, {path: "
                          "/ab, to: 'mesh:a'}, "
                          "{host: '[::1]:81', path: /caf%C3%A9, to: 'mesh:a'}, {to: 'mesh:a'}]")
                  .empty());
    }

    TEST_CASE("a setting without an effect gets a warning") {
        const auto warnings_of = [](const std::string& placement, const std::string& more) {
            config::Problems problems;
            CHECK(parse_routing(
                "placements:\n  a: {endpoints: ['mesh:a'], canary: {to: b, share: 1%}}\n"
                "  b: {endpoints: ['mesh:b']" +
                    placement + "}\ndefault: a\n" + more,
                problems));
            std::string keys;
            for (const config::Problem& warning : problems.take_warnings()) {
                keys += warning.text.substr(0, warning.text.find(" it has no effect"));
            }
            return keys;
        };
        const std::string rules = ", rules: [{path: /x, to: a}]";
        CHECK(warnings_of(rules, "keys: {k: b}").empty());
        CHECK(warnings_of(rules, "") == "rules:");
        CHECK(warnings_of(", canary: {to: a, share: 1%}", "") == "canary:");
        CHECK(warnings_of(", check: /up", "") == "check:");
        CHECK(warnings_of(", retries: 0, retry_on: [5xx]", "") == "retry_on:");
        CHECK(warnings_of("", "keys: {k: b}\nroutes: [{to: a}]") == "default:keys:");
    }

    TEST_CASE("the zone of an IPv6 endpoint can't carry HAProxy's syntax") {
        const std::string start = "{default: a, placements: {a: {endpoints: ['http://[fe80::1%";
        CHECK(problems_of(start + "eth0]']}}}").empty());
        CHECK(problems_of(start + "a#]']}}}").starts_with("1: expected an endpoint"));
    }

    TEST_CASE("TLS gets the name of an endpoint without its final dot") {
        const std::string text =
            haproxy_config(routing_of("routes: [{to: 'https://app.example.'}]"),
                           {.folder = "/run/x", .listen = {}})
                .text;
        CHECK(text.find("iif(app.example,app.example) ssl") != std::string::npos);
        CHECK(text.find("verifyhost app.example check-sni app.example ") != std::string::npos);
    }

    TEST_CASE("the answer of /debug/config stays short, however many keys there are") {
        ingress::Routing routing = routing_of(example);
        CHECK(haproxy_map(routing, "now").front().find("\"keys\":{\"acme\"") != std::string::npos);
        for (int i = 0; i < 100'000; ++i) {
            routing.keys["key-" + std::to_string(i)] = "visa";
        }
        const std::vector<std::string> map = haproxy_map(routing, "now");
        CHECK(map.size() == 100'005);
        CHECK(map.front().size() < 10'000);
        CHECK(map.front().find("\"keyCount\":100002") != std::string::npos);
    }
}
