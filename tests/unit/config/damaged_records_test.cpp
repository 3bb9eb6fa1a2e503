// One bad record costs only itself, in a RECORDS frame and in a state file.
#include <doctest/doctest.h>

#include "config/state_files.h"
#include "envelope/packer.h"

namespace jetway::config {

namespace {

envelope::Revocation some_revocation_of(const std::string& machine) {
    envelope::Revocation revocation{.machine = machine, .issued_until = 100, .signature = {1}};
    revocation.statement = envelope::revocation_statement(revocation);
    return revocation;
}

envelope::PolicyRecord policy_with_proof(const std::string& service, std::size_t proof_bytes) {
    return {service, 1, "a", "random", base::Bytes(proof_bytes, 7)};
}

std::string with_text_replaced(std::string text, std::string_view before, std::string_view after) {
    return text.replace(text.find(before), before.size(), after);
}

}  // namespace

TEST_SUITE("config.damaged_records") {
    TEST_CASE("a frame keeps the records beside malformed ones, each with its own proof") {
        base::Bytes body;
        envelope::append_records(
            body,
            {.digest = 5,
             .revocations = {some_revocation_of("no name"), some_revocation_of("lost")},
             .policies = {policy_with_proof("no name", 1), policy_with_proof("db", 2),
                          policy_with_proof("long", 9'000), policy_with_proof("huge", 40'000)},
             .members = {{"no name", 1, 1, {}}, {"store", 1, 1, {}}}});
        const auto read = envelope::read_records(body);
        REQUIRE(read);
        CHECK(read->unreadable == 4);
        CHECK(read->digest == 5U);
        REQUIRE(read->revocations.size() == 1);
        CHECK(read->revocations[0].machine == "lost");
        CHECK(read->policies == std::vector{policy_with_proof("db", 2),
                                            policy_with_proof("long", 9'000),
                                            policy_with_proof("huge", 0)});
        CHECK(read->members.size() == 1);
    }

    TEST_CASE("a long proof is read under each key that a release has stored it with") {
        const services::Decisions decisions{.policies = {policy_with_proof("db", 8'193)}};
        const std::string text = decisions_text(decisions);
        CHECK(*parse_decisions(text) == decisions);
        CHECK(*parse_decisions(with_text_replaced(text, "\"proof\"", "\"longProof\"")) ==
              decisions);
    }

    TEST_CASE("a damaged row costs no other decision") {
        services::Decisions decisions{
            .policies = {policy_with_proof("bad", 0), policy_with_proof("web", 3)},
            .file_policies = {{"web", "weighted"}},
            .instances = {{"db", "tcp://h:1", true, "v2", 4, {"sql"}, "http=/", true, false}},
            .drains_all = true};
        const std::string text = decisions_text(decisions);
        decisions.policies.erase(decisions.policies.begin());
        for (const char* damage : {"7", "\"no name\"", "\"ba", "\xff}]"}) {
            const std::string damaged = with_text_replaced(text, "\"bad\"", damage);
            CHECK_FALSE(parse_decisions(damaged));
            CHECK(salvage_decisions(damaged) == decisions);
        }
        CHECK(salvage_decisions(text.substr(0, text.find("filePolicies"))).are_file_policies_lost);
        CHECK(salvage_decisions(with_text_replaced(text, ": 1", ": 2")).policies.empty());
    }

    TEST_CASE("a file that is cut anywhere keeps its whole revocations") {
        const std::string text =
            revocations_text({some_revocation_of("x"), some_revocation_of("y")});
        const std::size_t first_end = text.find('}');
        const std::size_t second_end = text.find('}', first_end + 1);
        for (std::size_t size = 0; size <= text.size(); ++size) {
            CHECK(salvage_revocations(text.substr(0, size)).size() ==
                  (size > first_end ? 1U : 0U) + (size > second_end ? 1U : 0U));
        }
    }

    TEST_CASE("a malformed member or address costs no other") {
        const std::string text =
            members_text({{{"no name", 1, 1, {}}, {"b", 1, 1, {"db"}}}, {{"a", ""}, {"b", "h:1"}}});
        CHECK(salvage_members(text) == StoredMembers{{{"b", 1, 1, {"db"}}}, {{"b", "h:1"}}});
    }
}

}  // namespace jetway::config
