#include "router/services/policy_settings.h"

#include <doctest/doctest.h>

namespace jetway::services::testing {

namespace {

services::ConfiguredService web(const std::string& policy) {
    services::ConfiguredService service{.name = "web", .capabilities = {}, .version = {}};
    service.policy = *services::parse_policy(policy);
    return service;
}

}  // namespace

TEST_SUITE("services.policy_settings") {
    TEST_CASE("of a policy in the deployment and one set by request, the newer is announced") {
        PolicySettings settings;
        CHECK(settings.find("web") == nullptr);
        settings.deploy({web("random")}, [](std::string_view) { return 3U; });
        REQUIRE(settings.find("web") != nullptr);
        CHECK(settings.find("web")->revision == 4);
        settings.command("web", "weighted", 4);
        CHECK(settings.find("web")->policy.text() == "weighted");
        settings.deploy({web("random")}, [](std::string_view) { return 5U; });  // unchanged
        CHECK(settings.find("web")->policy.text() == "weighted");
        settings.deploy({web("nearest")}, [](std::string_view) { return 5U; });
        CHECK(settings.find("web")->policy.text() == "nearest");
        CHECK(settings.find("web")->revision == 6);
        settings.deploy({}, [](std::string_view) { return 6U; });
        CHECK(settings.find("web") == nullptr);
    }
}

}  // namespace jetway::services::testing
