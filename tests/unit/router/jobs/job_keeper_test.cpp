// The options of pools, and the bounds of what routers keep for jobs.
#include "router/handover.h"
#include "tests/unit/router/pools/pool_peers.h"

namespace jetway::router::testing::jobs {

namespace {

constexpr std::size_t queue_bytes = std::size_t{64} << 10U;

// Each of a, c, d and e has its only link to b.
struct Star : Mesh {
    explicit Star(const std::string& policy) {
        const auto small = [](Options& options) { options.terminal.queue = queue_bytes; };
        add("b", {}, small);
        for (const char* name : {"a", "c", "d", "e"}) {
            add(name, {"b"}, small);
        }
        wait(seconds(1));
        Peer& first = pool_worker(*this, "a");
        ask(*this, "a", asking("policy", {{"service", "farm"}, {"policy", policy}}));
        first.hang_up();
        wait(seconds(10));
        caller = &service("a");
    }

    void hairpin(const std::string& data) {
        envelope::EnvelopeFields job = fields("farm", {}, "collect");
        const Bytes raw = text(data);
        job.data = raw;
        caller->send(job);
        wait(milliseconds(50));
    }
    void answer(Peer& worker, const Got& job, const envelope::ErrorFields* error = nullptr) {
        envelope::EnvelopeFields reply = fields(job.view().answer_to());
        reply.in_reply_to = job.view().id;
        reply.data = job.view().data;
        reply.error = error;
        worker.send(reply);
        wait(milliseconds(50));
    }
    const JobKeeper& keeper(const std::string& at) { return (*this)[at].farm().jobs(); }

    // For the notices that no honest router would send.
    WorkerPools& pools(const std::string& at) {
        return const_cast<WorkerPools&>((*this)[at].farm().pools());
    }

