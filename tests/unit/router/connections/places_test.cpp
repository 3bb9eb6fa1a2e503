#include "router/connections/places.h"

#include <doctest/doctest.h>

#include "router/connections/memory_shares.h"
#include "tests/unit/router/mesh.h"

namespace jetway::router {

using testing::Mesh;
using testing::Peer;
using Claim = Places::Claim;

namespace {

constexpr std::size_t most = 4'096;

Arrival user(std::uint32_t uid) {
    return {.peer_address = "uid " + std::to_string(uid), .user = SystemUser{.uid = uid}};
}

// Takes all places that one owner gets, and returns their number.
std::size_t take_all(Places& places, const std::string& owner, Claim claim, TerminalId& next) {
    std::size_t taken = 0;
    while (!places.why_not(owner, claim, most)) {
        places.take(next++, owner, claim);
        ++taken;
    }
    return taken;
}

}  // namespace

TEST_SUITE("router.places") {
    TEST_CASE("each greedy owner gets half of what the others have left") {
        Places places;
        TerminalId next = 1;
        CHECK(take_all(places, "user 1", Claim::everybody, next) == 1'792);
        CHECK(take_all(places, "user 2", Claim::everybody, next) == 896);
        CHECK(take_all(places, "user 3", Claim::everybody, next) == 448);
        CHECK_FALSE(places.why_not("user 4", Claim::everybody, most));
        CHECK(places.why_not("user 1", Claim::everybody, most)
                  ->starts_with("user 1 has 1792 connections, and only 448 are free"));
        places.leave(1);
        CHECK(places.taken_by("user 1") == 1'791);
    }

    TEST_CASE("places are kept for those who may change the router, and then for neighbours") {
        Places places;
        TerminalId next = 1;
        for (int owner = 0; owner < 64; ++owner) {
            take_all(places, "user " + std::to_string(owner), Claim::everybody, next);
        }
        CHECK(places.taken() == most - 512);
        const TerminalId first_newcomer = next;
        for (int i = 0; i < 256; ++i) {
            places.take(next++, "address 10.0.0.9", Claim::newcomer);
        }
        CHECK(take_all(places, "user 0", Claim::controller, next) == 256);
        CHECK(places.taken() == most);
        CHECK(places.gives_way(Claim::neighbour, most) == first_newcomer);
        CHECK(places.gives_way(Claim::everybody, most) == 0);
        places.leave(first_newcomer);
        CHECK_FALSE(places.why_not("address 10.0.0.2", Claim::neighbour, most));
        CHECK(places.why_not("user 99", Claim::everybody, most));
    }

    TEST_CASE("of too many newcomers, the oldest one of the greediest owner gives way") {
        Places places;
        TerminalId next = 1;
        const TerminalId honest = next++;
        places.take(honest, "address 10.0.0.2", Claim::newcomer);
        while (places.gives_way(Claim::newcomer, most) == 0) {
            places.take(next++, "address 10.0.0.9", Claim::newcomer);
        }
        CHECK(places.taken() == Places::most_newcomers(most));
        CHECK(places.gives_way(Claim::newcomer, most) == honest + 1);
        places.greeted(honest, Claim::neighbour);
        CHECK(places.gives_way(Claim::newcomer, most) == 0);
    }

    TEST_CASE("the owner of a connection is its user or its address") {
        CHECK(owner_of(user(7)) == "user 7");
        CHECK(owner_of({.peer_address = "10.0.0.2:41000"}) == "address 10.0.0.2");
        CHECK(owner_of({.peer_address = "[fe80::2]:41000"}) == "address fe80::2");
        CHECK(owner_of({.peer_address = "127.3.2.1:41000"}) == "address 127.0.0.1");
        CHECK(owner_of({.peer_address = "[::1]:41000"}) == "address 127.0.0.1");
    }

    TEST_CASE("one user can't keep a neighbour, root or another user out") {
        Mesh mesh;
        mesh.add("a", {"b"}, [](Options& o) { o.terminals = 64; });
        std::size_t inside = 0;
        for (int i = 0; i < 100; ++i) {
            Peer& greedy = mesh.connect("a", user(7));
            mesh.run();
            if (greedy.closed()) {
                CHECK(greedy.goodbye() == "overloaded");
            } else {
                ++inside;
            }
        }
        CHECK(inside == 28);
        Peer& other = mesh.connect("a", user(8));
        Peer& root = mesh.connect("a", user(0));
        mesh.run();
        CHECK_FALSE(other.closed());
        CHECK_FALSE(root.closed());
        mesh.add("b", {"a"});
        mesh.wait(std::chrono::seconds(6));
        CHECK(mesh.pipes("a", "b") == 2);
        CHECK(mesh["a"].limits().reached().at("terminals") == 72);
        std::size_t reports = 0;
        for (const base::Report& report : mesh.reports("a")) {
            reports += report.event == "limit reached" ? 1U : 0U;
        }
        CHECK(reports == 1);
    }

    TEST_CASE("of connections that never finish their HELLO, the longest ones are closed") {
        Mesh mesh;
        mesh.add("a");
        Peer& modest = mesh.connect("a", user(8));
        modest.raw(testing::Bytes{0, 0, 1, 0, 1});
        base::Bytes begun{0, 0x0f, 0xff, 0xff, 1};
        begun.resize(1U << 20U);
        std::size_t closed = 0;
        std::vector<Peer*> greedy;
        for (int i = 0; i < 40; ++i) {
            greedy.push_back(&mesh.connect("a", user(7)));
            greedy.back()->raw(begun);
        }
        mesh.run();
        for (Peer* one : greedy) {
            closed += one->closed() ? 1U : 0U;
        }
        CHECK(closed == 25);
        CHECK_FALSE(modest.closed());
    }

    TEST_CASE("after HELLO, an owner's unfinished frames have as many bytes as 16 whole ones") {
        Mesh mesh;
        mesh.add("a", {}, [](Options& o) { o.terminal.max_frame = 200'000; });
        base::Bytes begun{0, 0x03, 0x0d, 0x40, 2};  // length 200'000
        begun.resize(100'000);
        std::size_t closed = 0;
        std::vector<Peer*> greedy;
        for (int i = 0; i < 40; ++i) {
            greedy.push_back(&mesh.connect("a", user(7)));
            greedy.back()->hello();
            greedy.back()->raw(begun);
        }
        mesh.run();
        for (Peer* one : greedy) {
            closed += one->closed() ? 1U : 0U;
        }
        CHECK(closed == 40 - 32);
    }

    TEST_CASE("a user whose programs read nothing loses the slowest of them") {
        constexpr std::size_t queue = 1'000'000;
        Mesh mesh;
        mesh.add("a", {}, [](Options& options) { options.terminal.queue = queue; });
        Peer& honest = mesh.connect("a", user(8));
        honest.hello({"honest"});
        const std::string data(200'000, 'x');
        constexpr std::size_t programs = 60;
        for (std::size_t i = 0; i < programs; ++i) {
            Peer& lazy = mesh.connect("a", user(7));
            lazy.hello({"lazy-" + std::to_string(i)});
            mesh.run();
            lazy.reading = false;
            Peer& sender = mesh.connect("a", user(7));  // it must stop when one queue is long
            sender.hello();
            sender.send("lazy-" + std::to_string(i), data);
            sender.send("lazy-" + std::to_string(i), data);
            mesh.run();
        }
        const std::size_t allowed = ConnectionLimits::most_queues * queue / (2 * data.size());
        CHECK(mesh["a"].limits().reached().at("unread") >= programs - allowed);
        honest.reading = false;
        Peer& other = mesh.connect("a", user(8));
        other.hello();
        other.send("honest", data);
        mesh.run();
        CHECK_FALSE(honest.closed());
    }

    TEST_CASE("a group with too many bytes loses its longest frame") {
        MemoryShares frames;
        CHECK(frames.note(1, "a", 60, 100) == 0);
        CHECK(frames.note(2, "b", 90, 100) == 0);
        CHECK(frames.note(3, "a", 30, 100) == 0);
        CHECK(frames.note(3, "a", 50, 100) == 1);
        CHECK(frames.note(1, "a", 0, 100) == 0);
        CHECK(frames.note(3, "a", 100, 100) == 0);
        CHECK(frames.note(3, "b", 20, 100) == 2);  // it has changed its group
    }
}

}  // namespace jetway::router
