// Revocations and policies in simulated meshes, under partitions and restarts.
#include <doctest/doctest.h>

#include "envelope/digest.h"
#include "sim/world/world.h"

namespace jetway::sim {

namespace {

// A ring with chords, so that it holds together without any one machine. All have `web`.
struct CertifiedMesh {
    static Topology chorded_ring(std::size_t size, base::Random random) {
        Topology topology = *make_topology("ring", size, random);
        for (std::size_t i = 0; i < size / 3; ++i) {
            const auto a = static_cast<MachineId>(random.next() % size);
            const auto b = static_cast<MachineId>(random.next() % size);
            if (a != b && topology.link_between(a, b) == topology.links.size()) {
                topology.join(a, b);
            }
        }
        for (Link& link : topology.links) {
            link.latency = std::chrono::milliseconds(1 + random.next() % 40);
        }
        for (Machine& machine : topology.machines) {
            machine.services = {"web"};
        }
        return topology;
    }

    CertifiedMesh(std::size_t size, std::uint64_t seed)
        : random(seed), world(chorded_ring(size, base::Random(seed)), {}, seed) {
        for (HostId id = 0; id < size; ++id) {
            Host& host = world.host(id);
            host.certificate = {{host.name}, envelope::sha256_hex(base::as_bytes(host.name)), 100};
            host.has_state = true;
            start(id);
        }
        pass(std::chrono::seconds(3));
    }

    void start(HostId id) { world.start(id, ++incarnation); }
    void pass(base::Duration time) { world.run_until(world.now() + time); }
    HostId any_host() { return static_cast<HostId>(random.next() % world.hosts()); }
    bool reaches(HostId from, HostId to) const {
        return world.host(from).router->gossip().selected(world.host(to).name) != nullptr;
    }
    std::string policy_at(HostId id) {
        return world.host(id).router->table().service("web")->policy->text();
    }

    void revoke(HostId at, HostId whom, const base::Bytes& signature = World::ca_signature) {
        envelope::Revocation revocation{.machine = world.host(whom).name, .issued_until = 200};
        revocation.statement = envelope::revocation_statement(revocation);
        revocation.signature = signature;
        world.ask(at,
                  {.name = "certificates",
                   .texts = {{"revoke", envelope::base64(envelope::pack_revocation(revocation))}}});
    }
    void set_policy(HostId at, const std::string& policy) {
        world.ask(at, {.name = "policy", .texts = {{"service", "web"}, {"policy", policy}}});
    }
    void clear_policy(HostId at) {
        world.ask(at,
                  {.name = "decisions", .texts = {{"service", "web"}}, .flags = {{"clear", true}}});
    }

    // Cuts the mesh in two at a random place, stops some routers, and resets some links.
    void partition(HostId spared) {
        const std::size_t side = 1 + random.next() % (world.hosts() - 1);
        const HostId first = any_host();
        const auto is_inside = [&](HostId id) { return (id + first) % world.hosts() < side; };
        for (std::size_t link = 0; link < world.topology().links.size(); ++link) {
            const Link& ends = world.topology().links[link];
            if (is_inside(ends.a) != is_inside(ends.b)) {
                random.next() % 2 == 0 ? world.cut(link) : world.stall(link, true, true);
            } else if (random.next() % 4 == 0) {
                world.reset(link, true);
            }
        }
        if (const HostId victim = any_host(); victim != spared && world.runs(victim)) {
            world.crash(victim, random.next() % 2 == 0);
        }
    }
    void heal() {
        for (std::size_t link = 0; link < world.topology().links.size(); ++link) {
            world.mend(link);
        }
        for (HostId id = 0; id < world.hosts(); ++id) {
            if (!world.host(id).router) {
                start(id);
            }
        }
        pass(std::chrono::seconds(25));
    }
    void restart_all() {
        for (HostId id = 0; id < world.hosts(); ++id) {
            world.crash(id, false);
        }
        heal();
    }

    // The members reach each other, and nobody reaches `revoked` or is reached by it.
    void check_only_out(HostId revoked) const {
        for (HostId from = 0; from < world.hosts(); ++from) {
            for (HostId to = 0; to < world.hosts(); ++to) {
                CAPTURE(from);
                CAPTURE(to);
                REQUIRE(reaches(from, to) == (from != to && from != revoked && to != revoked));
            }
        }
    }

