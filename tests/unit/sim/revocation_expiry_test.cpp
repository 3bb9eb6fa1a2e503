// The expiry of revocations under wrong clocks, and what departed machines leave in discovery.
#include "envelope/revocation_expiry.h"

#include <doctest/doctest.h>

#include "envelope/digest.h"
#include "router/links/expiry_countdown.h"
#include "sim/world/world.h"
#include "tests/unit/sim/sites.h"

namespace jetway::sim {

namespace {

// Each machine has a clock of its own. The first is the issuer, and the last is stolen. Simulated
// handshakes check no dates, so only the routers keep an expired certificate out.
struct ClockedMesh {
    static constexpr std::int64_t lifetime = 200;
    static constexpr std::int64_t year = 31'536'000;

    static Topology shaped(const char* shape, std::size_t size) {
        base::Random unused(1);
        return *make_topology(shape, size, unused);
    }

    ClockedMesh(const Topology& topology, std::uint64_t seed, const router::Options& options = {})
        : random(seed), world(topology, options, seed), offsets(world.hosts()) {
        for (HostId id = 0; id < world.hosts(); ++id) {
            world.host(id).has_state = true;
            certify(id, id == stolen() ? lifetime : 100 * year);
        }
    }

    HostId stolen() const { return static_cast<HostId>(world.hosts() - 1); }
    std::int64_t time() const {
        return 50 * year + (world.now() - base::Instant()) / std::chrono::seconds(1);
    }
    std::int64_t clock(HostId id) const { return time() + offsets[id]; }
    const router::Revocations& list(HostId id) const {
        return world.host(id).router->revocations();
    }
    bool reaches(HostId from, HostId to) const {
        return world.host(from).router->gossip().selected(world.host(to).name) != nullptr;
    }

    void certify(HostId id, std::int64_t duration_s, bool is_ephemeral = false) {
        Host& host = world.host(id);
        host.certificate = {
            .names = {host.name},
            .key = envelope::sha256_hex(base::as_bytes(host.name + std::to_string(time()))),
            .not_before = time(),
            .not_after = time() + duration_s,
            .claims = {.is_ephemeral = is_ephemeral, .token = envelope::sha256_hex({})}};
        const auto keys = HostRecords::keys_of(host.certificate, [this, id] { return clock(id); });
        host.records.set_keys(keys);
        if (host.router) {
            host.router->set_keys(keys, world.now());
            world.turn(id);
        }
    }
    void start(HostId id) { world.start(id, ++incarnation); }
    void start_all() {
        for (HostId id = 0; id < world.hosts(); ++id) {
            start(id);
        }
        pass(20);
    }
    void restart(HostId id) {
        world.crash(id, false);
        start(id);
        if (id == 0) {
            countdown = router::ExpiryCountdown(countdown.ages());
        }
    }
    static envelope::Revocation signed_by_ca(envelope::Revocation revocation) {
        revocation.statement = envelope::revocation_statement(revocation);
        revocation.signature = World::ca_signature;
        return revocation;
    }
    void publish(const envelope::Revocation& revocation) {
        REQUIRE(world.host(0).router->revoke(signed_by_ca(revocation), world.now()));
        world.turn(0);
    }
    void revoke(std::int64_t known_lifetime = lifetime) {
        const Host& host = world.host(stolen());
        envelope::Revocation revocation{
            .machine = host.name, .issued_until = clock(0), .keys = {host.certificate.key}};
        if (const auto expiry = router::choose_expiry(
                {.known = {host.certificate}, .lifetime = known_lifetime}, clock(0))) {
            revocation.keys.push_back(envelope::expiry_key(*expiry));
        }
        publish(revocation);
    }
    void pass(std::int64_t duration_s) {
        for (; duration_s > 0; --duration_s) {
            world.run_until(world.now() + std::chrono::seconds(1));
            if (const auto horizon = countdown.review(list(0), clock(0), world.now())) {
                publish(envelope::make_horizon(*horizon));
            }
        }
    }
    void check_members(std::size_t revocations) const {
        for (HostId id = 0; id < stolen(); ++id) {
            CAPTURE(id);
            REQUIRE(list(id).count() == revocations);
            REQUIRE(!reaches(id, stolen()));
            REQUIRE((id == 0 || reaches(id, 0)));
        }
    }

