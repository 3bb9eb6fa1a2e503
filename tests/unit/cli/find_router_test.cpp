#include "cli/find_router.h"

#include <doctest/doctest.h>

#include "cli/output.h"

namespace jetway::cli {

namespace {

std::string chosen(const std::string& option, const Environment& environment) {
    const auto endpoint = choose_router(option, environment);
    return endpoint ? endpoint->text() : endpoint.error().code;
}

}  // namespace

TEST_SUITE("cli.find_router") {
    TEST_CASE("the option comes before the environment, and that before the directory") {
        Environment here{"tcp://127.0.0.1:9000", "/run/jetway", {"/run/jetway/a.sock"}, "host"};
        CHECK(chosen("/x.sock", here) == "/x.sock");
        CHECK(chosen("", here) == "127.0.0.1:9000");
        here.socket_variable.clear();
        CHECK(chosen("", here) == "/run/jetway/a.sock");
    }

    TEST_CASE("without any socket it chooses the one of the host") {
        CHECK(chosen("", {"", "/run/jetway", {}, "host"}) == "/run/jetway/host.sock");
    }

    TEST_CASE("of several sockets it chooses the host's, or asks the user") {
        Environment here{"", "/run/jetway", {"/run/jetway/a.sock", "/run/jetway/b.sock"}, "b"};
        CHECK(chosen("", here) == "/run/jetway/b.sock");
        here.host = "c";
        CHECK(chosen("", here) == "no-router");
        const auto refused = choose_router("", here);
        REQUIRE_FALSE(refused);
        CHECK(refused.error().detail.find("/run/jetway/a.sock, /run/jetway/b.sock") !=
              std::string::npos);
    }

    TEST_CASE("exit codes of errors") {
        CHECK(exit_code_of("no-route") == 1);
        CHECK(exit_code_of("failed") == 1);
        CHECK(exit_code_of("usage") == 2);
        CHECK(exit_code_of("no-router") == 4);
        CHECK(exit_code_of("closed") == 4);
        CHECK(exit_code_of("timeout") == 5);
        CHECK(exit_code_of("forbidden") == 6);
    }
}

}  // namespace jetway::cli
