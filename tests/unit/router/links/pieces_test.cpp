// Large envelopes between routers: their order, their limits, and broken connections.
#include "tests/unit/router/mesh.h"

namespace jetway::router::testing {

namespace {

// a and b are linked. While the link is interrupted, what a sends stays in its queues.
struct PausedLink {
    explicit PausedLink(const std::function<void(Options&)>& change = {}) {
        mesh.add("a", {"b"}, change);
        mesh.add("b", {}, change);
        mesh.wait(milliseconds(100));
        taker = &mesh.service("b", {"one", "other"});
        mesh.wait(milliseconds(100));
        sender = &mesh.service("a");
        mesh.unreachable("a", "b");
        mesh.run();
    }
    // The sizes of the data, in the order of arrival.
    std::vector<std::size_t> resume() {
        mesh.mend("a", "b");
        mesh.wait(seconds(1));
        std::vector<std::size_t> sizes;
        for (const Got& got : taker->envelopes()) {
            sizes.push_back(got.data().size());
        }
        return sizes;
    }
    void send(Peer& from, std::string_view to, std::size_t size) {
        from.send(to, std::string(size, 'x'));
        mesh.run();
    }

    Mesh mesh;
    Peer* taker = nullptr;
    Peer* sender = nullptr;
};

using Sizes = std::vector<std::size_t>;

}  // namespace

TEST_SUITE("router.pieces") {
    TEST_CASE("a small envelope overtakes a large one, unless both are of one sender and service") {
        PausedLink link;
        link.send(*link.sender, "one", 500'000);
        link.send(*link.sender, "one@b", 1);
        link.send(*link.sender, "other", 2);
        link.send(link.mesh.service("a"), "one", 3);
        CHECK(link.resume() == Sizes{2, 3, 500'000, 1});
    }

    TEST_CASE("large envelopes take turns, so the shorter one arrives first") {
        PausedLink link;
        link.send(*link.sender, "one", 900'000);
        link.send(*link.sender, "other", 100'000);
        CHECK(link.resume() == Sizes{100'000, 900'000});
    }

    TEST_CASE("an envelope to a capability keeps its place among those to its service") {
        PausedLink link;
        link.resume();
        envelope::Hello hello;
        hello.protocol = {1};
        hello.services = {{.name = "gpu", .capabilities = {"fast"}, .version = {}}};
        link.taker = &link.mesh.connect("b");
        link.taker->say_hello(hello);
        link.mesh.wait(milliseconds(100));
        link.mesh.unreachable("a", "b");
        link.send(*link.sender, "gpu", 400'000);
        link.send(*link.sender, "?fast", 300'000);
        link.send(*link.sender, "gpu", 1);
        CHECK(link.resume() == Sizes{400'000, 300'000, 1});
    }

    TEST_CASE("more senders than lanes all get through") {
        PausedLink link;
        for (int i = 0; i < 100; ++i) {
            link.send(link.mesh.service("a"), "one", 40'000);
        }
        CHECK(link.resume() == Sizes(100, 40'000));
    }

    TEST_CASE("one large envelope holds up nobody, and many hold up only their sender") {
        PausedLink link;
        Peer& modest = link.mesh.service("a");
        link.send(*link.sender, "one", 9'000'000);
        CHECK(link.sender->take(Kind::hold).empty());
        link.send(*link.sender, "one", 3'000'000);
        CHECK(link.sender->take(Kind::hold).size() == 1);
        link.send(modest, "one", 5);
        link.send(modest, "other", 40'000);
        CHECK(modest.take(Kind::hold).empty());
        CHECK(modest.envelopes().empty());
    }

    TEST_CASE("the queue is bounded, and what it refuses is `overloaded`") {
        PausedLink link([](Options& o) { o.terminal.unacknowledged = 250'000; });
        std::size_t refused = 0;
        for (int i = 0; i < 5; ++i) {
            Peer& from = link.mesh.service("a");
            link.send(from, "one", 100'000);
            refused += from.error() == "overloaded" ? 1U : 0U;
        }
        CHECK(refused == 2);
        CHECK(link.resume() == Sizes(3, 100'000));
    }

    TEST_CASE("connections that break in the midst of an envelope lose nothing of it") {
        PausedLink link;
        std::string data(300'000, ' ');
        base::Random random(5);
        for (char& letter : data) {
            letter = static_cast<char>('a' + random.below(26));
        }
        link.sender->send("one", data);
        int steps = 0;
        link.mesh.before_step = [&] {
            ++steps;
            if (steps % 12 == 0 && steps < 200) {
                link.mesh.interrupt("a", "b", random.below(3'000));
            }
        };
        link.mesh.mend("a", "b");
        link.mesh.wait(seconds(3));
        CHECK(link.mesh["a"].neighbours().to("b")->resumed > 3);
        CHECK(link.taker->only().data() == data);
        CHECK(link.mesh["a"].neighbours().to("b")->kept_bytes() == 0);
    }

    TEST_CASE("a router's own pause doesn't count against an unfinished frame") {
        PausedLink link;
        link.resume();
        Mesh& mesh = link.mesh;
        mesh.most_read = 3'000;
        bool has_paused = false;
        mesh.before_step = [&] {
            if (!has_paused && mesh["b"].neighbours().to("a")->reassembly.bytes() > 0) {
                has_paused = true;
                mesh.now += seconds(100);
                mesh["a"].on_deadline(mesh.now);
                mesh["b"].on_deadline(mesh.now);
                mesh.now += seconds(2);
                mesh["b"].on_deadline(mesh.now);
            }
        };
        link.send(*link.sender, "one", 500'000);
        CHECK(has_paused);
        CHECK(link.resume() == Sizes{500'000});
    }
}

}  // namespace jetway::router::testing
