#include "faces/ingress/service_rules.h"

#include <doctest/doctest.h>

#include <sstream>

#include "base/random.h"
#include "faces/ingress/quoting.h"
#include "faces/ingress/service_proxy.h"

namespace jetway::ingress {

namespace {

// Reads a word as section 2.2 of HAProxy's configuration manual says. Nothing if it is more than
// one word, or if HAProxy would look at the environment.
std::optional<std::string> as_haproxy_reads(std::string_view word) {
    std::string text;
    char open = 0;
    for (std::size_t i = 0; i < word.size(); ++i) {
        const char c = word[i];
        if (c == '\n' || c == '\r' || (open == 0 && (c == ' ' || c == '\t' || c == '#'))) {
            return std::nullopt;
        }
        if ((c == '\'' || c == '"') && (open == 0 || open == c)) {
            open = open == 0 ? c : '\0';
        } else if (c == '\\' && open != '\'' && word.at(i + 1) == 'x') {
            text += static_cast<char>(std::stoi(std::string(word.substr(i + 2, 2)), nullptr, 16));
            i += 3;
        } else {
            text += c == '\\' && open != '\'' ? word.at(++i) : c;
        }
    }
    return open == 0 ? std::optional(text) : std::nullopt;
}

// Each instance is `NAME VERSION WEIGHT COST`, with `!` before an ejected one.
Service service_with(std::string_view policy, const std::vector<std::string>& instances) {
    Service service{.policy = *services::parse_policy(policy)};
    for (const std::string& text : instances) {
        Instance& one = service.instances.emplace_back();
        std::string version;
        one.is_ejected = text.starts_with('!');
        std::istringstream(text) >> one.name >> version >> one.weight >> one.cost;
        one.version = services::version_number(version);
        one.address = "unix@/" + one.name;
    }
    return service;
}

std::string weights_of(const Service& service, services::Wanted wanted = {}) {
    std::string text;
    for (const Server& server : servers_of(service, wanted, Weighting::by_policy)) {
        text += server.name + "=" + std::to_string(server.weight) + " ";
    }
    return text;
}

}  // namespace

TEST_SUITE("ingress.quoting") {
    TEST_CASE("any text is one word that HAProxy reads as that text") {
        constexpr std::string_view letters = "a0 \t\r\n'\"\\#${}%;,()x\x01\xc3\xa9";
        base::Random random(28);
        for (int round = 0; round < 20'000; ++round) {
            std::string text(random.next() % 8, ' ');
            for (char& c : text) {
                c = letters[random.next() % letters.size()];
            }
            REQUIRE(as_haproxy_reads(quote(text)) == text);
            REQUIRE_FALSE(quote(text).empty());
            if (text.find_first_of("\r\n") == std::string::npos) {
                const std::optional<std::string> argument =
                    as_haproxy_reads(quote(text, Syntax::argument));
                REQUIRE(as_haproxy_reads(argument.value_or("'")) == text);
            }
        }
        CHECK(quote("a b;\\", Syntax::command) == "a\\ b\\;\\\\");
    }
}

TEST_SUITE("ingress.service_rules") {
    TEST_CASE("weights are scaled, and each version gets its share") {
        CHECK(weights_of(service_with("weighted", {"a v 3 0", "b v 1 0"})) == "a=3 b=1 ");
        CHECK(weights_of(service_with("weighted", {"a v 9000 0", "b v 1000 0", "c v 1 0"})) ==
              "a=256 b=28 c=1 ");
        const std::string split = "random split=v1:80,v2:20,v3:0";
        CHECK(weights_of(service_with(split, {"a v1 1 0", "b v1 9 0", "c v2 1 0", "d v3 1 0"})) ==
              "a=256 b=256 c=128 ");
        CHECK(weights_of(service_with(split, {"!a v1 1 0", "c v2 1 0", "d v3 1 0"})) == "c=1 ");
        CHECK(weights_of(service_with(split, {"!a v1 1 0", "d v3 1 0"})).empty());
    }

    TEST_CASE("other versions take over for a rule, but nobody does for a capability") {
        const Service service = service_with("random", {"a v1 1 0", "b v2 1 0"});
        CHECK(weights_of(service, {.version = services::version_number("v2")}) == "b=1 ");
        CHECK(weights_of(service, {.version = services::version_number("v3")}) == "a=1 b=1 ");
        CHECK(weights_of(service, {.capability = services::capability_number("gpu")}).empty());
    }

    TEST_CASE("with nearest, farther instances are servers only if they may have to take retries") {
        const std::vector<std::string> instances{"a v 1 5", "b v 1 1", "c v 1 9", "d v 1 3"};
        CHECK(weights_of(service_with("nearest retry=attempts:1", instances)) == "b=1 ");
        CHECK(weights_of(service_with("nearest", instances)) == "d=1 a=1 b=256 ");
        CHECK(weights_of(service_with("nearest retry=on:5xx", instances)) == "d=1 a=1 b=256 ");
    }

    TEST_CASE("the tries fit into the timeout") {
        const services::Policy policy = *services::parse_policy(
            "retry=attempts:9,on:5xx,connect-failure,timeout:2s timeout=5s");
        CHECK(services::parse_policy(policy.text()).value() == policy);
        CHECK(retry_settings(policy.retry, policy.timeout)
                  .starts_with("    timeout server 2000ms\n    retries 1\n"));
    }

    TEST_CASE("instances, weights and breakers change without a reload, and rules with one") {
        const auto name_of = [](const Service& service) {
            return service_proxy_config({{"web", service}}, {"/run/x"}).name;
        };
        const std::string name = name_of(service_with("split=v1:1", {"a v1 1 0"}));
        CHECK(name_of(service_with("split=v1:5,v2:5", {"!a v1 1 0", "b v2 7 0"})) == name);
        for (const char* policy :
             {"rules=path=/a:version=v2", "timeout=1s", "breaker=requests:5", "random"}) {
            CHECK(name_of(service_with(policy, {"a v1 1 0"})) != name);
        }
    }
}

}  // namespace jetway::ingress
