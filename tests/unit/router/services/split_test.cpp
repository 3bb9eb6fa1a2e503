#include "router/services/split.h"

#include <doctest/doctest.h>

#include <map>

using namespace jetway;
using services::Candidate;
using services::parse_split;
using services::Split;

namespace {

std::vector<Candidate> instances(const std::vector<std::string_view>& versions) {
    std::vector<Candidate> all;
    for (const std::string_view version : versions) {
        all.push_back({.id = all.size() + 1, .version = services::version_number(version)});
    }
    return all;
}

// The ids that are left for a caller, one digit each.
std::uint64_t left(const Split& split, std::vector<Candidate> among, const std::string& caller) {
    split.narrow(among, caller);
    std::uint64_t ids = 0;
    for (const Candidate& one : among) {
        ids = one.usable ? ids * 10 + one.id : ids;
    }
    return ids;
}

}  // namespace

TEST_SUITE("services.split") {
    TEST_CASE(
        "each version gets its share of the callers, within 1 %, and each caller one version") {
        const Split split = *parse_split("v1:80,v2:20");
        const auto among = instances({"v1", "v2", "v2"});
        constexpr int callers = 100'000;
        std::map<std::uint64_t, int> counts;
        for (int i = 0; i < callers; ++i) {
            ++counts[left(split, among, "client-" + std::to_string(i))];
        }
        REQUIRE(counts.size() == 2);
        CHECK(counts[1] > callers * 79 / 100);
        CHECK(counts[1] < callers * 81 / 100);
        CHECK(counts.contains(23));
    }

    TEST_CASE("when a share grows by 1 %, only 1 % of the callers move") {
        const auto among = instances({"v1", "v2"});
        const Split before = *parse_split("v1:80,v2:20");
        const Split after = *parse_split("v1:79,v2:21");
        int moved = 0;
        for (int i = 0; i < 100'000; ++i) {
            const std::string caller = "client-" + std::to_string(i);
            moved += left(before, among, caller) != left(after, among, caller) ? 1 : 0;
        }
        CHECK(moved > 800);
        CHECK(moved < 1'200);
    }

    TEST_CASE("without an instance of its version, a caller gets the others") {
        const Split split = *parse_split("v1:100,v2:1,v4:0");
        CHECK(left(split, instances({"v2", "v3", "v4"}), "a") == 1);
        CHECK(left(split, instances({"v3", "v4"}), "a") == 12);
        std::vector<Candidate> among = instances({"v1", "v2"});
        among[0].usable = false;
        CHECK(left(split, among, "a") == 2);
        CHECK(left(Split(), instances({"v1", "v2"}), "a") == 12);
    }

    TEST_CASE("a split is written as it is read, and what is wrong is refused") {
        CHECK(parse_split(" v1:80, v2:20 ")->text() == "v1:80,v2:20");
        CHECK(parse_split("")->empty());
        for (const char* wrong : {"v1", "v1:80,v1:20", "v1:x", "v1:10001", ":1",
                                  "a:1,b:1,c:1,d:1,e:1,f:1,g:1,h:1,i:1"}) {
            INFO(wrong);
            CHECK(parse_split(wrong).error().detail.find("a split is") == 0);
        }
        CHECK(parse_split("v1:0").error().detail.find("above 0") != std::string::npos);
    }
}
