#include "router/discovery/contacts.h"

#include <doctest/doctest.h>

namespace jetway::discovery {

namespace {

using namespace std::chrono_literals;

struct Searcher {
    Searcher() {
        contacts.set_seeds({"mesh.example:9001"});
        contacts.on_resolved("mesh.example:9001", {"seed:9001"});
    }
    // Counts the probes of an address in that time. Only a seed that the mesh reaches answers.
    int probes_of(const std::string& address, base::Duration time) {
        int count = 0;
        for (const base::Instant end = now + time; now < end; now += 200ms) {
            for (const Probe& probe : contacts.take_probes(mesh, now)) {
                count += probe.address == address ? 1 : 0;
                const bool answers =
                    probe.address == "seed:9001" && mesh.reachable.contains("seed");
                contacts.on_probed(probe, answers ? "seed" : "");
            }
        }
        return count;
    }

    MeshView mesh{.self = "a", .reachable = {"a", "seed"}};
    Contacts contacts;
    base::Instant now{1'000s};
};

}  // namespace

TEST_SUITE("discovery.contacts") {
    TEST_CASE("a seed is probed once a minute, and every second while it is missing") {
        Searcher searcher;
        CHECK(searcher.probes_of("seed:9001", 10min) == 10);
        searcher.mesh.reachable.erase("seed");
        searcher.contacts.on_resolved("mesh.example:9001", {});  // DNS is gone, too
        searcher.probes_of("seed:9001", 1h);
        CHECK(searcher.probes_of("seed:9001", 1min) == 60);
    }

    TEST_CASE("a lost neighbour is probed less often after ten minutes, unless the seed is lost") {
        Searcher searcher;
        searcher.contacts.note_neighbour({"b", "b:9001"}, searcher.now);
        CHECK(searcher.probes_of("b:9001", 10min) >= 600);
        CHECK(searcher.probes_of("b:9001", 10min) == 10);
        searcher.mesh.reachable.erase("seed");
        CHECK(searcher.probes_of("b:9001", 1min) >= 59);
        searcher.now += 24h;
        CHECK(searcher.probes_of("b:9001", 2min) == 0);
    }

    TEST_CASE("a hundred machines don't flood a missing seed") {
        std::vector<KnownMachine> all(100);
        for (std::size_t i = 0; i < all.size(); ++i) {
            all[i].name = "m" + std::to_string(i);
        }
        int probes = 0;
        for (const KnownMachine& self : all) {
            Searcher searcher;
            searcher.mesh.self = self.name;
            searcher.mesh.members = all;
            searcher.probes_of("seed:9001", 1s);
            searcher.mesh.reachable.erase("seed");
            probes += searcher.probes_of("seed:9001", 10s);
        }
        CHECK(probes >= 30);
        CHECK(probes <= 100);
    }

    TEST_CASE("each missing machine of etcd's list gets its turn") {
        Searcher searcher;
        searcher.contacts.set_listed({{"a", "a:1"}, {"b", "b:1"}, {"c", "c:1"}, {"d", "d:1"}});
        CHECK(searcher.probes_of("a:1", 3s) == 0);
        for (const char* address : {"b:1", "c:1", "d:1"}) {
            CHECK(searcher.probes_of(address, 3s) == 2);
        }
    }

    TEST_CASE("our own public address is no missing seed, unless a machine has answered there") {
        Searcher searcher;
        searcher.mesh.reachable = {"a", "b"};
        searcher.mesh.neighbours = {"b"};
        CHECK(searcher.contacts.presume_own("seed:9001", true));
        CHECK(searcher.probes_of("seed:9001", 10min) == 10);
        CHECK(searcher.contacts.has_rendezvous(searcher.mesh));
        searcher.mesh.neighbours.clear();
        CHECK(searcher.probes_of("seed:9001", 1min) == 60);
        searcher.contacts.on_probed({"seed:9001"}, "seed");
        CHECK_FALSE(searcher.contacts.presume_own("seed:9001", true));
    }
}

}  // namespace jetway::discovery
