// Worker pools, cancellation, and `service@**`.
#include "base/random.h"
#include "tests/unit/router/asking.h"
#include "tests/unit/router/pools/pool_peers.h"

namespace jetway::router::testing {

TEST_SUITE("router.pools") {
    TEST_CASE("an answer or a cancellation may write the id of its job in another width") {
        const std::vector<std::pair<Bytes, Bytes>> widths = {{{0xce, 0, 0, 0, 1}, {1}},
                                                             {{0xd0, 1}, {1}},
                                                             {{0xd9, 1, 'x'}, {0xa1, 'x'}},
                                                             {{0xc5, 0, 1, 9}, {0xc4, 1, 9}}};
        for (const auto& [wide, narrow] : widths) {
            Mesh mesh;
            line(mesh, with_pool);
            Peer& worker = pool_worker(mesh, "c");
            Peer& caller = mesh.service("a");
            envelope::EnvelopeFields job = fields("farm");
            job.id = wide;
            caller.send(job);
            submit(caller, 2);
            mesh.wait(milliseconds(50));
            const Got first = worker.only();
            envelope::EnvelopeFields answer = fields(first.view().answer_to());
            answer.in_reply_to = narrow;
            worker.send(answer);
            mesh.wait(milliseconds(50));
            CHECK(caller.only().view().error.empty());
            CHECK(worker.envelopes().size() == 1);  // its slot was free for the second job

            caller.send(job);
            Bytes cancel;
            envelope::Packer(cancel).map(2).text("destination").text("farm").text("id").raw(narrow);
            caller.say(Kind::cancel, cancel);
            mesh.wait(milliseconds(50));
            CHECK(caller.only().error().message == "its caller has cancelled it");
        }
    }

    TEST_CASE("no slot is kept for a machine that may not call the pool") {
        Mesh mesh;
        line(mesh, with_pool, [](Options& options) {
            with_pool(options);
            options.access.rules = {{"farm", std::vector<std::string>{"c"}}};
        });
        Peer& worker = pool_worker(mesh, "c");
        Peer& excluded = mesh.service("a");  // its file has no rules
        submit(excluded, 1);
        submit(excluded, 2);
        mesh.wait(milliseconds(50));
        CHECK(excluded.envelopes().at(0).error().code == "forbidden");
        submit(mesh.service("c"), 3);
        mesh.wait(milliseconds(50));
        CHECK(worker.envelopes().size() == 1);
    }

    TEST_CASE("the jobs that wait are sent when the service gets another policy") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        for (const char* machine : {"a", "c"}) {
            Peer& caller = mesh.service(machine);
            for (std::uint64_t id = 1; id <= 10; ++id) {
                submit(caller, id);
            }
        }
        mesh.wait(milliseconds(50));
        CHECK(worker.envelopes().size() == 1);
        ask(mesh, "c", asking("policy", {{"service", "farm"}, {"policy", "nearest"}}));
        mesh.wait(milliseconds(50));
        CHECK(worker.envelopes().size() == 19);
    }

    TEST_CASE("a job waits until any worker has a free slot") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& near = pool_worker(mesh, "a");
        Peer& far = pool_worker(mesh, "c", 2);
        Peer& caller = mesh.service("a");
        for (std::uint64_t id = 1; id <= 5; ++id) {
            submit(caller, id);
        }
        mesh.run();
        CHECK(near.envelopes().size() == 1);
        const std::vector<Got> jobs = far.envelopes();
        REQUIRE(jobs.size() == 2);
        mesh.wait(seconds(20));
        CHECK(far.envelopes().empty());
        complete(far, jobs.front());
        mesh.run();
        CHECK(caller.only().view().error.empty());
        CHECK(far.only().view().timeout_ms <= 580'000);
        CHECK(near.envelopes().empty());
    }

