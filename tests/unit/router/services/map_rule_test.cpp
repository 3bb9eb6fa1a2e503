// Runs the cases that the MapRule of each language must pass.
#include "router/services/map_rule.h"

#include <doctest/doctest.h>

#include <fstream>
#include <nlohmann/json.hpp>

#include "tests/unit/root.h"

namespace jetway::services::map_rule_test {

namespace {

using Ending = MapRule::Ending;
using Verdict = MapRule::Verdict;

void run_steps(MapRule rule, const nlohmann::json& steps) {
    const std::map<std::string, Ending> endings{
        {"done", Ending::done},   {"returned", Ending::returned}, {"lost", Ending::lost},
        {"unfit", Ending::unfit}, {"failed", Ending::failed},     {"rejected", Ending::rejected}};
    const std::map<std::string, Verdict> verdicts{
        {"done", Verdict::done}, {"again", Verdict::again}, {"failed", Verdict::failed}};
    std::map<std::string, MapRule::Item> items;
    base::Instant now = base::Instant() + std::chrono::milliseconds(1'000'000);
    for (const nlohmann::json& step : steps) {
        INFO(step.dump());
        const auto word = [&step](std::size_t index) { return step.at(index).get<std::string>(); };
        if (word(0) == "wait") {
            now += std::chrono::milliseconds(step.at(1).get<std::int64_t>());
        } else if (word(0) == "joined") {
            rule.on_joined(word(1), step.at(2).get<bool>(), now);
        } else if (word(0) == "left") {
            rule.on_left(word(1), now);
        } else if (word(0) == "mayRun") {
            CHECK(rule.may_run(items[word(1)], word(2), now) == step.at(3).get<bool>());
        } else if (word(0) == "placed") {
            rule.on_placed(items[word(1)], word(2));
        } else if (word(0) == "ended") {
            CHECK(rule.on_ended(items[word(1)], word(2), endings.at(word(3)), now) ==
                  verdicts.at(word(4)));
        } else {
            REQUIRE(word(0) == "attempt");
            CHECK(items[word(1)].attempt == step.at(2).get<std::uint64_t>());
        }
    }
}

}  // namespace

TEST_SUITE("services.map_rule") {
    TEST_CASE("the rule passes the table that all languages share") {
        std::ifstream file(std::string(source_root) + "/clients/conformance/map_rule.json");
        const nlohmann::json table = nlohmann::json::parse(file);
        REQUIRE_FALSE(table.empty());
        for (const nlohmann::json& one : table) {
            INFO(one.at("name").dump());
            const nlohmann::json given = one.value("options", nlohmann::json::object());
            const MapRule::Options usual;
            run_steps(MapRule({given.value("retries", usual.retries),
                               given.value("lossesMax", usual.losses_max),
                               given.value("retriesRejected", usual.retries_rejected)}),
                      one.at("steps"));
        }
    }
}

}  // namespace jetway::services::map_rule_test
