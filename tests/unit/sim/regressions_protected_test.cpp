// Calls to protected services whose instance leaves, or whose machine forbids them.
#include <doctest/doctest.h>

#include "tests/unit/sim/scenario.h"

namespace jetway::sim {

namespace {

using std::chrono::seconds;

// The relay m1 leads from the caller at m0 to instances of `db` at m2 and, one hop further, at m3.
struct TwoProviders : Scenario {
    static router::Options options_with(bool takes_shortcuts) {
        router::Options options;
        options.access.rules = {{"db", std::vector<std::string>{"m0"}}};
        options.takes_shortcuts = takes_shortcuts;
        return options;
    }

    explicit TwoProviders(bool takes_shortcuts = true)
        : Scenario(linked(4, {{0, 1}, {1, 2}, {2, 3}}), options_with(takes_shortcuts)) {
        pass(seconds(5));
        for (int i = 0; i < 3; ++i) {  // opens the tunnel, and prepares the shortcut
            const std::uint64_t request = caller.send_to(world, "db");
            pass(seconds(1));
            REQUIRE(sent(request).served_at == std::set<HostId>{2});
        }
    }

    // The instance at m2 leaves while these requests are in the tunnel.
    std::vector<std::uint64_t> send_to_leaving(const std::string& to, std::size_t padding = 0) {
        std::vector<std::uint64_t> requests(50);
        std::ranges::generate(requests, [&] { return caller.send_to(world, to, padding); });
        near.detach(world);
        pass(2 * local_latency);
        REQUIRE(at(0).neighbours().tunnel_to("m2")->kept_bytes() > 0);
        REQUIRE(at(2).table().service("db")->here.empty());
        return requests;
    }

    Service& caller = service(0);
    Service& near = service(2, {"db"});
    Service& far = service(3, {"db"});
};

}  // namespace

TEST_SUITE("sim.regressions.protected") {
    TEST_CASE("a protected request whose instance has left goes to another machine") {
        for (const bool takes_shortcuts : {true, false}) {
            for (const std::size_t padding : {0U, 20'000U}) {
                TwoProviders mesh(takes_shortcuts);
                const std::vector<std::uint64_t> requests = mesh.send_to_leaving("db", padding);
                mesh.pass(seconds(2));
                CHECK(mesh.at(0).forwarding().counters.returned > 0);
                for (const std::uint64_t request : requests) {
                    CHECK(mesh.sent(request).served_at == std::set<HostId>{3});
                    CHECK(mesh.sent(request).unmarked == 1);
                    CHECK(mesh.sent(request).answered == 1);
                }
                CHECK(mesh.ledger.damaged() == "");
            }
        }
    }

    TEST_CASE("a protected request for a named machine goes to no other one") {
        TwoProviders mesh;
        const std::vector<std::uint64_t> requests = mesh.send_to_leaving("db@m2");
        mesh.pass(seconds(2));
        for (const std::uint64_t request : requests) {
            CHECK(mesh.sent(request).delivered == 0);
            CHECK(mesh.sent(request).refused == 1);
        }
    }

    TEST_CASE("a protected request is refused once when all its instances leave") {
        TwoProviders mesh;
        mesh.far.detach(mesh.world);
        const std::vector<std::uint64_t> requests = mesh.send_to_leaving("db");
        mesh.pass(seconds(10));
        for (const std::uint64_t request : requests) {
            CHECK(mesh.sent(request).refused == 1);
        }
    }

    TEST_CASE("jobs get forbidden at once if only the worker's router encrypts everything") {
        Topology topology = Scenario::linked(2, {{0, 1}});
        topology.policies.emplace("farm", *services::parse_policy("pool"));
        topology.machines[1].services = {"farm"};
        topology.machines[1].access = envelope::AccessRules{.protects_all = true};
        Scenario mesh(std::move(topology));
        Service& caller = mesh.service(0);
        mesh.service(1, {"farm"});
        mesh.pass(seconds(5));
        REQUIRE(mesh.at(0).table().service("farm")->policy->kind == services::Policy::Kind::pool);
        const std::uint64_t job = caller.send_to(mesh.world, "farm");
        mesh.pass(seconds(1));
        CHECK(mesh.sent(job).refusal.code == "forbidden");
    }
}

}  // namespace jetway::sim
