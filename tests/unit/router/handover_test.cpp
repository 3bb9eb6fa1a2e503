// What a router that stops leaves for the next one, and what it learns from WORK.
#include "router/handover.h"

#include "envelope/work.h"
#include "tests/unit/router/pools/pool_peers.h"

namespace jetway::router::testing {

namespace {

Peer& session_client(Mesh& mesh, const std::string& at, std::uint8_t secret,
                     const std::vector<std::string>& names = {}, std::int64_t pid = 0) {
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.calls = true;
    hello.session = Bytes(16, secret);
    hello.services = services(names);
    Arrival arrival{.peer_address = "peer"};
    arrival.user = {.uid = 1'000, .gid = 1'000, .pid = pid};
    Peer& peer = mesh.connect(at, arrival);
    peer.say_hello(hello);
    mesh.wait(milliseconds(50));
    return peer;
}

std::string address_of(Peer& client) {
    return envelope::read_hello(client.take(Kind::hello).at(0).body, 0)->address;
}

Handover stop_gracefully(Mesh& mesh, const std::string& machine) {
    mesh[machine].announce_stop(mesh.now);
    mesh.wait(milliseconds(100));
    while (!mesh[machine].hand_over_clients(mesh.now)) {
        mesh.wait(milliseconds(10));
    }
    mesh.wait(milliseconds(100));
    const std::string bytes = write_handover(mesh[machine].take_handover(mesh.now));
    mesh[machine].end_shutdown(mesh.now);
    mesh.wait(milliseconds(10));
    mesh.kill(machine);
    return read_handover(bytes).value_or(Handover{});
}

Router& start_after(Mesh& mesh, const Handover& handover, const std::vector<std::string>& links,
                    const std::function<void(Options&)>& change = with_pool) {
    Router& next = mesh.add(handover.machine, links, [&](Options& options) {
        change(options);
        options.incarnation = handover.incarnation + 1;
    });
    next.take_over(handover, mesh.now - handover.made_at, mesh.now);
    return next;
}

void report(Peer& client, const nlohmann::json& work) {
    client.say(Kind::work, nlohmann::json::to_msgpack(work));
}

void submit_hairpin(Peer& caller) {
    envelope::EnvelopeFields job = fields("farm", {}, "collect");
    const Bytes id = number(1);
    job.id = id;
    caller.send(job);
}

}  // namespace

TEST_SUITE("router.handover") {
    TEST_CASE("only the client with the session gets its address and its answers") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        Peer& caller = session_client(mesh, "a", 1);
        const std::string address = address_of(caller);
        submit(caller, 1);
        submit(caller, 2);
        mesh.wait(milliseconds(100));
        const Handover handover = stop_gracefully(mesh, "a");
        CHECK(caller.take(Kind::ack).at(0).body == number(2));
        CHECK(nlohmann::json::from_msgpack(caller.take(Kind::returned).at(0).body)["id"] == 2);
        CHECK(caller.envelopes().empty());

        complete(worker, worker.only());
        start_after(mesh, handover, {"b"});
        Peer& stranger = session_client(mesh, "a", 2);  // at the terminal that the caller had
        mesh.wait(seconds(2));
        CHECK(address_of(stranger) != address);
        CHECK(stranger.envelopes().empty());
        Peer& back = session_client(mesh, "a", 1);
        CHECK(address_of(back) == address);
        CHECK(back.only().view().error.empty());
        CHECK(address_of(session_client(mesh, "a", 1)) != address);
    }