    TEST_CASE("no slot is idle while a job waits, and no worker has more jobs than slots") {
        for (std::uint64_t seed = 1; seed <= 40; ++seed) {
            CAPTURE(seed);
            base::Random random(seed);
            Mesh mesh;
            line(mesh, with_pool);
            struct Worker {
                Peer* peer;
                std::uint32_t slots;
                std::vector<Got> jobs;
            };
            std::vector<Worker> workers;
            std::vector<Peer*> callers;
            std::size_t slots = 0;
            for (const char* machine : {"a", "b", "c"}) {
                callers.push_back(&mesh.service(machine));
                for (std::uint64_t i = random.below(3) + (workers.empty() ? 1 : 0); i > 0; --i) {
                    const auto own = static_cast<std::uint32_t>(1 + random.below(3));
                    workers.push_back({&pool_worker(mesh, machine, own), own, {}});
                    slots += own;
                }
            }
            mesh.choose = [&random](std::size_t events) { return random.below(events); };
            std::size_t submitted = 0;
            std::size_t answered = 0;
            for (int step = 0; step < 60 || answered < submitted; ++step) {
                for (std::uint64_t i = step < 60 ? random.below(4) : 0; i > 0; --i) {
                    submit(*callers[random.below(callers.size())], ++submitted);
                }
                for (Worker& worker : workers) {
                    if (!worker.jobs.empty() && random.below(3) == 0) {
                        complete(*worker.peer, worker.jobs.back());
                        worker.jobs.pop_back();
                    }
                }
                mesh.run();
                for (Peer* caller : callers) {
                    for (const Got& answer : caller->envelopes()) {
                        REQUIRE(answer.view().error.empty());
                        ++answered;
                    }
                }
                std::size_t running = 0;
                for (Worker& worker : workers) {
                    std::ranges::copy(worker.peer->envelopes(), std::back_inserter(worker.jobs));
                    REQUIRE(worker.jobs.size() <= worker.slots);
                    running += worker.jobs.size();
                }
                REQUIRE(running == std::min(slots, submitted - answered));
            }
        }
    }

