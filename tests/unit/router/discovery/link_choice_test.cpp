#include "router/discovery/link_choice.h"

#include <doctest/doctest.h>

namespace jetway::discovery {

namespace {

using namespace std::chrono_literals;

// Machine `a` has come in through `seed`, and the ring tells it to dial `next`.
struct Joined {
    Joined() {
        for (int i = 0; i < 50; ++i) {
            mesh.members.push_back({"m" + std::to_string(i), "m:1"});
        }
        choice.add_bridge({"seed", "seed:1"}, now);
    }
    std::string links_after(base::Duration time) {
        for (const base::Instant end = now + time; now < end; now += 200ms) {
            choice.update(mesh, {{"seed", "seed:1"}}, 2, now);
        }
        std::string names;
        for (const KnownMachine& machine : choice.links()) {
            names += machine.name + " ";
        }
        return names;
    }

    MeshView mesh{.self = "a",
                  .reachable = {"a", "next", "seed"},
                  .neighbours = {"next", "seed"},
                  .chosen = {{"next", "next:1"}}};
    LinkChoice choice;
    base::Instant now{1'000s};
};

}  // namespace

TEST_SUITE("discovery.link_choice") {
    TEST_CASE("a machine leaves the seed, and returns while a chosen link is down") {
        Joined joined;
        CHECK(joined.links_after(4s) == "next seed ");
        CHECK(joined.links_after(6s) == "next ");
        joined.mesh.neighbours.clear();
        CHECK(joined.links_after(2s) == "next seed ");
    }

    TEST_CASE("a link whose end has split the mesh is not dropped again") {
        Joined joined;
        CHECK(joined.links_after(6s) == "next ");
        const MeshView whole = joined.mesh;
        joined.mesh.neighbours.erase("seed");
        joined.mesh.reachable.erase("seed");
        CHECK(joined.links_after(200ms) == "next seed ");
        joined.mesh = whole;
        CHECK(joined.links_after(5min) == "next seed ");
        joined.mesh.incarnations["seed"] = 2;
        CHECK(joined.links_after(1min) == "next seed ");
    }

    TEST_CASE("a machine that restarts just after its link was dropped doesn't keep that link") {
        Joined joined;
        joined.mesh.incarnations["seed"] = 1;
        CHECK(joined.links_after(6s) == "next ");
        const MeshView whole = joined.mesh;
        joined.mesh.neighbours.erase("seed");
        joined.mesh.reachable.erase("seed");
        CHECK(joined.links_after(200ms) == "next seed ");
        joined.mesh = whole;
        joined.mesh.incarnations["seed"] = 2;
        CHECK(joined.links_after(10s) == "next ");
    }

    TEST_CASE("a machine behind NAT is dialled less and less, and at once at a new address") {
        Joined joined;
        joined.mesh.neighbours.erase("next");
        CHECK(joined.links_after(14s) == "next seed ");
        CHECK(joined.links_after(2s) == "seed ");
        CHECK(joined.links_after(16s) == "next seed ");
        joined.links_after(10min);
        int seconds_dialled = 0;
        for (int second = 0; second < 480; ++second) {
            seconds_dialled += joined.links_after(1s) == "next seed " ? 1 : 0;
        }
        CHECK(seconds_dialled == 10);
        joined.mesh.chosen.front().address = "next:2";
        CHECK(joined.links_after(1s) == "next seed ");
    }

    TEST_CASE("a bridge that doesn't come up is given up") {
        Joined joined;
        joined.mesh.neighbours.erase("seed");
        CHECK(joined.links_after(6s) == "next ");
    }
}

}  // namespace jetway::discovery
