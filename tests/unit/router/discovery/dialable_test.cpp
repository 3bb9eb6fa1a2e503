// Which members a router probes, and which of them become its anchors.
#include "router/discovery/dialable.h"

#include <doctest/doctest.h>

namespace jetway::discovery {

namespace {

struct MachineBehindNat {
    MachineBehindNat() { dialable.set_members(members, "192.168.1.9:1"); }

    // Lets the probes of some seconds run. Returns the names that were probed.
    std::vector<std::string> probe(const std::set<std::string>& answering, bool needs_anchors,
                                   int seconds = 3) {
        std::vector<std::string> probed;
        for (int i = 0; i < seconds; ++i, now += std::chrono::seconds(1)) {
            for (const Probe& one : dialable.take_probes(mesh, seeds, needs_anchors, now)) {
                probed.push_back(one.expected);
                const KnownMachine machine{one.expected, one.address};
                answering.contains(one.expected) ? dialable.on_reached(machine, now)
                                                 : dialable.on_failed(machine);
            }
        }
        return probed;
    }

    const std::vector<KnownMachine> members = {{"a-near", "192.168.1.2:1"},
                                               {"b-far", "10.0.0.2:1"},
                                               {"hub", "203.0.113.1:1"},
                                               {"second", "203.0.113.2:1"}};
    std::vector<KnownMachine> seeds = {members[2]};
    MeshView mesh;
    Dialable dialable;
    base::Instant now{std::chrono::seconds(1000)};
};

using Probed = std::vector<std::string>;

}  // namespace

TEST_SUITE("discovery.dialable") {
    TEST_CASE_FIXTURE(MachineBehindNat, "a public member is found before it is needed, and once") {
        CHECK(probe({"second"}, false, 3'600) == Probed{"second"});
        CHECK(dialable.anchors(seeds) == std::vector{members[2], members[3]});
        CHECK(dialable.stored() == std::vector{members[3]});
    }

    TEST_CASE_FIXTURE(MachineBehindNat,
                      "private addresses are probed only when anchors are needed") {
        seeds.push_back(members[3]);
        CHECK(probe({}, false).empty());
    }

    TEST_CASE_FIXTURE(MachineBehindNat, "a neighbour that has dialled first gets stored, too") {
        seeds.push_back(members[3]);
        mesh.chosen = {members[2], members[0], members[1]};
        mesh.neighbours = {"a-near", "b-far", "hub"};
        CHECK(probe({"a-near", "b-far"}, false, 3'600) == Probed{"a-near"});
        CHECK(dialable.stored() == std::vector{members[0]});
    }

    TEST_CASE_FIXTURE(MachineBehindNat,
                      "in a large mesh, a neighbour that answers ends the probes") {
        std::vector<KnownMachine> many;
        for (int i = 10; i < 60; ++i) {
            many.push_back({"m" + std::to_string(i), "192.168.1." + std::to_string(i) + ":1"});
        }
        dialable.set_members(many, "192.168.1.9:1");
        mesh.chosen = {many[40], many[45]};
        mesh.neighbours = {"m50", "m55"};
        CHECK(probe({"m50", "m55"}, false, 3'600) == Probed{"m50"});
        CHECK(dialable.anchors(seeds) == std::vector{members[2], many[40]});
    }

    TEST_CASE_FIXTURE(MachineBehindNat, "another network is a better anchor than our own") {
        CHECK(probe({"a-near", "b-far"}, true) == Probed{"second", "b-far", "a-near"});
        CHECK(dialable.anchors(seeds) == std::vector{members[2], members[1], members[0]});
    }

    TEST_CASE_FIXTURE(MachineBehindNat, "members that don't answer are probed ever less often") {
        probe({}, true, 3'600);
        CHECK(probe({}, true, 3'600).size() == 3 * 6);
    }

    TEST_CASE_FIXTURE(MachineBehindNat, "an address is kept while no seed answers") {
        dialable.restore({members[3]}, now);
        const auto never = [](const std::string&) { return false; };
        dialable.forget_old(mesh, false, never, now + std::chrono::hours(100));
        CHECK(dialable.stored().size() == 1);
        dialable.forget_old(mesh, true, never, now + std::chrono::hours(124));
        CHECK(dialable.stored().empty());
    }

    TEST_CASE_FIXTURE(MachineBehindNat,
                      "a member behind 1:1 NAT is an anchor, also after its restart") {
        const KnownMachine outside{"b-far", "198.51.100.2:1"};
        const KnownMachine ipv6{"b-far", "[2001:db8::2]:1"};
        dialable.set_members(members, "192.168.1.9:1", {outside, ipv6});
        CHECK(probe({"b-far"}, false) == Probed{"second", "b-far"});
        dialable.on_reached(ipv6, now);
        CHECK(dialable.stored() == std::vector{outside});
        dialable.set_members(members, "192.168.1.9:1");
        CHECK(dialable.anchors(seeds) == std::vector{members[2], outside});
    }

    TEST_CASE_FIXTURE(MachineBehindNat,
                      "a site's outside address is probed once, and a seed's never") {
        dialable.set_members(members, "192.168.1.9:1",
                             {{"a-near", "198.51.100.2:1"},
                              {"b-far", "198.51.100.2:1"},
                              {"b-far", members[2].address}});
        CHECK(probe({}, false) == Probed{"second", "a-near"});
    }
}

}  // namespace jetway::discovery
