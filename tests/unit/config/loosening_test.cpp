#include "config/loosening.h"

#include <doctest/doctest.h>

namespace jetway::config {

namespace {

bool loosens(const std::string& before, const std::string& after) {
    const CheckedMeshFile old_file = parse_mesh_file(before);
    const CheckedMeshFile new_file = parse_mesh_file(after);
    REQUIRE(old_file.problems.empty());
    REQUIRE(new_file.problems.empty());
    return !find_loosenings(old_file.file, new_file.file).empty();
}

bool loosens_access(const std::string& before, const std::string& after) {
    return loosens("access: {" + before + "}", "access: {" + after + "}");
}

}  // namespace

TEST_SUITE("config.loosening") {
    TEST_CASE("a change loosens in one direction, and not in the other") {
        const std::vector<std::pair<std::string, std::string>> strict_and_loose = {
            {"db: {}", ""},
            {"'*': {}", "db: {}"},
            {"'db-*': {call: [a]}", "db-1: {call: [a]}"},
            {"db: {call: []}", "db: {call: [a]}"},
            {"db: {call: [a]}", "db: {call: [a, not-yet-a-member]}"},
            {"db: {offer: [a]}", "db: {}"},
            {"db: {call: ['web-1*']}", "db: {call: ['web-*']}"},
            {"db: {call: ['role:ci']}", "db: {call: ['*']}"},
            {"db: {call: [a]}", "db: {call: [a, 'role:ci']}"},
            {"'*': {call: [a]}", "'*': {call: [a]}, db: {}"},
            {"'*': {call: [a]}", "'db-*': {call: [a, b]}, '*': {call: [a]}"},
            {"'db-*': {call: [a]}, '*': {}", "'*': {}, 'db-*': {call: [a]}"},
            {"'a*': {call: []}, '*z': {}", "'*z': {}, 'a*': {call: []}"}};
        for (const auto& rules : strict_and_loose) {
            CAPTURE(rules.first);
            CAPTURE(rules.second);
            CHECK(loosens_access(rules.first, rules.second));
            CHECK_FALSE(loosens_access(rules.second, rules.first));
            CHECK_FALSE(loosens_access(rules.first, rules.first));
            CHECK_FALSE(loosens_access(rules.second, rules.second));
        }
    }

    TEST_CASE("a pattern of names doesn't cover a role") {
        CHECK(loosens_access("db: {call: ['r*']}", "db: {call: ['role:ci']}"));
    }

    TEST_CASE("the order of patterns that share no name doesn't matter") {
        CHECK_FALSE(loosens_access("'a*': {call: []}, 'b*': {}", "'b*': {}, 'a*': {call: []}"));
    }

    TEST_CASE("more readers of the state, and more authors of policies, loosen") {
        CHECK(loosens("state_readers: [a]", ""));
        CHECK(loosens("state_readers: [a]", "state_readers: [a, b]"));
        CHECK_FALSE(loosens("", "state_readers: [a]"));
        const std::string owners = "policy_authors: owners\n";
        CHECK(loosens(owners, ""));
        CHECK_FALSE(loosens("", owners));
        CHECK(loosens(owners, owners + "access: {'db-*': {offer: [a]}}"));
        CHECK_FALSE(loosens(owners, owners + "access: {db: {call: [a], offer: ['role:db']}}"));
    }
}

}  // namespace jetway::config
