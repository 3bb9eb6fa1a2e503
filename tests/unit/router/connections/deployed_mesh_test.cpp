#include "router/connections/deployed_mesh.h"

#include <doctest/doctest.h>

#include <set>

namespace jetway::router {

namespace {

std::string joined(const std::vector<std::string_view>& names) {
    std::string all;
    for (const std::string_view name : names) {
        all += (all.empty() ? "" : ",") + std::string(name);
    }
    return all;
}

// "barn,shed<hall" for machines that are cut off because hall is missing.
std::string cut_off(const DeployedMesh& mesh, const std::set<std::string_view>& reachable) {
    std::string all;
    for (const CutOff& one : cut_off_machines(
             mesh, [&](std::string_view machine) { return reachable.contains(machine); })) {
        all += (all.empty() ? "" : " ") + joined(one.machines) + "<" + joined(one.behind);
    }
    return all;
}

}  // namespace

TEST_SUITE("router.deployed_mesh") {
    TEST_CASE("a line is cut off behind the first machine that is missing") {
        const DeployedMesh line = {{"a", {{"b"}, {}}},
                                   {"b", {{"a", "c"}, {}}},
                                   {"c", {{"b", "d"}, {}}},
                                   {"d", {{"c"}, {}}}};
        CHECK(cut_off(line, {"a", "b", "c", "d"}).empty());
        CHECK(cut_off(line, {"a", "b", "c"}) == "d<");
        CHECK(cut_off(line, {"a"}) == "b< c,d<b");
    }

    TEST_CASE("with several ways, all machines that are missing on them are named") {
        const DeployedMesh square = {{"a", {{"b", "c"}, {}}},
                                     {"b", {{"a", "d"}, {}}},
                                     {"c", {{"a", "d"}, {}}},
                                     {"d", {{"b", "c"}, {}}}};
        CHECK(cut_off(square, {"a"}) == "b,c< d<b,c");
        CHECK(cut_off(square, {"a", "b"}) == "c,d<");  // b has a link to d, which is down
    }

    TEST_CASE("a machine without links is cut off behind none") {
        CHECK(cut_off({{"a", {}}, {"b", {}}}, {"a"}) == "b<");
    }
}

}  // namespace jetway::router
