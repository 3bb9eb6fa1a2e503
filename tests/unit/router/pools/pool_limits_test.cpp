// Jobs that a pool can't take: its queue is full, its workers are too far away, or a rule forbids them.
#include "tests/unit/router/pools/pool_peers.h"

namespace jetway::router::testing {

namespace {

constexpr std::size_t pool_queue_bytes = 64'000;

// The caller at `a` sends jobs of 1,000 bytes to a worker with one slot at `c`.
struct Backlog {
    Backlog() {
        const auto small_pool = [](Options& options) {
            with_pool(options);
            options.terminal.queue = pool_queue_bytes;
        };
        line(mesh, small_pool, small_pool);
        worker = &pool_worker(mesh, "c");
        caller = &mesh.service("a");
    }

    void send() { caller->send("farm", std::string(1'000, 'x'), ++sent); }
    void send_until_held() {
        while (caller->take(Kind::hold).empty()) {
            REQUIRE(sent < 10'000);
            send();
            mesh.run();
        }
    }
    void finish_one() {
        complete(*worker, worker->only());
        mesh.wait(milliseconds(5));
    }
    std::size_t waiting_bytes() { return mesh["a"].farm().pools().backlogs()["farm"].bytes; }

    Mesh mesh;
    Peer* worker = nullptr;
    Peer* caller = nullptr;
    std::uint64_t sent = 0;
};

std::size_t errors_at_once(Mesh& mesh, Peer& caller, const std::string& code) {
    for (std::uint64_t id = 1; id <= 20; ++id) {
        submit(caller, id);
    }
    mesh.wait(milliseconds(200));
    return static_cast<std::size_t>(std::ranges::count_if(caller.envelopes(), [&](const Got& got) {
        return !got.view().error.empty() && got.error().code == code;
    }));
}

}  // namespace

TEST_SUITE("router.pool_limits") {
    TEST_CASE("a full pool holds its sender, and refuses none of its jobs") {
        Backlog pool;
        std::size_t finished = 0;
        for (int round = 0; round < 20; ++round) {
            pool.send_until_held();
            REQUIRE(pool.waiting_bytes() >= pool_queue_bytes);  // a shorter queue holds nobody
            for (; pool.caller->take(Kind::resume).empty(); ++finished) {
                pool.finish_one();
            }
            REQUIRE(pool.waiting_bytes() > 0);  // the worker is never idle
        }
        for (; finished < pool.sent; ++finished) {
            pool.finish_one();
        }
        CHECK(pool.sent * 1'000 > 2 * pool_queue_bytes);
        CHECK(pool.caller->envelopes().size() == pool.sent);
        CHECK(refused(pool.mesh, Refusal::overloaded) == 0);
    }

    TEST_CASE("a worker that fills its own pool is not told to hold its answers") {
        Backlog pool;
        for (std::uint64_t id = 1; id <= 100; ++id) {
            pool.worker->send("farm@c", std::string(1'000, 'x'), id);
            pool.mesh.run();
        }
        CHECK(pool.mesh["c"].farm().pools().backlogs()["farm"].bytes >= pool_queue_bytes);
        CHECK(pool.worker->take(Kind::hold).empty());
        CHECK(refused(pool.mesh, Refusal::overloaded) == 0);
    }

    TEST_CASE("a pool has room for a large job from each of several senders that it holds") {
        Backlog pool;
        pool.send_until_held();
        for (int i = 0; i < 12; ++i) {
            Peer& other = pool.mesh.service("a");
            other.send("farm", std::string(pool_queue_bytes / 2, 'x'));
            pool.mesh.run();
            REQUIRE(other.take(Kind::hold).size() == 1);
        }
        CHECK(refused(pool.mesh, Refusal::overloaded) == 0);
    }

    TEST_CASE("`pools` and the log say that a pool is full") {
        Backlog pool;
        pool.send();
        CHECK(ask(pool.mesh, "a", asking("pools", {}))["pools"][0]["full"] == false);
        pool.send_until_held();
        pool.mesh.wait(seconds(5));
        CHECK(ask(pool.mesh, "a", asking("pools", {}))["pools"][0]["full"] == true);
        CHECK(std::ranges::count(pool.mesh.reports("a"), base::event::held, &base::Report::event) ==
              1);
    }

    TEST_CASE("the hold of a pool outlasts long jobs, and the end of other holds") {
        Backlog pool;
        pool.send_until_held();
        Peer& slow = pool.mesh.service("a", {"slow"});
        slow.reading = false;
        Peer& other = pool.mesh.service("a");
        while (other.take(Kind::hold).empty()) {
            other.send("slow", std::string(1'000, 'x'));
        }
        Peer& second = pool.mesh.service("a", {"second"});
        second.reading = false;
        while (other.take(Kind::hold).empty()) {
            other.send("second", std::string(1'000, 'x'));
        }
        slow.reading = true;
        pool.mesh.wait(seconds(1));
        REQUIRE(other.take(Kind::resume).size() == 1);
        pool.mesh.wait(4 * Options().terminal.hold_timeout);
        CHECK(pool.caller->take(Kind::resume).empty());
    }

    TEST_CASE("a sender that ignores a pool's hold is not read, and at last refused") {
        Backlog pool;
        pool.send_until_held();
        for (int i = 0; i < 600; ++i) {
            pool.send();
            pool.mesh.run();
        }
        REQUIRE(pool.mesh.unread("a") > 0);
        CHECK(refused(pool.mesh, Refusal::overloaded) == 0);
        pool.mesh.wait(Options().terminal.hold_timeout);
        CHECK(pool.mesh.unread("a") == 0);
        CHECK(refused(pool.mesh, Refusal::overloaded) > 0);
        CHECK(pool.waiting_bytes() < 8 * pool_queue_bytes + 2'000);
    }

    TEST_CASE("a pool that loses its last worker lets its senders go on") {
        Backlog pool;
        pool.send_until_held();
        pool.worker->hang_up();
        pool.mesh.wait(seconds(15));
        CHECK(pool.caller->take(Kind::resume).size() == 1);
        CHECK(pool.caller->envelopes().size() == pool.sent);
    }

    TEST_CASE("a job for a named machine without a worker gets no-instance") {
        Mesh mesh;
        line(mesh, with_pool, with_pool);
        pool_worker(mesh, "b");
        Peer& caller = mesh.service("a");
        REQUIRE(mesh["c"].table().service("farm")->listed_here);
        submit(caller, 1, 600'000, "farm@c");
        mesh.wait(milliseconds(200));
        CHECK(caller.error() == "no-instance");
    }

    TEST_CASE("jobs for workers beyond the hop limit get hop-limit at once") {
        Mesh mesh;
        const auto near_only = [](Options& options) {
            with_pool(options);
            options.hop_limit = 2;
        };
        line(mesh, near_only, near_only);
        Peer& far = pool_worker(mesh, "c");
        Peer& caller = mesh.service("a");
        REQUIRE(mesh["a"].table().machine("c")->hops == 2);
        CHECK(errors_at_once(mesh, caller, "hop-limit") == 20);

        Peer& near = pool_worker(mesh, "b");
        CHECK(errors_at_once(mesh, caller, "hop-limit") == 0);
        CHECK(near.envelopes().size() == 1);
        CHECK(far.envelopes().empty());
    }

    TEST_CASE("jobs get hop-limit at once if only the way back is too long, and block no slot") {
        Mesh mesh;
        line(mesh, with_pool, [](Options& options) {
            with_pool(options);
            options.hop_limit = 2;
        });
        Peer& far = pool_worker(mesh, "c");
        Peer& caller = mesh.service("a");
        CHECK(errors_at_once(mesh, caller, "hop-limit") == 20);
        CHECK(errors_at_once(mesh, mesh.service("b"), "hop-limit") == 0);
        CHECK(far.envelopes().size() == 1);

        Peer& near = pool_worker(mesh, "b");
        CHECK(errors_at_once(mesh, caller, "hop-limit") == 0);
        CHECK(near.envelopes().size() == 1);
    }

    TEST_CASE("jobs get forbidden at once, also if only the workers' routers have the rule") {
        std::string allowed;
        SUBCASE("it excludes the caller") {
            allowed = "c";
        }
        SUBCASE("it needs a tunnel") {
            allowed = "a";
        }
        Mesh mesh;
        line(mesh, with_pool, [&allowed](Options& options) {
            with_pool(options);
            options.access.rules = {{"farm", std::vector{allowed}}};
        });
        pool_worker(mesh, "b");
        pool_worker(mesh, "c");
        REQUIRE(mesh["a"].options().access.empty());
        CHECK(errors_at_once(mesh, mesh.service("a"), "forbidden") == 20);
    }

    TEST_CASE("jobs wait for a machine that allows them, although another one forbids them") {
        Mesh mesh;
        line(mesh, with_pool, [](Options& options) {
            with_pool(options);
            if (options.machine == "b") {
                options.access.rules = {{"farm", std::vector<std::string>{"c"}}};
            }
        });
        Peer& forbidden = pool_worker(mesh, "b");
        Peer& allowed = pool_worker(mesh, "c");
        CHECK(errors_at_once(mesh, mesh.service("a"), "forbidden") == 0);
        CHECK(forbidden.envelopes().empty());
        CHECK(allowed.envelopes().size() == 1);
    }

    TEST_CASE("a job with a forbidden replyTo doesn't wait for a slot") {
        Mesh mesh;
        const auto guarded = [](Options& options) {
            with_pool(options);
            options.access.rules = {{"vault", std::vector<std::string>{"c"}}};
        };
        line(mesh, guarded, guarded);
        Peer& worker = pool_worker(mesh, "a");
        Peer& caller = mesh.service("a");
        submit(caller, 1);
        REQUIRE(worker.envelopes().size() == 1);
        const Bytes id = number(2);
        envelope::EnvelopeFields job = fields("farm", {}, "vault");
        job.id = id;
        caller.send(job);
        CHECK(caller.error() == "forbidden");
    }
}

}  // namespace jetway::router::testing
