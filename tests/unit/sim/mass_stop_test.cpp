// Many routers get SIGTERM at once, while the machines that stay call each other.
#include <doctest/doctest.h>

#include "tests/unit/sim/scenario.h"

namespace jetway::sim {

namespace {

using namespace std::chrono_literals;

constexpr HostId machines_before_stop = 40;
constexpr HostId machines_after_stop = 6;
constexpr base::Duration mass_stop_grace = 4s;

// Machine 0 is the seed. No direct link hides a missing route.
struct ShrinkingMesh : Scenario {
    static Topology topology(base::Duration latency) {
        base::Random random(1);
        Topology all = *make_topology("mesh", machines_before_stop, random);
        all.seeds = {0};
        for (MachineId id = 0; id < machines_before_stop; ++id) {
            all.machines[id].address = "192.168.1." + std::to_string(id + 1) + ":9001";
        }
        for (Link& link : all.links) {
            link.a_dials = link.b_dials = false;
            link.latency = latency;
        }
        return all;
    }

    explicit ShrinkingMesh(base::Duration latency) : Scenario(topology(latency)) {
        for (HostId host = 1; host < machines_after_stop; ++host) {
            service(host, {"at-" + world.host(host).name});
        }
        pass(20s);
    }

    void call_each_other() {
        for (Service& from : services) {
            for (const Service& to : services) {
                from.send_to(world, to.names().front());
                from.send_to(world, to.names().front() + "@" + world.host(to.host()).name);
            }
        }
    }

    std::string failures() const {
        std::string all;
        for (const auto& [number, call] : ledger.entries()) {
            if (call.answered == 0 || call.refused > 0) {
                all += call.destination + ": " + call.refusal.detail + "\n";
            }
        }
        return all;
    }
};

}  // namespace

TEST_SUITE("sim.mass_stop") {
    TEST_CASE("no call between the machines that stay fails when most relays stop together") {
        for (const int latency_ms : {20, 50, 100}) {
            for (const HostId at_once : {machines_before_stop, HostId{4}}) {
                CAPTURE(latency_ms);
                CAPTURE(at_once);
                ShrinkingMesh mesh(latency_ms * 1ms);
                HostId next = machines_after_stop;
                for (HostId step = 1; step <= 40; ++step) {
                    while (next < std::min<HostId>(step * at_once, machines_before_stop)) {
                        mesh.world.shut_down(next++, mass_stop_grace);
                    }
                    mesh.call_each_other();
                    mesh.pass(50ms);
                }
                mesh.pass(8s);
                CHECK(mesh.failures() == "");
            }
        }
    }

    TEST_CASE("a relay that stops gives an envelope without a route back to its source") {
        Scenario line(Scenario::linked(4, {{0, 1}, {1, 2}, {2, 3}}));
        Service& caller = line.service(0, {"caller"});
        line.service(3, {"store"});
        line.pass(3s);
        const std::string far = line.world.host(3).name;
        line.world.shut_down(2, mass_stop_grace);
        REQUIRE(line.reaches([&] { return line.at(1).gossip().selected(far) == nullptr; }, 1s));
        const std::uint64_t call = caller.send_to(line.world, "store@" + far);
        line.world.shut_down(1, mass_stop_grace);
        line.pass(1s);
        REQUIRE(static_cast<bool>(line.world.host(1).router));  // the envelope keeps it running
        line.pass(3'500ms);
        line.world.start(1, 20'000);
        line.world.start(2, 20'000);
        line.pass(3s);
        CHECK(line.sent(call).refusal.code == "");
        CHECK(line.sent(call).answered == 1);
    }

    TEST_CASE("only in a large mesh does a call wait 4 s for a route that a dropped link took") {
        for (const MachineId size : {MachineId{32}, MachineId{33}}) {
            CAPTURE(size);
            std::vector<std::pair<MachineId, MachineId>> spokes;
            for (MachineId id = 1; id < size; ++id) {
                spokes.emplace_back(id, 0);
            }
            Scenario star(Scenario::linked(size, spokes));
            const auto choose = [&star](HostId host, std::vector<router::ConfiguredLink> links) {
                star.at(host).set_links(std::move(links), star.world.now());
                star.world.turn(host);
            };
            Service& caller = star.service(1, {"caller"});
            star.service(2, {"store"});
            choose(1, star.at(1).options().links);
            star.pass(3s);
            const std::vector<router::ConfiguredLink> dropped = star.at(2).options().links;
            choose(2, {});
            star.pass(200ms);
            const std::uint64_t call = caller.send_to(star.world, "store");
            star.pass(4s);
            choose(2, dropped);
            star.pass(3s);
            CHECK(star.sent(call).answered == (size > 32 ? 1U : 0U));
        }
    }
}

}  // namespace jetway::sim
