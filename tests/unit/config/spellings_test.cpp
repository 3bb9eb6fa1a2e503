// Files as people write them: each spelling gives the value of the plain one, or a message that
// names the cause.
#include <doctest/doctest.h>

#include "config/reload.h"
#include "tests/unit/config/valid.h"

namespace jetway::config {
namespace {

std::string machine_with(const std::string& keys) {
    return "machines:\n  a: {" + keys + "}\n";
}

std::string service_with(const std::string& keys) {
    return machine_with("services: [{name: web, " + keys + "}]");
}

void check_same_machine(const std::string& written, const std::string& plain) {
    CAPTURE(written);
    CHECK(compare(testing::valid(written).machines.at(0), testing::valid(plain).machines.at(0))
              .nothing());
}

void check_mentions(const std::vector<Problem>& problems, const std::string& part) {
    std::string all;
    for (const Problem& problem : problems) {
        all += format(problem, "f") + "\n";
    }
    CAPTURE(part);
    CHECK_MESSAGE(all.find(part) != std::string::npos, all);
}

void check_refused(const std::string& text, const std::string& part) {
    check_mentions(parse_deployment(text).problems, part);
}

void check_warned(const std::string& text, const std::string& part) {
    check_mentions(testing::valid(text).warnings, part);
}

}  // namespace

TEST_SUITE("config.spellings") {
    TEST_CASE("other spellings give the same machine") {
        const std::pair<const char*, const char*> cases[] = {
            {"insecure: True, strict_services: yes", "insecure: true, strict_services: true"},
            {"insecure: OFF, strict_services: No", ""},
            {"unknown_neighbours: Refuse", "unknown_neighbours: refuse"},
            {"terminals: [{name: l, type: Loopback}]", "terminals: [{name: l, type: loopback}]"},
            {"shutdown_grace: 1m30s", "shutdown_grace: 90s"},
            {"limits: {queue: 16MB}", "limits: {queue: 16000000B}"},
            {"check: {tcp: true, interval: 1.5s}", "check: {interval: 1500ms}"},
            {"listen: ':9001'", "listen: '0.0.0.0:9001'"},
            {"listen: ['WS://:9001/x']", "listen: 'ws://0.0.0.0:9001/x'"},
            {"admin: {listen: ':80'}", "admin: {listen: ['0.0.0.0:80']}"},
            {"names: {listen: ':53'}", "names: {listen: ['0.0.0.0:53']}"},
            {"ingress: {routes: r, listen: 'http://:80'}",
             "ingress: {routes: r, listen: ['http://0.0.0.0:80']}"},
            {"terminals: [{name: l, type: local, address: ':1'}]",
             "terminals: [{name: l, type: local, address: '0.0.0.0:1'}]"},
            {"forwards: [{listen: 5432, to: db}]",
             "forwards: [{listen: '127.0.0.1:5432', to: db}]"},
            {"seeds: 'h:1'", "seeds: ['h:1']"},
            {"hop_limit: !!int 3, state: !!str 7, limits: !!null ''", "hop_limit: 3, state: '7'"},
        };
        for (const auto& [written, plain] : cases) {
            check_same_machine(machine_with(written), machine_with(plain));
        }
        check_same_machine(service_with("policy: Sticky Source, breaker: {eject: 1m 30s}"),
                           service_with("policy: sticky source, breaker: {eject: 90s}"));
    }

    TEST_CASE("a question mark between braces is part of its text") {
        CHECK(testing::valid(machine_with("check: {http: /up?full=1}"))
                  .machines.at(0)
                  .router.check.what == "/up?full=1");
    }

    TEST_CASE("only an address to listen at may leave out its host") {
        check_refused(machine_with("seeds: [':9001']"), "has no host");
        check_refused(machine_with("names: {upstream: [':53']}"), "has no host");
        check_refused(machine_with("listen: 9001"), "or `:9001` for every interface");
        CHECK(insecure_problem(
            testing::valid(machine_with("admin: {listen: ':9001'}")).machines.at(0)));
    }

    TEST_CASE("a seed without a scheme has that of security.network") {
        const std::string tls = machine_with("security: {certificates: c, network: tls}");
        const auto seeds =
            testing::valid("seeds: ['h:1', 'tcp://h:2']\n" + tls).machines.at(0).seeds;
        CHECK(seeds.at(0).text() == "tls://h:1");
        CHECK(seeds.at(1).text() == "h:2");
    }

    TEST_CASE("in a merge the map's own keys win, and then the earlier map") {
        check_same_machine(
            "x-1: &one {hop_limit: 1, state: one}\n"
            "x-2: &two {<<: {neighbours: 2}, state: two}\n" +
                machine_with("<<: [*one, *two], hop_limit: 3"),
            machine_with("hop_limit: 3, state: one, neighbours: 2"));
        check_refused(machine_with("<<: usual"), "`<<` merges maps");
        check_refused(machine_with("x-note: 1"), "unknown key `x-note`");
    }

    TEST_CASE("CR and CR LF end a line") {
        check_same_machine("\uFEFF# c\rmachines:\r  a:\r\n    hop_limit: 3\r",
                           machine_with("hop_limit: 3"));
        check_refused("machines:\r  a:\r\n    hop_limit: x\r", "f:3:16: hop_limit");
    }

    TEST_CASE("a tab or a no-break space is named, with its place") {
        check_refused("machines:\n\ta:\n", "f:2:1: not valid YAML: a tab");
        check_refused("machines:\n  a:\n  \tservices: [x]\n", "f:3:3: not valid YAML: a tab");
        check_refused("machines:\n\u00A0 a:\n", "f:2:1: a no-break space");
        check_refused("hop_limit:\u00A03\nmachines:\n  a:\n", "f:1:11: a no-break space");
        check_warned(machine_with("state: /var\u00A0"), "a no-break space");
        CHECK(testing::valid("# \u00A0\nmachines:\t{a: {}} # \u00A0\n").warnings.empty());
    }

    TEST_CASE("a comment with slashes and a Markdown fence are named") {
        check_refused("// mesh\nmachines:\n  a: {}\n",
                      "f:1:1: not valid YAML: a comment starts with `#`");
        CHECK(testing::valid("// mesh\n{\"machines\": {\"a\": {}}}").machines.size() == 1);
        check_refused("```yaml\nmachines:\n```\n", "Markdown");
    }

    TEST_CASE("a value that needs quotes gets that hint") {
        check_refused("machines:\n  *:\n", "in quotes");
        check_refused("machines:\n  a:\n    listen: [::1]:9001\n", "in quotes");
    }

    TEST_CASE("an unknown tag is refused on every kind of value") {
        for (const char* keys : {"state: !env X", "state: !!binary eA==", "services: !reset [x]",
                                 "limits: !x {}", "!x state: a", "services: !!map [x]"}) {
            check_refused(machine_with(keys), "the tag `!");
        }
    }

    TEST_CASE("a wrong shape is refused if a value would be lost, and else gets a warning") {
        check_refused(service_with("rules: [{a: b}, 'a=b:version=v']"), "rules: expected a list");
        check_refused(service_with("split: ['v1:1', {v2: 1}]"), "split: expected a map");
        check_warned(service_with("timeout: [5s]"), "not a list; it is read as `5s`");
        check_warned(machine_with("") + "expect: [~]", "checks nothing");
    }

    TEST_CASE("deprecated keys set their replacements, with a warning") {
        const std::string balance =
            "balance: {probe_interval: 7s, probe_timeout: 1s, healthy_after: 4, unhealthy_after: "
            "5}\n";
        check_same_machine(
            balance + "check: {healthy: 9}\n" + machine_with("balance: {probe_timeout: 2s}"),
            machine_with("check: {interval: 7s, timeout: 2s, healthy: 9, unhealthy: 5}"));
        check_warned(balance + machine_with(""),
                     "f:1:11: `balance.probe_interval` is deprecated: write `check.interval`");
        check_warned(machine_with("balance: {probe_backoff: 1s}"), "has no effect");
        check_refused(machine_with("balance: {healthy_after: 0}"), "from 1 to 1000");
        check_same_machine(service_with("9p: ['h:1/srv', 'tcp://h:2', 'unix:///s']"),
                           service_with("address: ['9p://h:1/srv', '9p://h:2', '9p+unix:///s']"));
    }
}

}  // namespace jetway::config