    base::Random random;
    World world;
    std::vector<std::int64_t> offsets;
    router::ExpiryCountdown countdown;
    std::uint64_t incarnation = 0;
};

}  // namespace

TEST_SUITE("sim.revocation_expiry") {
    TEST_CASE("no clock ends a revocation before its certificate, and right clocks end it later") {
        for (std::uint64_t seed = 1; seed <= JETWAY_SEEDS; ++seed) {
            CAPTURE(seed);
            ClockedMesh mesh(ClockedMesh::shaped("ring", 3 + seed % 4), seed);
            mesh.start_all();
            mesh.offsets[0] = seed % 2 == 0 ? 0 : ClockedMesh::lifetime;
            mesh.revoke(seed % 3 == 0 ? 3 : ClockedMesh::lifetime);  // it may have been shortened
            while (mesh.time() < mesh.world.host(mesh.stolen()).certificate.not_after) {
                const auto id = static_cast<HostId>(mesh.random.below(mesh.world.hosts()));
                mesh.offsets[id] =
                    (static_cast<std::int64_t>(mesh.random.below(4)) - 1) * ClockedMesh::year;
                if (mesh.random.below(2) == 0) {
                    mesh.restart(id);
                }
                mesh.pass(15);
                mesh.check_members(1);
            }
            std::ranges::fill(mesh.offsets, 0);
            mesh.pass(2 * ClockedMesh::lifetime);
            mesh.restart(mesh.stolen());
            mesh.pass(5);
            mesh.check_members(0);
        }
    }

    TEST_CASE("a horizon from a clock that is ahead ends nothing at the members") {
        ClockedMesh mesh(ClockedMesh::shaped("ring", 4), 1);
        mesh.start_all();
        mesh.offsets[0] = ClockedMesh::year;
        mesh.revoke();
        mesh.pass(2 * ClockedMesh::lifetime);
        CHECK(mesh.list(0).count() == 0);
        mesh.offsets[0] = 0;
        mesh.pass(70);
        mesh.check_members(1);
    }

    TEST_CASE("a member that was cut off with the stolen machine ends that link at the horizon") {
        ClockedMesh mesh(ClockedMesh::shaped("line", 3), 1);
        mesh.start_all();
        mesh.world.cut(0);
        mesh.revoke();
        mesh.pass(2 * ClockedMesh::lifetime);
        REQUIRE(mesh.reaches(1, mesh.stolen()));
        mesh.world.mend(0);
        mesh.pass(25);
        mesh.check_members(0);
    }

    TEST_CASE("a new machine takes more than 10,000 revocations, a few in each turn") {
        constexpr std::size_t count = 10'001;
        ClockedMesh mesh(ClockedMesh::shaped("line", 3), 1);
        for (std::size_t i = 0; i < count; ++i) {
            mesh.world.host(0).revocations.push_back(
                ClockedMesh::signed_by_ca({.machine = "ci-" + std::to_string(i)}));
        }
        mesh.start(0);
        mesh.start(1);
        std::size_t step_max = 0;
        for (int ms = 0; ms < 10'000; ++ms) {
            const std::size_t before = mesh.list(1).count();
            mesh.world.run_until(mesh.world.now() + std::chrono::milliseconds(1));
            step_max = std::max(step_max, mesh.list(1).count() - before);
        }
        CHECK(step_max <= 64);
        mesh.revoke();
        mesh.pass(1);
        mesh.check_members(count + 1);
    }

    TEST_CASE("a revoked machine dials every few minutes, and at once with a new certificate") {
        Topology pair = ClockedMesh::shaped("line", 2);
        pair.links[0].a_dials = pair.links[0].a == 1;
        pair.links[0].b_dials = pair.links[0].b == 1;
        ClockedMesh mesh(pair, 1);
        mesh.start_all();
        mesh.revoke(0);
        mesh.pass(1'200);
        const std::uint64_t refusals =
            mesh.world.host(1).router->traffic().find_link(mesh.world.host(0).name)->failed_dials;
        CHECK(refusals > 5);
        CHECK(refusals < 12);
        mesh.certify(1, ClockedMesh::year);
        mesh.pass(1);
        CHECK(mesh.reaches(0, 1));
    }

    TEST_CASE("nobody stores or probes the address of a revoked machine") {
        Network network = sites_of(std::vector<Place>(2));
        network.options.keeps_members = true;
        ClockedMesh mesh(network.topology, 1, network.options);
        mesh.start_all();
        mesh.world.crash(mesh.stolen(), false);
        const auto is_searched = [&mesh] {
            mesh.pass(20);
            const Host& hub = mesh.world.host(0);
            const std::string& name = mesh.world.host(mesh.stolen()).name;
            discovery::Membership copy = *hub.membership;
            const auto effects =
                copy.update(*hub.router, mesh.world.now() + std::chrono::minutes(1));
            return std::ranges::count(effects.probes, name, &discovery::Probe::expected) > 0 ||
                   std::ranges::count(copy.reached(), name, &discovery::KnownMachine::name) > 0;
        };
        CHECK(is_searched());
        mesh.revoke();
        CHECK(!is_searched());
    }

    TEST_CASE("ephemeral machines change neither the links nor the stored addresses of others") {
        constexpr HostId permanent = 4;
        for (std::uint64_t seed = 1; seed <= 3; ++seed) {
            CAPTURE(seed);
            Network network = sites_of(std::vector<Place>(24));
            network.options.keeps_members = true;
            ClockedMesh mesh(network.topology, seed, network.options);
            for (HostId id = 0; id < permanent; ++id) {
                mesh.start(id);
            }
            mesh.pass(60);
            const auto choices = [&mesh] {
                std::vector<std::vector<discovery::KnownMachine>> all;
                for (HostId id = 0; id < permanent; ++id) {
                    all.push_back(mesh.world.host(id).membership->links());
                    all.push_back(mesh.world.host(id).membership->reached());
                }
                return all;
            };
            const auto before = choices();
            for (int step = 0; step < 100; ++step) {
                const auto id = static_cast<HostId>(
                    permanent + mesh.random.below(mesh.world.hosts() - permanent));
                if (mesh.world.runs(id)) {
                    mesh.world.crash(id, mesh.random.below(2) == 0);
                } else {
                    mesh.certify(id, ClockedMesh::year, true);
                    mesh.start(id);
                }
                mesh.pass(1);
                REQUIRE((choices() == before));
            }
        }
    }
}

}  // namespace jetway::sim
