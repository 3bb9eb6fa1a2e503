#include "faces/console/topic_views.h"

#include <doctest/doctest.h>

#include "router/control/control_requests.h"
#include "tests/unit/faces/console/desk.h"

namespace jetway::console::topic_views {

namespace {

std::vector<Finding> findings_in(const char* topics) {
    return examine({{.machine = "hub", .topics = envelope::Json::parse(topics)}});
}

}  // namespace

TEST_SUITE("console.topic_views") {
    TEST_CASE("a name without a publisher is called so") {
        CHECK(topics_text(envelope::Json::object(), "tmep", false)
                  .starts_with("nobody publishes `tmep`, and it has no subscribers"));
    }

    TEST_CASE("a client is named once by its program, and escapes stay text") {
        const std::string text = topics_text(envelope::Json::parse(R"({"subscribers": [
            {"name": "client-1", "filter": "a/\u009b2J", "program": "x\u001b[2J", "pid": 77},
            {"name": "client-1", "filter": "b", "hidden": true, "program": "again"}]})"),
                                             "", false);
        CHECK(text.find("x\uFFFD[2J") != std::string::npos);
        CHECK(text.find("a/\uFFFD2J") != std::string::npos);
        CHECK(text.find("b (hidden)") != std::string::npos);
        CHECK(text.find("again") == std::string::npos);
    }

    TEST_CASE("replaced values, old losses and a short problem are no findings") {
        CHECK(findings_in(R"({"totals": {"evicted": 3, "lastEvictionMs": 300001},
            "subscribers": [{"replaced": 900, "lastDropMs": null},
                            {"dropped": 5, "lastDropMs": 300001}],
            "wants": [{"problem": "no-route: gone", "problemMs": 14999},
                      {"problem": "", "problemMs": null}]})")
                  .empty());
    }

    TEST_CASE("doctor names a feed that has just dropped") {
        const auto found = findings_in(R"({"subscribers": [
            {"kind": "feed", "name": "far", "filter": "video", "dropped": 5, "lastDropMs": 0}]})");
        REQUIRE(found.size() == 1);
        CHECK(found[0].what.starts_with("feed to far is too slow for video, and has lost 5 "));
        CHECK(found[0].look == "jetway topics --at hub");
    }

    TEST_CASE("a lasting problem is a finding, and --ignore-denied covers only a refusal") {
        const auto found = findings_in(R"({"wants": [
            {"filter": "a/*", "source": "cam", "problem": "overloaded: full", "problemMs": 15000},
            {"filter": "b", "source": "cam", "problem": "forbidden: no", "problemMs": 15000}]})");
        REQUIRE(found.size() == 2);
        CHECK(found[0].what ==
              "its subscribers have not got a/* from cam for 15 s: overloaded: full");
        CHECK_FALSE(found[0].is_denied_call);
        CHECK(found[1].is_denied_call);
    }

    TEST_CASE("doctor doesn't ask a healthy router for its topics") {
        using envelope::Json;
        CHECK_FALSE(may_have_topic_troubles(Json::parse(R"({"topics": {"replaced": 7}})")));
        CHECK(may_have_topic_troubles(Json::parse(R"({"topics": {"failingWants": 1}})")));
    }
}

}  // namespace jetway::console::topic_views