    TEST_CASE("the machines of callers take turns") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        Peer& greedy = mesh.service("c");
        Peer& modest = mesh.service("a");
        for (std::uint64_t id = 1; id <= 50; ++id) {
            submit(greedy, id);
        }
        submit(modest, 1);
        for (int i = 0; i < 4; ++i) {
            mesh.run();
            complete(worker, worker.only());
        }
        mesh.run();
        CHECK(modest.envelopes().size() == 1);
    }

    TEST_CASE("callers hear at once that their worker has died, and waiting jobs go to the next") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        Peer& caller = mesh.service("a");
        submit(caller, 1);
        submit(caller, 2);
        mesh.run();
        worker.hang_up();
        mesh.run();
        CHECK(caller.error() == "link-lost");
        CHECK(pool_worker(mesh, "b").envelopes().size() == 1);
        mesh.kill("b");
        mesh.wait(seconds(20));
        CHECK(caller.error() == "link-lost");
    }

    TEST_CASE("a job is cancelled when its caller's machine dies") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        submit(mesh.service("a"), 1);
        mesh.run();
        REQUIRE(worker.envelopes().size() == 1);
        mesh.kill("a");
        mesh.wait(seconds(30));
        CHECK(worker.take(Kind::cancel).size() == 1);
    }

    TEST_CASE("a running job waits for a relay that restarts") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        Peer& caller = mesh.service("a");
        submit(caller, 1);
        mesh.run();
        const Got job = worker.only();
        mesh["b"].announce_stop(mesh.now);
        mesh.wait(milliseconds(100));
        mesh["b"].begin_shutdown(mesh.now);
        mesh.wait(milliseconds(100));
        mesh["b"].end_shutdown(mesh.now);
        mesh.run();
        mesh.kill("b");
        mesh.wait(seconds(1));
        CHECK(caller.envelopes().empty());
        SUBCASE("it comes back") {
            mesh.add("b", {"c"});
            mesh.wait(seconds(10));
            CHECK(worker.take(Kind::cancel).empty());
            complete(worker, job);
            mesh.run();
            CHECK(caller.only().view().error.empty());
        }
        SUBCASE("it stays away") {
            mesh.wait(seconds(19));
            CHECK(caller.error() == "link-lost");
            mesh.wait(seconds(6));
            CHECK(worker.take(Kind::cancel).size() == 1);
        }
    }

    TEST_CASE("waiting has bounds: the timeout, the queue's size, and the end of all workers") {
        Mesh mesh;
        line(mesh, [](Options& options) {
            with_pool(options);
            options.terminal.queue = 64U << 10U;
        });
        Peer& worker = pool_worker(mesh, "c");
        Peer& caller = mesh.service("a");
        submit(caller, 1);
        submit(caller, 2, 100);
        mesh.wait(milliseconds(101));
        CHECK(caller.error() == "timeout");
        complete(worker, worker.only());
        mesh.run();
        CHECK(worker.envelopes().empty());
        CHECK(caller.envelopes().size() == 1);
        for (std::uint64_t id = 3; id < 303; ++id) {
            submit(caller, id);
        }
        mesh.run();
        CHECK(caller.take(Kind::hold).size() == 1);
        worker.hang_up();
        mesh.wait(seconds(6));
        CHECK(caller.envelopes().size() == 300);
        CHECK(mesh["a"].farm().pools().empty());
    }

    TEST_CASE("a capability, or a machine's name, narrows the workers") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& plain = pool_worker(mesh, "b");
        Peer& able = pool_worker(mesh, "c", 1, {"gpu"});
        Peer& caller = mesh.service("a");
        submit(caller, 1, 60'000, "?gpu");
        submit(caller, 2, 60'000, "?gpu");
        submit(caller, 3, 60'000, "farm@c");
        for (int i = 0; i < 3; ++i) {
            mesh.run();
            complete(able, able.only());
        }
        CHECK(plain.envelopes().empty());
    }

    TEST_CASE("a cancelled job never starts, and a running one hears of it") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        Peer& caller = mesh.service("a");
        for (std::uint64_t id = 1; id <= 4; ++id) {
            submit(caller, id);
        }
        withdraw(caller, 2);
        mesh.run();
        CHECK(worker.take(Kind::cancel).empty());
        withdraw(caller, 1);
        mesh.run();
        CHECK(worker.take(Kind::cancel).size() == 1);
        complete(worker, worker.only());
        mesh.run();
        const Got third = worker.only();
        CHECK(std::ranges::equal(third.view().id, number(3)));
        caller.hang_up();
        mesh.run();
        CHECK(worker.take(Kind::cancel).size() == 1);
        complete(worker, third);
        mesh.wait(seconds(1));
        CHECK(worker.error() == "no-route");  // for its answer; the fourth job doesn't come
    }

    TEST_CASE("without a pool, CANCEL reaches the instances that understand it") {
        Mesh mesh;
        line(mesh);
        Peer& worker = pool_worker(mesh, "c");
        Peer& old = mesh.service("b", {"farm"});
        Peer& caller = mesh.service("a");
        mesh.wait(milliseconds(50));
        withdraw(caller, 1);
        mesh.run();
        CHECK(worker.take(Kind::cancel).size() == 1);
        CHECK(old.take(Kind::cancel).empty());
        CHECK(old.envelopes().empty());
        CHECK(caller.envelopes().empty());
    }

    TEST_CASE("`service@**` reaches every instance once") {
        Mesh mesh;
        line(mesh);
        std::vector<Peer*> listeners;
        for (const char* machine : {"a", "a", "b", "c", "c", "c"}) {
            listeners.push_back(&mesh.service(machine, {"ev"}));
        }
        mesh.wait(milliseconds(50));
        mesh.service("a").send("ev@**");
        mesh.run();
        for (Peer* listener : listeners) {
            CHECK(listener->envelopes().size() == 1);
        }
    }
}

}  // namespace jetway::router::testing
