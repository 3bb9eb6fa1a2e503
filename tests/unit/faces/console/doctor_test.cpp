// The findings of `doctor`.
#include "faces/console/doctor.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

namespace jetway::console {

namespace {

using envelope::Json;
using Severity = Finding::Severity;

RouterAnswers chart(const std::string& machine) {
    return {.machine = machine,
            .reachable = true,
            .status = {{"listening", {{{"for", "neighbours"}, {"at", "10.0.0.2:9001"}}}}},
            .neighbours = {},
            .services = {},
            .terminals = {},
            .refusals = {},
            .events = {}};
}

Json down(const std::string& peer, const std::string& code, const std::string& address) {
    return {
        {"neighbours",
         {{{"machineId", peer},
           {"state", "down"},
           {"address", address},
           {"failure", {{"code", code}, {"why", "said why"}, {"times", 3U}, {"ageMs", 10U}}}}}}};
}

// The only finding. It must contain these parts.
Finding only(const std::vector<RouterAnswers>& routers) {
    const std::vector<Finding> findings = examine(routers);
    REQUIRE(findings.size() == 1);
    return findings[0];
}

bool says(const Finding& finding, const std::string& part) {
    return finding.what.find(part) != std::string::npos;
}

}  // namespace

TEST_SUITE("console.doctor") {
    TEST_CASE("a healthy mesh has no findings, and neither have routers with wrong answers") {
        CHECK(examine({chart("a"), chart("b")}).empty());
        RouterAnswers odd = chart("a");
        odd.status = odd.neighbours = odd.services = odd.terminals = odd.refusals = odd.events =
            Json::array({1, "x", nullptr});
        CHECK(examine({odd}).empty());
        CHECK(findings_text({}, 2, false) == "nothing is wrong, 2 machines asked\n");
    }

    TEST_CASE("a link that the kernel slows down gets a note with the sysctl") {
        RouterAnswers router = chart("a");
        router.neighbours = {{"needBbr", Json::array({"b"})}};
        CHECK(says(only({router}), "tcp_allowed_congestion_control"));
        CHECK(only({router}).severity == Severity::note);
        router.neighbours = {{"needSendBuffer", Json::array({"b"})}};
        CHECK(says(only({router}), "tcp_wmem"));
    }

    TEST_CASE("the same warning of many machines is one sentence, and other warnings stay apart") {
        std::vector<RouterAnswers> routers;
        for (unsigned i = 0; i < 11; ++i) {
            const Json fields = {{"for", "HTTP"},
                                 {"code", "EADDRINUSE"},
                                 {"why", i < 10 ? "the port is taken" : "the address is missing"},
                                 {"do", "choose another"}};
            routers.push_back(chart("m" + std::to_string(i)));
            routers.back().events = {{"events",
                                      {{{"event", "not listening yet"},
                                        {"level", "warning"},
                                        {"ageMs", 1000 * i},
                                        {"fields", fields}}}}};
        }
        const std::vector<Finding> findings = examine(routers);
        CHECK(findings_json(findings, routers)["findings"].size() == 11);
        const std::string text = findings_text(findings, routers.size(), false);
        CHECK(text.starts_with(
            "warning  m0, m1, m2, m3, m4, m5, m6, m7 and 2 more: it isn't listening yet for HTTP "
            "(code EADDRINUSE): the port is taken; to mend it, choose another (once"));
        CHECK(text.find("; the details are those of m0\n") != std::string::npos);
        CHECK(text.find("warning  m10: it isn't listening") != std::string::npos);
        CHECK(text.ends_with("2 findings, 11 machines asked\n"));
    }

    TEST_CASE("a revoked machine is a note where it is refused, and one error at itself") {
        const auto event = [](const std::string& name) {
            return Json{{"event", name},
                        {"level", "warning"},
                        {"fields",
                         {{"peer", "lost"},
                          {"causeCode", base::cause::revoked},
                          {"causeMachine", "lost"}}}};
        };
        RouterAnswers hub = chart("hub");
        hub.events = {{"events", Json::array({event("neighbour refused")})}};
        CHECK(only({hub}).severity == Finding::Severity::note);
        RouterAnswers lost = chart("lost");
        lost.events = {{"events", Json::array({event("seed doesn't answer"),
                                               event("machine doesn't answer")})}};
        CHECK(only({lost}).severity == Finding::Severity::error);
        CHECK(says(only({lost}), "it is revoked"));
    }

    TEST_CASE("a link that is down is one finding, with the reason that either end knows") {
        RouterAnswers a = chart("a");
        RouterAnswers b = chart("b");
        a.neighbours = {
            {"neighbours", {{{"machineId", "b"}, {"state", "down"}, {"failure", nullptr}}}}};
        b.neighbours = down("a", "ETIMEDOUT", "10.0.0.1:9001");
        const Finding finding = only({a, b});
        CHECK(finding.machine == "b");
        CHECK(says(finding, "dialled at 10.0.0.1:9001, said why (3 times"));
    }

    TEST_CASE(
        "a discovered machine that can't be dialled is no finding, but its bad certificate is") {
        RouterAnswers a = chart("a");
        for (const std::string code : {"ETIMEDOUT", "certificate"}) {
            a.neighbours = down("b", code, "10.0.0.2:9001");
            a.neighbours["neighbours"][0]["discovered"] = true;
            CHECK(examine({a, chart("b")}).empty() == (code == "ETIMEDOUT"));
        }
    }

    TEST_CASE("a wrong port and a missing router are different findings") {
        RouterAnswers a = chart("a");
        a.neighbours = down("b", "ECONNREFUSED", "tcp://10.0.0.2:9009");
        CHECK(says(only({a, chart("b")}),
                   "listens for neighbours at 10.0.0.2:9001, not at port 9009"));
        a.neighbours = down("b", "ECONNREFUSED", "10.0.0.2:9001");
        CHECK(says(only({a, chart("b")}), "is something between the two machines?"));
        CHECK(says(only({a}), "is its router running"));
    }

    TEST_CASE("two services that answer each other's answers are one finding") {
        const auto event = [](const char* one, const char* other, unsigned age) -> Json {
            return {{"event", "answers without end"},
                    {"level", "warning"},
                    {"ageMs", age},
                    {"fields", {{"between", one}, {"and", other}, {"perSecond", "65000"}}}};
        };
        RouterAnswers a = chart("a");
        a.events = {{"events", {event("x@a", "y@b", 9'000U), event("y@b", "x@a", 1'000U)}}};
        const Finding finding = only({a});
        CHECK(says(finding, "x@a and y@b answer each other's answers, 65000 times a second"));
        a.events = {{"events", {event("x@a", "x@a", 1'000U)}}};
        CHECK(says(only({a}), "x@a answers its own answers"));
    }

    TEST_CASE("a different version of the protocol is named as the reason") {
        RouterAnswers a = chart("a");
        a.neighbours = down("b", "version", "10.0.0.2:9001");
        CHECK(says(only({a}), "the routers can't work together: said why"));
        RouterAnswers b = chart("b");
        b.events = {{"events",
                     {{{"number", 1},
                       {"level", "info"},
                       {"event", "connection refused"},
                       {"fields", {{"peer", "10.0.0.9:1"}, {"code", "version"}, {"why", "w"}}},
                       {"ageMs", 5U}}}}};
        CHECK(says(only({b}), "code version"));
    }

    TEST_CASE("a limit that somebody reached is one finding, with the sentence of its last event") {
        RouterAnswers a = chart("a");
        const auto reached = [](std::uint64_t number, const std::string& who,
                                const std::string& why) {
            return Json{{"number", number},
                        {"level", "warning"},
                        {"event", "limit reached"},
                        {"fields", {{"limit", "terminals"}, {"who", who}, {"why", why}}},
                        {"ageMs", 5U}};
        };
        a.events = {{"events",
                     {reached(1, "user 7", "user 7 has 8 connections"),
                      reached(2, "user 7", "user 7 has 9 connections")}}};
        CHECK(says(only({a}), "user 7 has 9 connections (2 times"));
        a.events["events"].push_back(reached(3, "user 8", "user 8 has 9 connections"));
        CHECK(examine({a}).size() == 2);
    }

    TEST_CASE(
        "a service that is not attached is an error if there is no other instance, else a "
        "warning") {
        RouterAnswers a = chart("a");
        const auto row = [](const std::string& machine, const std::string& health) {
            return Json{
                {"name", "web"}, {"machineId", machine}, {"health", health}, {"reachable", true}};
        };
        a.services = {{"services", {row("a", "detached")}}};
        CHECK(only({a}).severity == Severity::error);
        a.services = {{"services", {row("a", "unhealthy"), row("b", "up")}}};
        CHECK(only({a}).severity == Severity::warning);
        CHECK(says(only({a}), "another instance is up"));
    }

    TEST_CASE("only a long hold means that a service is slow") {
        RouterAnswers a = chart("a");
        const auto held = [&a](std::uint64_t ms) {
            a.terminals = {{"terminals",
                            {{{"name", "client-1"},
                              {"services", {"web"}},
                              {"queuedBytes", 2048U},
                              {"heldMs", ms}}}}};
            return examine({a}).size();
        };
        CHECK(held(900) == 0);
        CHECK(held(1'500) == 1);
        CHECK(says(only({a}), "service web is slow"));
    }

    TEST_CASE("a call that came in the router's first seconds, before its service, is a note") {
        RouterAnswers a = chart("a");
        a.refusals = {
            {"refusals", {{{"code", "no-route"}, {"destination", "web"}, {"lastMs", 3'000U}}}}};
        a.status["uptimeMs"] = 4'000U;
        CHECK(only({a}).severity == Severity::warning);
        a.versions_up["web"].insert("");
        CHECK(only({a}).severity == Severity::note);
        a.status["uptimeMs"] = 60'000U;
        CHECK(only({a}).severity == Severity::warning);
    }

    TEST_CASE("old refusals are ignored, and a rule is worse than a missing route") {
        RouterAnswers a = chart("a");
        const auto refused = [](const std::string& code, std::uint64_t last) {
            return Json{{"code", code}, {"destination", "web"}, {"terminal", "apps"},
                        {"count", 2U},  {"why", "w"},           {"lastMs", last}};
        };
        a.refusals = {{"refusals", {refused("no-route", recent_ms + 1)}}};
        CHECK(examine({a}).empty());
        a.refusals = {{"refusals", {refused("no-route", 5), refused("forbidden", 5)}}};
        const std::vector<Finding> findings = examine({a});
        REQUIRE(findings.size() == 2);
        CHECK(findings[0].severity == Severity::error);
        CHECK(says(findings[0], "2 envelopes for web from terminal apps refused with `forbidden`"));
        CHECK(findings[0].look == "jetway terminals --at a");
        CHECK(findings[1].severity == Severity::warning);
    }

    TEST_CASE("a user whose services need too much of the catalog is named") {
        RouterAnswers a = chart("a");
        const auto refused = [&a](std::uint64_t count, std::uint64_t last) {
            a.status["catalog"] = {
                {"refused", count}, {"lastRefused", "user 1000"}, {"lastRefusedMs", last}};
            return examine({a}).size();
        };
        CHECK(refused(0, 0) == 0);
        CHECK(refused(3, recent_ms + 1) == 0);
        CHECK(refused(3, 5) == 1);
        CHECK(says(only({a}), "services of user 1000 were refused"));
    }

    TEST_CASE("a neighbour that announces something false is named, with what to do") {
        RouterAnswers a = chart("a");
        a.events = {{"events",
                     {{{"event", "announce-refused"},
                       {"level", "warning"},
                       {"ageMs", 5U},
                       {"fields", {{"neighbour", "x"}, {"machine", "m"}, {"reason", "why"}}}}}}};
        CHECK(
            says(only({a}), "neighbour x announced something false or forbidden about machine m"));
        CHECK(says(only({a}), "announce.machines"));
    }

    TEST_CASE("a machine that can't be reached is a finding") {
        RouterAnswers gone = chart("c");
        gone.reachable = false;
        gone.status = {};
        CHECK(says(only({gone}), "can't be reached"));
        CHECK(findings_json(examine({gone}), {gone})["findings"][0]["severity"] == "error");
    }

    TEST_CASE("a machine that another one cuts off is a finding, with the one that is missing") {
        RouterAnswers a = chart("a");
        a.neighbours = down("hall", "ECONNREFUSED", "10.0.0.2:9001");
        const RouterAnswers hall{.machine = "hall",
                                 .reachable = false,
                                 .cut_off = {{"machines", {"hall"}}, {"behind", Json::array()}}};
        const RouterAnswers barn{.machine = "barn",
                                 .reachable = false,
                                 .cut_off = {{"machines", {"barn"}}, {"behind", {"hall"}}}};
        const std::vector<Finding> findings = examine({a, hall, barn});
        REQUIRE(findings.size() == 2);
        CHECK(says(findings[0], "the link to hall is down"));
        CHECK(findings[1].machine == "barn");
        CHECK(findings[1].what ==
              "can't be reached: the only way there leads through hall, which can't be reached "
              "either");
    }

    TEST_CASE("a machine whose links no router dials is a finding") {
        const RouterAnswers barn{.machine = "barn",
                                 .reachable = false,
                                 .cut_off = {{"machines", {"barn"}}, {"behind", Json::array()}}};
        CHECK(says(only({chart("a"), barn}), "no router runs there, or all links to it are down"));
    }
}

}  // namespace jetway::console