    TEST_CASE("envelopes that are handed over count as that, and not as refused") {
        Mesh mesh;
        line(mesh, with_pool);
        pool_worker(mesh, "c");
        submit(mesh.service("b"), 9);  // takes the only slot
        Peer& caller = session_client(mesh, "a", 1);
        Peer& sender = mesh.service("a");
        mesh.wait(milliseconds(100));
        submit(caller, 1);
        submit_hairpin(sender);
        mesh.wait(milliseconds(100));
        Router& router = mesh["a"];
        REQUIRE(router.forwarding().waiting() == 2);

        router.announce_stop(mesh.now);
        REQUIRE(router.hand_over_clients(mesh.now));
        mesh.wait(milliseconds(10));
        CHECK(caller.take(Kind::returned).size() == 1);
        const Counters& counters = router.forwarding().counters;
        CHECK(counters.handed_over == 2);
        CHECK(counters.refused_in_all() == 0);
        CHECK(counters.taken() == counters.done());
        for (const char* request : {"status", "ledger"}) {
            CHECK(ask(mesh, "a", asking(request, {}))["counters"]["handedOver"] == 2);
        }
        CHECK(router.take_handover(mesh.now).envelopes.size() == 1);
    }

    TEST_CASE("nobody else can answer a protected call after the restart") {
        const auto protect = [](Options& options) {
            options.access.rules = {{"vault", std::vector<std::string>{"a"}}};
        };
        Mesh mesh;
        mesh.add("a", {}, protect);
        mesh.service("a", {"vault"});
        session_client(mesh, "a", 1).send("vault", "x", 7);
        start_after(mesh, stop_gracefully(mesh, "a"), {}, protect);
        Peer& back = session_client(mesh, "a", 1);
        Peer& forger = mesh.service("a", {"other"});
        const std::string address = address_of(back);
        envelope::EnvelopeFields answer = fields(address, "other@a");
        const Bytes id = number(7);
        answer.in_reply_to = id;
        forger.send(answer);
        CHECK(back.envelopes().empty());
        CHECK(forger.error() == "forbidden");
    }

    TEST_CASE("a hairpin's receiver hears that the worker's router has stopped for good") {
        Mesh mesh;
        line(mesh, with_pool);
        session_client(mesh, "c", 1, {"farm"});
        Peer& collector = mesh.service("b", {"collect"});
        mesh.wait(milliseconds(100));
        submit_hairpin(mesh.service("a"));
        mesh.wait(milliseconds(100));
        stop_gracefully(mesh, "c");
        mesh.wait(seconds(5));
        CHECK(collector.envelopes().empty());
        mesh.wait(seconds(15));
        CHECK(collector.error() == "link-lost");
    }

