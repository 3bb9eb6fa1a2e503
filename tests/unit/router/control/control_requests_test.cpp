#include "router/control/control_requests.h"

#include <doctest/doctest.h>

#include <set>

namespace jetway::router {

TEST_SUITE("router.control_requests") {
    TEST_CASE("names are unique, and every row has texts for people") {
        std::set<std::string_view> names;
        for (const RequestKind& kind : request_kinds()) {
            INFO(kind.name);
            CHECK(names.insert(kind.name).second);
            CHECK_FALSE(kind.summary.empty());
            CHECK(find_request(kind.name) == &kind);
            std::set<std::string_view> arguments;
            bool optional = false;
            for (const RequestArgument& argument : kind.arguments) {
                CHECK(arguments.insert(argument.name).second);
                CHECK_FALSE(argument.summary.empty());
                CHECK_FALSE((optional && argument.required));  // required arguments come first
                optional = !argument.required;
            }
        }
        CHECK(find_request("nothing") == nullptr);
    }

    TEST_CASE("arguments are read as the types of the table") {
        ControlRequest request{.name = "drain", .texts = {}, .flags = {}, .numbers = {}};
        CHECK(add_argument(request, "service", "web"));
        CHECK(add_argument(request, "undo", ""));
        CHECK(add_argument(request, "quietMs", "200"));
        CHECK(request.text("service") == "web");
        CHECK(request.flag("undo"));
        CHECK(request.number("quietMs") == 200U);
        CHECK(add_argument(request, "undo", "false"));
        CHECK_FALSE(request.flag("undo"));

        CHECK(add_argument(request, "undo", "maybe").error().detail ==
              "`undo`: expected true or false, not `maybe`");
        CHECK(add_argument(request, "quietMs", "12s").error().detail ==
              "`quietMs`: expected a number, not `12s`");
        CHECK(add_argument(request, "quiteMs", "12").error().detail ==
              "drain has no argument `quiteMs`: did you mean `quietMs`?");
        request.name = "drian";
        CHECK(add_argument(request, "all", "").error().detail ==
              "there is no request `drian`: did you mean `drain`?");
    }

    TEST_CASE("requests that change the router are known by their name or their arguments") {
        const auto changes = [](std::string name, std::string argument, std::string value) {
            ControlRequest request{
                .name = std::move(name), .texts = {}, .flags = {}, .numbers = {}};
            if (!argument.empty()) {
                REQUIRE(add_argument(request, argument, value));
            }
            return request.changes_router();
        };
        CHECK(changes("register", "", ""));
        CHECK(changes("health", "", ""));
        CHECK(changes("drain", "service", "web"));
        CHECK(changes("undrain", "all", "true"));
        CHECK(changes("policy", "policy", "nearest"));
        CHECK_FALSE(changes("policy", "service", "web"));
        CHECK_FALSE(changes("drain", "", ""));
        CHECK_FALSE(changes("drain", "all", "false"));
        CHECK_FALSE(changes("routes", "all", "true"));
        CHECK_FALSE(changes("nothing", "", ""));
    }
}

}  // namespace jetway::router
