// Catalogs that only their own machine can correct.
#include <doctest/doctest.h>

#include "envelope/announce.h"
#include "envelope/hello.h"
#include "tests/unit/sim/scenario.h"

namespace jetway::sim {

namespace {

using std::chrono::seconds;

// A neighbour that announces one catalog of the test's choice.
struct CatalogForger final : Actor {
    void announce(World& world, HostId victim, const envelope::Catalog& catalog) {
        REQUIRE(world.connect(victim, router::Entry::network_listener, *this) != 0);
        envelope::Hello hello;
        hello.protocol = {envelope::protocol_version};
        hello.role = envelope::Role::router;
        hello.release = JETWAY_VERSION;
        hello.machine_id = "forger";
        hello.incarnation = 1;
        envelope::Announce lie;
        lie.machine_id = "forger";
        lie.incarnation = 1;
        lie.routes = {{"forger", 1, 0, 0}, {catalog.machine_id, 1, 9, 9}};
        lie.catalogs = {catalog};

        base::Bytes frames;
        base::Bytes body;
        envelope::append_hello(body, hello);
        envelope::append_frame(frames, {.kind = envelope::Kind::hello, .pin = {}}, body);
        body.clear();
        envelope::append_announce(body, lie);
        envelope::append_frame(frames, {.kind = envelope::Kind::announce, .pin = {}}, body);
        world.send(*this, std::move(frames));
    }

    void on_bytes(World&, base::ByteView) override {}
    void on_closed(World&) override {}
};

}  // namespace

TEST_SUITE("sim.regressions.catalogs") {
    TEST_CASE("a false catalog is overtaken, also of a machine whose true one the rules shorten") {
        Topology topology = Scenario::linked(2, {{0, 1}});
        topology.machines[1].access = {.rules = {{.service = "vault", .offer = {{"m1"}}}}};
        CatalogForger forger;
        Scenario mesh(topology);
        mesh.service(0, {"vault", "web"});
        mesh.pass(seconds(5));
        const auto catalog_at = [&](HostId host) {
            return mesh.at(host).gossip().find("m0")->catalog;
        };
        const auto m1_knows = [&](std::string_view service) {
            return mesh.at(1).table().service(service) != nullptr;
        };
        REQUIRE(catalog_at(0)->services.size() == 2);
        REQUIRE(catalog_at(1)->services.size() == 1);

        // Of two catalogs with the same numbers, the longer one wins.
        envelope::Catalog forged = *catalog_at(1);
        forged.services.edit([](auto& all) { all[0].service.name = "fake"; });
        forged.pack();
        REQUIRE(forged.size() < catalog_at(0)->size());
        forger.announce(mesh.world, 1, forged);
        REQUIRE(mesh.reaches([&] { return m1_knows("fake"); }, seconds(1)));
        mesh.world.hang_up(forger);

        mesh.pass(seconds(15));
        CHECK_FALSE(m1_knows("fake"));
        CHECK(m1_knows("web"));
    }
}

}  // namespace jetway::sim
