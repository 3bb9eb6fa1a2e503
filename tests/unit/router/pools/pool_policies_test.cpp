// Worker pools with splits, rules and breakers, and workers that leave.
#include "tests/unit/router/pools/pool_peers.h"

namespace jetway::router::testing {

namespace {

void set_farm_policy(Mesh& mesh, const std::string& policy) {
    ask(mesh, "a", asking("policy", {{"service", "farm"}, {"policy", policy}}));
    mesh.wait(milliseconds(200));
}

Peer& worker_of_version(Mesh& mesh, const std::string& at, const std::string& version) {
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.services = {{.name = "farm", .capabilities = {}, .version = version}};
    Peer& peer = mesh.connect(at);
    peer.say_hello(hello);
    mesh.wait(milliseconds(50));
    return peer;
}

void fail_job(Peer& worker, const Got& job) {
    const envelope::ErrorFields error{.code = "failed", .message = {}, .at = {}, .destination = {}};
    envelope::EnvelopeFields answer = fields(job.view().answer_to());
    answer.in_reply_to = job.view().id;
    answer.error = &error;
    worker.send(answer);
}

// Lets the worker fail every job for a second, and returns how many it has got.
std::size_t fail_all(Mesh& mesh, Peer& worker) {
    std::size_t count = 0;
    for (int step = 0; step < 100; ++step) {
        for (const Got& job : worker.envelopes()) {
            fail_job(worker, job);
            ++count;
        }
        mesh.wait(milliseconds(10));
    }
    return count;
}

}  // namespace

TEST_SUITE("router.pool_policies") {
    TEST_CASE("a job waits for its version, until the split changes or that version is gone") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& old = worker_of_version(mesh, "b", "v1");
        Peer& fresh = worker_of_version(mesh, "c", "v2");
        set_farm_policy(mesh, "split=v2:100");
        Peer& caller = mesh.service("a");
        for (std::uint64_t id = 1; id <= 3; ++id) {
            submit(caller, id);
        }
        mesh.wait(seconds(2));
        CHECK(fresh.envelopes().size() == 1);
        CHECK(old.envelopes().empty());
        set_farm_policy(mesh, "split=v1:100");
        complete(old, old.only());
        mesh.wait(milliseconds(100));
        complete(old, old.only());
        set_farm_policy(mesh, "split=v1:1,v2:9999");
        fresh.hang_up();
        submit(caller, 4);
        mesh.wait(seconds(2));
        CHECK(old.envelopes().size() == 1);
        const nlohmann::json at_b = ask(mesh, "b", asking("policy", {{"service", "farm"}}));
        const nlohmann::json at_c = ask(mesh, "c", asking("policy", {{"service", "farm"}}));
        CHECK(row(at_b["versions"], "version", "v2")["requests"] == 0);
        CHECK(row(at_c["versions"], "version", "v2")["failures"] == 1);
    }

    TEST_CASE("a worker that fails is ejected, also alone on its machine, and gets a trial later") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& good = pool_worker(mesh, "b");
        Peer& bad = pool_worker(mesh, "c");
        set_farm_policy(mesh, "breaker=errors:3,eject:10s");
        Peer& caller = mesh.service("a");
        for (std::uint64_t id = 1; id <= 30; ++id) {
            submit(caller, id);
        }
        CHECK(fail_all(mesh, bad) == 3);
        CHECK(ask(mesh, "c", asking("pools", {}))["workers"][0]["state"] == "ejected");
        mesh.wait(seconds(11));
        CHECK(fail_all(mesh, bad) == 1);
        CHECK(good.envelopes().size() == 1);
    }

    TEST_CASE("breakers never eject the last worker of a pool") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& one = pool_worker(mesh, "b");
        Peer& two = pool_worker(mesh, "c");
        set_farm_policy(mesh, "breaker=errors:2,max_ejected:100%");
        Peer& caller = mesh.service("a");
        for (std::uint64_t id = 1; id <= 20; ++id) {
            submit(caller, id);
        }
        std::size_t count = 0;
        for (int round = 0; round < 3; ++round) {
            count += fail_all(mesh, one) + fail_all(mesh, two);
        }
        CHECK(count == 20);
    }

    TEST_CASE("a job for one machine waits at its caller's router, and takes turns with others") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        Peer& caller = mesh.service("a");
        for (std::uint64_t id = 1; id <= 8; ++id) {
            submit(caller, id, 600'000, id <= 4 ? "farm" : "farm@c");
        }
        mesh.wait(milliseconds(100));
        CHECK(ask(mesh, "a", asking("pools", {}))["pools"][0]["waiting"] == 7);
        std::size_t for_machine = 0;
        for (int turn = 0; turn < 4; ++turn) {
            const Got job = worker.only();
            for_machine += job.view().destination == "farm@c" ? 1U : 0U;
            complete(worker, job);
            mesh.wait(milliseconds(100));
        }
        CHECK(for_machine == 2);
    }

    TEST_CASE("jobs wait while the only worker finishes, and then for its successor") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& leaving = pool_worker(mesh, "c");
        Peer& caller = mesh.service("a");
        submit(caller, 1);
        submit(caller, 2);
        mesh.wait(milliseconds(100));
        leaving.detach({"farm"});
        mesh.wait(seconds(60));
        withdraw(caller, 1);
        mesh.wait(milliseconds(100));
        CHECK(leaving.take(Kind::cancel).size() == 1);
        complete(leaving, leaving.only());
        leaving.hang_up();
        mesh.wait(seconds(4));
        submit(caller, 3);
        mesh.wait(seconds(1));
        CHECK(pool_worker(mesh, "c", 2).envelopes().size() == 2);
        CHECK(caller.only().view().error.empty());
    }
}

}  // namespace jetway::router::testing
