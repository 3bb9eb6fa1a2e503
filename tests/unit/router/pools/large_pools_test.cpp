// Pools with many machines: who is served, and what a job costs.
#include <algorithm>
#include <map>
#include <set>

#include "router/services/slots.h"
#include "tests/unit/router/pools/pool_peers.h"

namespace jetway::router::testing {

namespace {

// Each worker and each caller has a machine of its own, with a link to the hub.
struct StarFarm {
    StarFarm(std::size_t worker_count, std::size_t caller_count,
             const std::vector<std::string>& capabilities = {}) {
        mesh.add("hub", {}, with_pool);
        for (std::size_t i = 0; i < worker_count + caller_count; ++i) {
            const std::string machine = "m" + std::to_string(100 + i);
            mesh.add(machine, {"hub"}, with_pool);
            if (i < worker_count) {
                workers.push_back(&pool_worker(mesh, machine, 1, capabilities));
            } else {
                callers.push_back(&mesh.service(machine));
            }
        }
        mesh.wait(seconds(2));
    }

    void submit_each(std::size_t jobs) {
        for (Peer* caller : callers) {
            for (std::size_t i = 0; i < jobs; ++i) {
                submit(*caller, ++last_id);
            }
        }
        mesh.wait(milliseconds(100));
    }

    // In each round, every worker must have a job, and ends it. Returns the jobs of each caller.
    std::map<std::string, std::size_t> work(std::size_t rounds) {
        std::map<std::string, std::size_t> served;
        for (std::size_t round = 0; round < rounds; ++round) {
            for (Peer* worker : workers) {
                const Got job = worker->only();
                ++served[std::string(job.view().source)];
                complete(*worker, job);
            }
            mesh.wait(milliseconds(250));
        }
        return served;
    }

    Mesh mesh;
    std::vector<Peer*> workers;
    std::vector<Peer*> callers;
    std::uint64_t last_id = 0;
};

}  // namespace

TEST_SUITE("router.large_pools") {
    TEST_CASE("all callers are served at the same time, and equally") {
        StarFarm farm(16, 8);
        farm.submit_each(50);
        farm.work(1);
        const auto served = farm.work(2);
        CHECK(served.size() == 8);
        for (const auto& caller : served) {
            CHECK(caller.second == 4);
        }
    }

    TEST_CASE("a job takes no more envelopes in a larger pool") {
        const auto envelopes_per_worker = [](std::size_t workers) {
            StarFarm farm(workers, workers / 3);
            farm.submit_each(100);
            const std::uint64_t before = farm.mesh["hub"].forwarding().counters.forwarded;
            farm.work(16);
            return (farm.mesh["hub"].forwarding().counters.forwarded - before) / workers;
        };
        CHECK(envelopes_per_worker(30) <= envelopes_per_worker(6) * 11 / 10);
    }

    TEST_CASE("no caller starves while all workers but one are stuck") {
        StarFarm farm(16, 8);
        farm.submit_each(50);
        farm.workers.resize(1);
        CHECK(farm.work(40).size() == 8);
    }

    TEST_CASE("the last caller gets all workers, however long it has waited") {
        StarFarm farm(16, 8);
        farm.submit_each(100);
        for (std::size_t i = 1; i < farm.callers.size(); ++i) {
            farm.callers[i]->hang_up();
        }
        farm.mesh.wait(seconds(130));
        CHECK(farm.work(3).size() == 1);
    }

    TEST_CASE("no slot waits for a caller whose route has been suspect for seconds") {
        StarFarm farm(4, 8);
        farm.submit_each(100);
        for (int number = 105; number < 112; ++number) {
            farm.mesh.unreachable("hub", "m" + std::to_string(number));
        }
        farm.mesh.wait(seconds(5));
        farm.work(1);
        CHECK(farm.work(4).size() == 1);
    }

    TEST_CASE("a worker's router that was killed learns of the backlog again") {
        StarFarm farm(16, 1);
        farm.submit_each(50);
        farm.mesh.kill("m115");
        farm.mesh.add("m115", {"hub"}, with_pool);
        Peer& worker = pool_worker(farm.mesh, "m115");
        farm.mesh.wait(seconds(1));
        CHECK(worker.envelopes().size() == 1);
    }

    TEST_CASE("servers take the oldest request, but a backlog doesn't block other callers") {
        for (const bool is_backlog : {false, true}) {
            StarFarm farm(1, 2, {std::string(services::slots_marker)});
            for (std::uint64_t id = 1; id <= 6; ++id) {
                submit(*farm.callers[id < 6 ? 0 : 1], id);
                farm.mesh.wait(milliseconds(100));
            }
            farm.mesh.wait(seconds(is_backlog ? 21 : 5));
            CHECK(farm.work(5).size() == (is_backlog ? 2 : 1));
        }
    }
}

}  // namespace jetway::router::testing