    base::Random random;
    World world;
    std::uint64_t incarnation = 0;
};

constexpr std::uint64_t record_seeds = JETWAY_SEEDS;

}  // namespace

TEST_SUITE("sim.records") {
    TEST_CASE("a revoked machine is out everywhere within 2 s") {
        for (std::uint64_t seed = 1; seed <= record_seeds; ++seed) {
            CAPTURE(seed);
            CertifiedMesh mesh(4 + seed % 20, seed);
            const auto revoked = static_cast<HostId>(1 + seed % (mesh.world.hosts() - 1));
            mesh.revoke(0, revoked);
            mesh.pass(std::chrono::seconds(2));
            mesh.check_only_out(revoked);
        }
    }

    TEST_CASE("a revocation during a partition holds after it, and after all have restarted") {
        for (std::uint64_t seed = 1; seed <= record_seeds; ++seed) {
            CAPTURE(seed);
            CertifiedMesh mesh(4 + seed % 9, seed);
            const auto revoked = static_cast<HostId>(1 + seed % (mesh.world.hosts() - 1));
            mesh.partition(0);
            mesh.pass(std::chrono::milliseconds(mesh.random.next() % 20'000));
            mesh.revoke(0, revoked);
            mesh.pass(std::chrono::milliseconds(mesh.random.next() % 100));
            mesh.world.crash(0, true);
            mesh.heal();
            mesh.check_only_out(revoked);
            mesh.restart_all();
            mesh.check_only_out(revoked);
        }
    }

    TEST_CASE("only the CA revokes, and a later certificate lets the name in again") {
        CertifiedMesh mesh(5, 1);
        mesh.revoke(0, 2, {'n', 'o'});
        mesh.pass(std::chrono::seconds(2));
        CHECK(mesh.reaches(0, 2));
        mesh.revoke(0, 2);
        mesh.pass(std::chrono::seconds(2));
        mesh.check_only_out(2);
        mesh.world.host(2).certificate.not_before = 201;
        mesh.pass(std::chrono::seconds(10));
        CHECK(mesh.reaches(0, 2));
    }

    TEST_CASE("commands on both sides of partitions end in one policy, and the next command wins") {
        const std::vector<std::string> policies{"random", "weighted", "least-conn", "fastest"};
        for (std::uint64_t seed = 1; seed <= record_seeds; ++seed) {
            CAPTURE(seed);
            CertifiedMesh mesh(4 + seed % 9, seed);
            for (int round = 0; round < 6; ++round) {
                if (round % 3 == 0) {
                    mesh.partition(0);
                }
                const std::size_t choice = mesh.random.next() % (policies.size() + 1);
                choice < policies.size() ? mesh.set_policy(mesh.any_host(), policies[choice])
                                         : mesh.clear_policy(mesh.any_host());
                mesh.pass(std::chrono::milliseconds(mesh.random.next() % 9'000));
            }
            const auto check_all_have = [&mesh](const std::string& policy) {
                for (HostId id = 0; id < mesh.world.hosts(); ++id) {
                    REQUIRE((!mesh.world.runs(id) || mesh.policy_at(id) == policy));
                }
            };
            mesh.heal();
            const std::string agreed = mesh.policy_at(0);
            check_all_have(agreed);
            mesh.restart_all();
            check_all_have(agreed);

            const HostId setter = mesh.any_host();
            mesh.set_policy(setter, "round-robin split=v1:100");
            mesh.pass(std::chrono::seconds(1));
            mesh.world.crash(setter, true);
            mesh.pass(std::chrono::seconds(20));
            check_all_have("round-robin split=v1:100");
            mesh.clear_policy(setter == 0 ? 1 : 0);
            mesh.heal();  // the setter comes back with its stored copy
            check_all_have("nearest");
        }
    }

    TEST_CASE("without state, a policy lasts as long as any one router does") {
        CertifiedMesh mesh(6, 2);
        mesh.set_policy(0, "least-conn");
        for (HostId id = 0; id < 6; ++id) {
            mesh.pass(std::chrono::seconds(3));
            mesh.world.host(id).has_state = false;
            mesh.world.crash(id, false);
            mesh.start(id);
        }
        mesh.pass(std::chrono::seconds(3));
        CHECK(mesh.policy_at(5) == "least-conn");
    }

    TEST_CASE("thousands of records reach a router that was offline") {
        CertifiedMesh mesh(3, 3);
        mesh.world.crash(1, false);
        services::Decisions many;
        for (int i = 0; i < 5'000; ++i) {
            many.policies.push_back({"s" + std::to_string(i), 1, "gone", "random"});
        }
        mesh.world.host(1).decisions = many;
        mesh.heal();
        CHECK(mesh.world.host(0).router->services().policies().records().size() == 5'000);
    }
}

}  // namespace jetway::sim
