// Routers that wait for a CPU after each turn.
#include <doctest/doctest.h>

#include "sim/checks/checker.h"
#include "sim/world/service.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

struct BusyMesh {
    static Topology network(std::string_view kind, std::size_t machines) {
        base::Random random(1);
        return *make_topology(kind, machines, random);
    }

    BusyMesh(std::string_view kind, std::size_t machines) : world(network(kind, machines), {}, 1) {
        world.observe(&checker);
        for (HostId host = 0; host < world.hosts(); ++host) {
            world.start(host, 1'000);
        }
        pass(seconds(30));
    }

    void pass(base::Duration time) { world.run_until(world.now() + time); }
    // For all routers but m0, where the changes begin.
    void set_cpu_wait(base::Duration most) {
        for (HostId host = 1; host < world.hosts(); ++host) {
            world.host(host).cpu_wait_max = most;
        }
    }
    const gossip::Gossip& gossip(HostId host) const { return world.host(host).router->gossip(); }
    base::Duration longest_pause() const {
        base::Duration longest{};
        for (HostId host = 0; host < world.hosts(); ++host) {
            longest = std::max(longest, gossip(host).overload_pause(world.now()));
        }
        return longest;
    }
    // A service attaches at m0 every 50 ms. Returns how many announcements the others have sent.
    std::uint64_t change_services_for(base::Duration time) {
        const std::uint64_t before = announcements();
        for (const base::Instant end = world.now() + time; world.now() < end;) {
            const std::string name = "s" + std::to_string(services.size());
            services.push_back(std::make_unique<Service>(0, std::vector{name}, ledger));
            services.back()->attach(world);
            pass(milliseconds(50));
        }
        return announcements() - before;
    }
    std::uint64_t announcements() const {
        std::uint64_t sum = 0;
        for (HostId host = 1; host < world.hosts(); ++host) {
            sum += gossip(host).counters().announces_sent;
        }
        return sum;
    }

    Checker checker{{}};
    Ledger ledger;
    std::vector<std::unique_ptr<Service>> services;
    World world;
};

}  // namespace

TEST_SUITE("sim.overload") {
    TEST_CASE("a machine at full load causes no penalty and no route change in ten minutes") {
        BusyMesh mesh("ring", 5);
        const base::Instant last_change = mesh.checker.last_change();
        const std::uint64_t version = mesh.gossip(0).table_version();
        mesh.world.host(1).cpu_wait_max = milliseconds(300);
        mesh.pass(seconds(600));
        CHECK(mesh.world.host(0).router->neighbours().to("m1")->round_trip >
              router::LinkQuality::delay_step);
        CHECK(mesh.gossip(0).table_version() == version);
        CHECK(mesh.checker.last_change() == last_change);
    }

    TEST_CASE("after one stall, a router announces well within the time that envelopes wait") {
        BusyMesh mesh("ring", 6);
        mesh.change_services_for(seconds(5));
        REQUIRE(mesh.longest_pause() == base::Duration{});
        mesh.world.pause(1, milliseconds(1'400));
        mesh.change_services_for(milliseconds(1'500));
        REQUIRE(mesh.gossip(1).overload_pause(mesh.world.now()) > base::Duration{});
        CHECK(mesh.longest_pause() < gossip::Options().request_timeout / 5);
    }

    TEST_CASE("announcements slow down only under overload, and the last change still arrives") {
        BusyMesh mesh("ring", 6);
        const std::uint64_t usual = mesh.change_services_for(seconds(5));
        CHECK(mesh.longest_pause() == base::Duration{});

        mesh.set_cpu_wait(milliseconds(100));
        mesh.change_services_for(seconds(5));
        CHECK(mesh.change_services_for(seconds(5)) < usual / 2);
        CHECK(mesh.longest_pause() > milliseconds(100));

        mesh.pass(seconds(3));
        CHECK(mesh.gossip(3).find("m0")->catalog->bytes() ==
              mesh.gossip(0).find("m0")->catalog->bytes());
        mesh.set_cpu_wait({});
        mesh.pass(seconds(10));
        CHECK(mesh.longest_pause() == base::Duration{});
        CHECK(mesh.checker.unsettled(mesh.world) == "");
    }
}

}  // namespace jetway::sim