    TEST_CASE("hairpins with the same id have one outcome each when their caller's router stops") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        Peer& collector = mesh.service("b", {"collect"});
        mesh.wait(milliseconds(100));
        for (int i = 0; i < 3; ++i) {
            submit_hairpin(mesh.service("a"));
        }
        const Handover handover = stop_gracefully(mesh, "a");
        complete(worker, worker.only());
        mesh.wait(seconds(12));
        CHECK(collector.only().view().error.empty());
        SUBCASE("it is back after 12 s") {
            start_after(mesh, handover, {"b"}).expect({"farm"}, mesh.now);
            for (int i = 0; i < 2; ++i) {
                mesh.wait(seconds(20));
                complete(worker, worker.only());
                CHECK(collector.only().view().error.empty());
            }
        }
        SUBCASE("it stays away") {
            mesh.wait(seconds(15));
            CHECK(collector.envelopes().size() == 2);
        }
    }

    TEST_CASE("a hairpin whose sender has ended waits on in the next router") {
        Mesh mesh;
        line(mesh, with_pool);
        Peer& worker = pool_worker(mesh, "c");
        Peer& collector = mesh.service("b", {"collect"});
        submit(mesh.service("b"), 9);
        Peer& sender = mesh.service("a");
        mesh.wait(milliseconds(100));
        submit_hairpin(sender);
        sender.hang_up();
        const std::vector<std::string> names{"farm"};
        start_after(mesh, stop_gracefully(mesh, "a"), {"b"}).expect(names, mesh.now);
        mesh.wait(seconds(20));
        CHECK(ask(mesh, "a", asking("pools", {}))["pools"][0]["waiting"] == 1);
        complete(worker, worker.only());
        mesh.wait(seconds(2));
        CHECK(worker.only().view().reply_to == "collect");
        CHECK(collector.envelopes().empty());
    }

    TEST_CASE("a worker that doesn't connect again keeps its job while its process exists") {
        Mesh mesh;
        line(mesh, with_pool);
        session_client(mesh, "c", 1, {"farm"}, 4'711);
        Peer& caller = mesh.service("a");
        submit(caller, 1);
        mesh.wait(milliseconds(100));
        bool exists = true;
        start_after(mesh, stop_gracefully(mesh, "c"), {})
            .set_process_check([&exists](std::int64_t pid) { return exists && pid == 4'711; });
        mesh.wait(seconds(60));
        CHECK(caller.envelopes().empty());
        exists = false;
        mesh.wait(seconds(2));
        CHECK(caller.error() == "link-lost");
    }

    TEST_CASE("a job that its worker doesn't report after the restart fails at once") {
        Mesh mesh;
        line(mesh, with_pool);
        session_client(mesh, "c", 1, {"farm"});
        Peer& caller = mesh.service("a");
        submit(caller, 1);
        mesh.wait(milliseconds(100));
        start_after(mesh, stop_gracefully(mesh, "c"), {});
        mesh.wait(seconds(1));
        report(session_client(mesh, "c", 1), {{"jobs", nlohmann::json::array()}});
        mesh.wait(milliseconds(100));
        CHECK(caller.error() == "link-lost");
    }

    TEST_CASE("a reported job keeps its slot also at a router that has never heard of it") {
        Mesh mesh;
        mesh.add("a", {}, with_pool);
        Peer& worker = session_client(mesh, "a", 1);
        report(worker, {{"jobs", {{{"service", "farm"}, {"source", "client-9@z"}, {"id", 5}}}}});
        worker.attach({"farm"});
        submit(mesh.service("a"), 1);
        mesh.wait(seconds(1));
        CHECK(worker.envelopes().empty());
        envelope::EnvelopeFields answer = fields("client-9@z");
        const Bytes id = number(5);
        answer.in_reply_to = id;
        worker.send(answer);
        mesh.wait(milliseconds(50));
        CHECK(worker.only().view().destination == "farm");
    }

    TEST_CASE("a drain waits for the answer of a client without a session, until it is due") {
        for (const bool answers : {true, false}) {
            Mesh mesh;
            mesh.add("a");
            Peer& worker = mesh.service("a", {"farm"});
            submit(mesh.service("a"), 1, 20'000);
            mesh.run();
            ask(mesh, "a", asking("drain", {{"service", "farm"}}));
            mesh.wait(seconds(10));
            const nlohmann::json state = ask(mesh, "a", asking("drain", {}));
            CHECK(state["services"][0]["jobs"] == 1);
            if (answers) {
                complete(worker, worker.only());
            }
            mesh.wait(answers ? seconds(2) : seconds(11));
            CHECK(ask(mesh, "a", asking("drain", {}))["done"] == true);
        }
    }

    TEST_CASE("damaged handovers and reports are refused") {
        const std::string whole = write_handover({.machine = "a", .clients = {{}}, .jobs = {{}}});
        REQUIRE(read_handover(whole));
        for (std::size_t size = 0; size < whole.size(); ++size) {
            CHECK_FALSE(read_handover(whole.substr(0, size)));
        }
        const Bytes work = nlohmann::json::to_msgpack(
            {{"jobs", {{{"service", "farm"}, {"source", "x@z"}, {"timeoutMs", UINT64_MAX}}}}});
        REQUIRE(envelope::read_work(work));
        for (std::size_t size = 0; size < work.size(); ++size) {
            CHECK_FALSE(envelope::read_work(ByteView(work).first(size)));
        }
        CHECK_FALSE(envelope::read_work(nlohmann::json::to_msgpack({{"jobs", {{{"id", true}}}}})));
    }
}

}  // namespace jetway::router::testing
