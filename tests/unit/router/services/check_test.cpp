#include "router/services/check.h"

#include <doctest/doctest.h>

using namespace jetway;
using namespace std::chrono_literals;
using services::Check;
using services::parse_check;

TEST_SUITE("services.check") {
    TEST_CASE("a text changes what it names, and text() writes it back") {
        const Check http = *parse_check("http interval=2s  unhealthy=1", Check{.timeout = 1s});
        CHECK(http.text() == "http=/health interval=2s timeout=1s healthy=2 unhealthy=1");
        CHECK(*parse_check(http.text(), {}) == http);
        CHECK(*parse_check("", http) == http);
        CHECK(parse_check("tcp", http)->text() ==
              "tcp interval=2s timeout=1s healthy=2 unhealthy=1");
        CHECK(parse_check("https=/up?full=1", http)->what == "/up?full=1");
    }

    TEST_CASE("what is wrong is refused with what was expected") {
        const std::pair<std::string_view, std::string_view> wrong[] = {
            {"http=health", "a path such as"},
            {"tcp=1", "no value"},
            {"interval", "a duration from 10ms"},
            {"interval=2", "a duration from 10ms"},
            {"timeout=2h", "a duration from 10ms"},
            {"healthy=0", "from 1 to 1000"},
            {"host=db", "a check has tcp, http"},
            {"port=80", "`port` needs"},
            {"http port=65536", "a port from"},
            {"standby=503", "with `http`"},
            {"http standby=1", "200 to 599"},
            {"http standby", "an HTTP status"},
            {"postgres=db", "a folder"},
            {"on_demotion=close", "needs `postgres`"},
            {"redis on_demotion=kill", "`keep` or `close`"},
            {"command=true", "can't be set by request"},
        };
        for (const auto& [text, expected] : wrong) {
            const auto& shown = text;  // clang 14 can't capture a structured binding
            INFO(shown);
            const auto check = parse_check(text, {});
            REQUIRE_FALSE(check);
            CHECK(check.error().detail.find(expected) != std::string::npos);
        }
    }

    TEST_CASE("the deployment file can set a command") {
        Check check;
        CHECK(check.set("command", "test -e /run/db.pid"));
        CHECK(check.text().starts_with("command=test -e /run/db.pid interval=30s"));
        CHECK_FALSE(check.set("command", ""));
    }

    TEST_CASE("checks that ask for the role are written as they are read") {
        for (const std::string text :
             {"postgres", "postgres=/run/postgresql", "redis on_demotion=close",
              "http=/primary port=8008 standby=503"}) {
            const Check check = *parse_check(text, {});
            CHECK(check.asks_role());
            CHECK(check.text().starts_with(text + " interval="));
            CHECK(*parse_check("tcp port=none standby=none on_demotion=keep", check) == Check());
        }
    }
}
