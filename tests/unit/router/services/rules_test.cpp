#include "router/services/rules.h"

#include <doctest/doctest.h>

#include "envelope/packer.h"
#include "router/services/policy.h"

using namespace jetway;
using services::parse_policy;
using services::parse_rules;
using services::Rule;

namespace {

base::Bytes header(std::string_view name, std::string_view value) {
    base::Bytes headers;
    envelope::Packer(headers).map(1).text(name).text(value);
    return headers;
}

}  // namespace

TEST_SUITE("services.rules") {
    TEST_CASE("the first rule whose header has the value counts") {
        const auto rules = parse_rules(
            "x-beta=yes:version=v2,x-size=large:capability=gpu=yes,x-beta=yes:service=other");
        REQUIRE(rules);
        const Rule* rule = rules->find(header("x-beta", "yes"));
        REQUIRE(rule != nullptr);
        CHECK(rule->chooses == Rule::Chooses::version);
        CHECK(rule->what == "v2");
        rule = rules->find(header("x-size", "large"));
        REQUIRE(rule != nullptr);
        CHECK(rule->chooses == Rule::Chooses::capability);
        CHECK(rule->what == "gpu=yes");
        CHECK(rules->find(header("x-beta", "no")) == nullptr);
        CHECK(rules->find({}) == nullptr);
    }

    TEST_CASE("a policy has rules, and its text can be read again") {
        const auto policy = parse_policy("random rules=x-beta=yes:version=v2,x-a=b:service=web-2");
        REQUIRE(policy);
        CHECK(policy->needs_state());
        CHECK(policy->text() == "random rules=x-beta=yes:version=v2,x-a=b:service=web-2");
        CHECK(*parse_policy(policy->text()) == *policy);
        CHECK(parse_policy("rules=", *policy)->rules.empty());
    }

    TEST_CASE("malformed rules are refused") {
        const std::string many = "a=b:version=1,";
        for (const std::string& bad :
             {std::string("x"), std::string("a=b"), std::string("a=b:version"),
              std::string("a=b:other=1"), std::string("=b:version=1"), std::string("a:version=1"),
              std::string("a=b:service=router"), std::string("a=b:service=a/b"),
              many + many + many + many + many + many + many + many + many,
              "a=b:version=" + std::string(1'000, 'x')}) {
            CAPTURE(bad);
            CHECK_FALSE(parse_rules(bad));
        }
    }
}