    Peer* caller = nullptr;
};

int attempt_of(const Got& job) {
    return nlohmann::json::from_msgpack(job.body).value("attempt", 1);
}

}  // namespace

TEST_SUITE("router.jobs") {
    TEST_CASE("an empty pool refuses a job at once, unless it has `wait`") {
        Star plain("pool");
        submit(*plain.caller, 1);
        CHECK(plain.caller->error() == "no-instance");

        Star mesh("pool wait=1m");
        submit(*mesh.caller, 1);
        submit(*mesh.caller, 2, 20'000);
        mesh.wait(seconds(50));
        CHECK(mesh.caller->error() == "timeout");
        submit(*mesh.caller, 3, 600'000, "farm@c");
        mesh.wait(seconds(50));
        CHECK(mesh.caller->error() == "no-instance");
        CHECK(std::ranges::equal(pool_worker(mesh, "c").only().view().id, number(3)));
    }

    TEST_CASE("queued hairpins wait while their machine is offline, and a request says why not") {
        Star mesh("pool");
        Peer& collector = mesh.service("d", {"collect"});
        Peer& worker = pool_worker(mesh, "c");
        mesh.hairpin("running");
        mesh.hairpin("queued");
        submit(*mesh.caller, 1);
        mesh.unreachable("a", "b");
        mesh.wait(seconds(90));
        CHECK(mesh.caller->only().error().message.starts_with("this machine can't reach"));
        mesh.answer(worker, worker.only());
        CHECK(collector.only().data() == "running");
        SUBCASE("the worker is still there") {
            mesh.mend("a", "b");
            mesh.wait(seconds(60));
            mesh.answer(worker, worker.only());
            CHECK(collector.only().data() == "queued");
        }
        SUBCASE("the worker has gone meanwhile") {
            mesh.kill("c");
            mesh.mend("a", "b");
            mesh.wait(seconds(60));
            CHECK(collector.error() == "no-instance");
        }
    }

    TEST_CASE("a former worker can't conclude a job") {
        Star mesh("pool reruns=1 wait=1m");
        Peer& first = pool_worker(mesh, "c");
        submit(*mesh.caller, 1);
        first.hang_up();
        mesh.wait(seconds(1));
        OwnedJobs& owned = mesh.pools("a").keeper().owned();
        REQUIRE(owned.jobs().size() == 1);
        owned.on_note({"c", true}, {JobNote::Verb::concluded, owned.jobs().begin()->first},
                      mesh.now);
        CHECK(attempt_of(pool_worker(mesh, "d").only()) == 2);
    }

    TEST_CASE("one machine's wants leave room for the queues of others") {
        Star mesh("pool");
        Peer& worker = pool_worker(mesh, "c");
        for (int i = 0; i < 4'096; ++i) {
            mesh.pools("c").on_notice({envelope::notice::pool_want, "d", std::to_string(i), 1},
                                      mesh.now);
        }
        submit(*mesh.caller, 1);
        CHECK(worker.envelopes().size() == 1);
    }

    TEST_CASE("one machine's searches leave room for the attempts of others") {
        Star mesh("pool");
        JobAttempts& attempts = mesh.pools("c").keeper().attempts();
        const auto search = [&](const std::string& owner, JobId id) {
            JobNote note{JobNote::Verb::search, id};
            note.searched.emplace(JobTicket{.attempt = id}, JobRequest{.source = "x@" + owner});
            attempts.on_note({owner}, note, mesh.now);
            return attempts.all().contains(id);
        };
        JobId id = 1;
        while (search("d", id)) {
            ++id;
        }
        CHECK(search("a", id));
    }

    TEST_CASE("a client may write nil for optional keys, and no receiver sees them") {
        Star mesh("pool");
        Peer& worker = pool_worker(mesh, "c");
        nlohmann::json job = {{"destination", "farm"}, {"id", 7}, {"data", nullptr}};
        for (const char* key :
             {"source", "replyTo", "inReplyTo", "headers", "timeoutMs", "error"}) {
            job[key] = nullptr;
        }
        mesh.caller->say(Kind::envelope, nlohmann::json::to_msgpack(job));
        const Got got = worker.only();
        CHECK(envelope::without_nil_keys(got.body).empty());
        CHECK(got.view().data.size() == 1);
        CHECK(envelope::read_cancel_of_client(nlohmann::json::to_msgpack(job)).has_value());
        CHECK(envelope::read_work(nlohmann::json::to_msgpack({{"jobs", nullptr}})).has_value());
        CHECK(mesh.caller->ask("router", request("status", nullptr)).view().error.empty());

        job["headers"] = 1;
        mesh.caller->say(Kind::envelope, nlohmann::json::to_msgpack(job));
        const Got refusal = mesh.caller->only();
        CHECK(refusal.error().code == "bad-envelope");
        CHECK(std::ranges::equal(refusal.view().in_reply_to, number(7)));
    }

    TEST_CASE("a pool outlasts the only machine whose file has its policy") {
        Mesh mesh;
        mesh.add("a");
        mesh.add("b", {"a"}, with_pool);
        mesh.wait(seconds(1));
        pool_worker(mesh, "b", 1, {"gpu"});
        mesh.cut("a", "b");
        mesh.wait(seconds(5));
        Peer& caller = mesh.service("a");
        for (const char* to : {"farm", "farm@b", "?gpu"}) {
            submit(caller, 1, 600'000, to);
        }
        mesh.wait(seconds(10));
        CHECK(caller.envelopes().empty());
        mesh.wait(seconds(10));
        CHECK(caller.envelopes().size() == 3);
        submit(caller, 2);
        CHECK(caller.error() == "no-instance");
    }

    TEST_CASE("a job that keeps killing workers ends with an error that names them") {
        Star mesh("pool wait=1m reruns=2");
        submit(*mesh.caller, 1);
        std::string names;
        int attempt = 0;
        for (const char* machine : {"c", "a", "d"}) {
            Peer& worker = pool_worker(mesh, machine);
            const Got job = worker.only();
            CHECK(attempt_of(job) == ++attempt);
            CHECK(((job.flags & flag::possible_duplicate) != 0) == (attempt > 1));
            CHECK_FALSE(has_job_tag(job.body, job.view()));
            names += (names.empty() ? "" : ", ") +
                     envelope::read_hello(worker.take(Kind::hello).at(0).body, 0)->address;
            worker.hang_up();
            mesh.run();
        }
        const envelope::ErrorFields error = mesh.caller->only().error();
        CHECK(error.code == "link-lost");
        CHECK(error.message.starts_with("the job has lost 3 workers (" + names + ")"));
        CHECK(mesh.keeper("a").owned().totals().at("farm").reruns == 2);
        CHECK(mesh.keeper("a").owned().totals().at("farm").lost == 1);
        CHECK(std::ranges::count(mesh.reports("a"), "job rerun", &base::Report::event) == 2);
    }

    TEST_CASE("only a job that is still wanted, and has no outcome, runs again") {
        Star mesh("pool reruns=2");
        Peer& first = pool_worker(mesh, "c");
        submit(*mesh.caller, 1);
        Peer& second = pool_worker(mesh, "d");
        envelope::ErrorFields error{"failed", "ValueError", {}, {}};
        SUBCASE("its handler fails") {
            mesh.answer(first, first.only(), &error);
            CHECK(mesh.caller->error() == "failed");
        }
        SUBCASE("its worker gives it up") {
            error.has_begun = true;
            error.cause = base::cause::given_up;
            first.detach({"farm"});
            mesh.answer(first, first.only(), &error);
            mesh.answer(second, second.only());
            CHECK(mesh.caller->only().view().error.empty());
        }
        SUBCASE("its worker may not send the answer") {
            const Got job = first.only();
            envelope::EnvelopeFields reply = fields(job.view().answer_to(), "other@c");
            reply.in_reply_to = job.view().id;
            first.detach({"farm"});
            first.send(reply);
            CHECK(first.error() == "forbidden-source");
            mesh.answer(second, second.only());
            CHECK(mesh.caller->only().view().error.empty());
        }
        SUBCASE("it is cancelled") {
            withdraw(*mesh.caller, 1);
            first.hang_up();
            mesh.run();
            CHECK(mesh.caller->error() == "link-lost");
        }
        SUBCASE("no worker is left, so the error can't say that it has not started") {
            second.hang_up();
            first.hang_up();
            mesh.wait(seconds(10));
            CHECK(mesh.caller->error() == "link-lost");
        }
        mesh.wait(seconds(60));
        CHECK(second.envelopes().empty());
        CHECK(mesh.caller->envelopes().empty());
    }

    TEST_CASE("of hairpins without an id, the unanswered one runs again") {
        Star mesh("pool wait=1m reruns=1");
        Peer& collector = mesh.service("e", {"collect"});
        Peer& worker = pool_worker(mesh, "c", 2);
        mesh.hairpin("one");
        mesh.hairpin("two");
        mesh.answer(worker, worker.envelopes().at(1));
        worker.hang_up();
        const Got answer = collector.only();
        CHECK(answer.data() == "two");
        CHECK(std::ranges::equal(answer.view().in_reply_to, number(0)));
        CHECK(pool_worker(mesh, "d").only().data() == "one");
    }

    TEST_CASE("a worker that returns adds no outcome, also if the receiver has two machines") {
        Star mesh("pool lost_after=1m reruns=1");
        Peer& near_first = mesh.service("b", {"collect"});
        Peer& near_second = mesh.service("d", {"collect"});
        Peer& first = pool_worker(mesh, "c");
        mesh.hairpin("frame");
        Peer& second = pool_worker(mesh, "d");
        mesh.cut("b", "c");
        mesh.answer(first, first.only());
        mesh.wait(seconds(60));
        CHECK(second.envelopes().empty());
        mesh.wait(seconds(5));
        mesh.answer(second, second.only());
        CHECK(near_second.only().data() == "frame");
        mesh.mend("b", "c");
        mesh.wait(seconds(100));
        CHECK(near_first.envelopes().size() + near_second.envelopes().size() == 0);
        CHECK(mesh.keeper("c").answers().empty());
    }

    TEST_CASE("a cancelled attempt doesn't answer for the next one at the same worker") {
        Star mesh("pool wait=5m reruns=1");
        Peer& worker = pool_worker(mesh, "c", 2);
        submit(*mesh.caller, 1);
        mesh.run();
        mesh.cut("b", "c");
        mesh.wait(seconds(40));
        REQUIRE(worker.take(Kind::cancel).size() == 1);
        mesh.mend("b", "c");
        mesh.wait(seconds(10));
        const std::vector<Got> attempts = worker.envelopes();
        const envelope::ErrorFields cancelled{"cancelled", {}, {}, {}};
        mesh.answer(worker, attempts.at(1));
        mesh.answer(worker, attempts.at(0), &cancelled);
        const Got answer = mesh.caller->only();
        CHECK(answer.view().error.empty());
        CHECK(std::ranges::equal(answer.view().in_reply_to, number(1)));
    }

    TEST_CASE("only the RENEW of its own worker restarts a job's running time, and not its age") {
        Star mesh("pool run_timeout=3s");
        Peer& worker = pool_worker(mesh, "c");
        submit(*mesh.caller, 1);
        mesh.run();
        const Got job = worker.only();
        const PoolJob* running =
            mesh.pools("c").running().jobs().find({job.view().source, job.view().id});
        REQUIRE(running != nullptr);
        const base::Instant began = running->began;
        Bytes body;
        envelope::append_cancel_for_service(body, {job.view().source, job.view().id});
        const auto keep_renewing = [&](Peer& peer) {
            for (int step = 0; step < 30; ++step) {
                peer.say(Kind::renew, body);
                mesh.wait(seconds(1));
            }
        };
        worker.say(Kind::renew, text("no map"));
        keep_renewing(worker);
        REQUIRE(mesh.caller->envelopes().empty());
        CHECK_FALSE(running->is_hung);
        CHECK((running->began == began));

        const auto stored = read_handover(write_handover({.machine = "c", .jobs = {*running}}));
        REQUIRE(stored);
        CHECK((stored->jobs.at(0).renewed_after >= seconds(29)));

        keep_renewing(mesh.service("c"));
        CHECK(mesh.caller->error() == "timeout");
    }

    TEST_CASE("a cancellation reaches a worker after an outage") {
        Star mesh("pool");
        Peer& worker = pool_worker(mesh, "c");
        submit(*mesh.caller, 1);
        mesh.run();
        mesh.cut("b", "c");
        withdraw(*mesh.caller, 1);
        mesh.wait(seconds(8));
        mesh.mend("b", "c");
        mesh.wait(seconds(7));
        CHECK(worker.take(Kind::cancel).size() == 1);
    }

    TEST_CASE("kept answers hold the sender while their receiver is away, and none is lost") {
        Star mesh("pool");
        Peer& collector = mesh.service("e", {"collect"});
        Peer& worker = pool_worker(mesh, "c");
        mesh.hairpin("first");
        collector.detach({"collect"});
        std::size_t sent = 1;
        const auto work = [&] {
            for (const Got& job : worker.envelopes()) {
                mesh.answer(worker, job);
            }
        };
        for (; mesh.caller->take(Kind::hold).empty(); work()) {
            REQUIRE(++sent * 4'000 < 6 * queue_bytes);
            mesh.hairpin(std::string(4'000, 'x'));
        }
        mesh.wait(seconds(120));
        collector.attach({"collect"});
        for (int round = 0; round < 60; ++round, work()) {
            mesh.wait(milliseconds(500));
        }
        CHECK(collector.envelopes().size() == sent);
        CHECK(mesh.caller->take(Kind::resume).size() == 1);
    }

    TEST_CASE("jobs that are kept for a rerun hold the sender, although slots are free") {
        Star mesh("pool reruns=1 job_memory=1MB");
        mesh.service("e", {"collect"});
        Peer& worker = pool_worker(mesh, "c", 1'000);
        for (std::size_t sent = 0; mesh.caller->take(Kind::hold).empty(); ++sent) {
            REQUIRE(sent * 8'000 < 1'000'000 + 2 * queue_bytes);
            mesh.hairpin(std::string(8'000, 'x'));
        }
        mesh.answer(worker, worker.envelopes().at(0));
        CHECK(worker.envelopes().size() == 1);
    }

    TEST_CASE("a worker hears that nobody has taken its answer") {
        Star mesh("pool");
        Peer& worker = pool_worker(mesh, "c");
        mesh.hairpin("frame");
        mesh.answer(worker, worker.only());
        mesh.wait(seconds(45));
        CHECK(worker.error() == "no-route");
        CHECK(mesh.keeper("a").next_deadline() == base::never);
    }

    TEST_CASE("a client can't write a tag") {
        Star mesh("pool");
        Peer& collector = mesh.service("e", {"collect"});
        mesh.wait(seconds(1));
        Got answer;
        envelope::EnvelopeFields forged = fields("collect", mesh.caller->address());
        forged.in_reply_to = envelope::EnvelopeView::no_id();
        envelope::append_envelope(answer.body, forged);
        mesh.caller->say(Kind::envelope,
                         with_tag(answer.body, answer.view(), OutcomeTag{1, 2, "a"}));
        mesh.run();
        CHECK(mesh.caller->error() == "bad-envelope");
        CHECK(collector.envelopes().empty());
    }

    TEST_CASE("a note that is cut short or has an unknown verb is left out") {
        Bytes notes{0x92};
        append_note(notes, {JobNote::Verb::query, 1});
        notes[2] = 99;  // the verb
        append_note(notes, {JobNote::Verb::search, 2, 0, "",
                            std::pair(JobTicket{1, 2}, JobRequest{"farm", "x@a", "y", number(7)})});
        REQUIRE(read_notes(notes).size() == 1);
        CHECK(read_notes(notes).front().searched->second.id == number(7));
        for (notes.pop_back(); !notes.empty(); notes.pop_back()) {
            CHECK(read_notes(notes).empty());
        }
    }

    TEST_CASE("a hand-over without kept jobs, as 0.2.0 writes it, opens whole") {
        auto old = nlohmann::json::from_msgpack(
            write_handover({.machine = "a", .jobs = {{.service = "farm", .client = 5}}}));
        old["jobs"][0].erase("job_id");
        old["jobs"][0].erase("renewed_after");
        REQUIRE(old.erase("kept_jobs") + old["jobs"][0].erase("attempt") +
                    old["jobs"][0].erase("is_orphan") ==
                3);
        const auto read =
            read_handover(std::string(base::as_text(nlohmann::json::to_msgpack(old))));
        REQUIRE(read);
        CHECK(read->jobs.at(0).client == 5);
    }

    TEST_CASE("RecentIds keeps two generations") {
        RecentIds ids;
        for (std::uint64_t id = 1; id <= 2 * RecentIds::generation_size + 1; ++id) {
            ids.add(id);
        }
        CHECK_FALSE(ids.contains(RecentIds::generation_size));
        CHECK(ids.contains(RecentIds::generation_size + 1));
        CHECK(ids.all().size() == RecentIds::generation_size + 1);
    }

    TEST_CASE("a hand-over names its release, and a key that a kept job lacks has its default") {
        Handover handover;
        handover.kept_jobs.answers.push_back({.service = "farm", .hops = 3});
        auto stored = nlohmann::json::from_msgpack(write_handover(handover));
        CHECK(stored["writtenBy"] == JETWAY_VERSION);
        REQUIRE(stored["kept_jobs"]["answers"][0].erase("hops") == 1);
        const auto read =
            read_handover(std::string(base::as_text(nlohmann::json::to_msgpack(stored))));
        REQUIRE(read);
        CHECK(read->kept_jobs.answers.at(0).service == "farm");
    }
}

}  // namespace jetway::router::testing::jobs
