// What streams may cost: memory, places, and work in one turn.
#include <doctest/doctest.h>

#include "router/streams/streams.h"
#include "tests/unit/router/streams/pair.h"

namespace jetway::streams::testing {

TEST_SUITE("streams.limits") {
    TEST_CASE("a program that doesn't read stops its sender") {
        Pair pair;
        pair.open();
        pair.b.reads = false;
        pair.mesh.run(10ms);
        const std::string much(100'000, 'x');
        std::size_t sent = 0;
        const auto fill = [&] {
            while (pair.a.streams().room(pair.a.id) > 0) {
                pair.a.send(much);
                sent += much.size();
                pair.mesh.run(2ms);
            }
        };
        fill();
        CHECK(pair.b.received.size() == Options{}.window);
        CHECK(sent < Options{}.window + 1'000'000);

        pair.a.told.clear();
        pair.mesh.run(10s);
        CHECK(pair.a.told.empty());
        pair.b.reads = true;
        pair.b.streams().passed_on(pair.b.id, pair.b.received.size());
        pair.mesh.run(10ms);
        CHECK(pair.a.told == "room ");
        CHECK(pair.b.received.size() == sent);
    }

    TEST_CASE("streams have room for so many bytes, whatever the others keep") {
        Options options;
        options.memory = std::size_t{1} << 20U;
        Pair pair(options);
        std::vector<std::unique_ptr<Program>> programs;
        pair.accepts = false;
        pair.mesh.start(
            "b",
            [&](StreamId id, std::string_view, base::ByteView) {
                programs.push_back(std::make_unique<Program>());
                programs.back()->router = pair.b.router;
                programs.back()->id = id;
                programs.back()->reads = programs.size() > 100;
                pair.b.streams().accept(id, *programs.back());
            },
            options);
        const std::string much(300'000, 'x');
        std::vector<std::unique_ptr<Program>> senders;
        for (int i = 0; i < 101; ++i) {
            senders.push_back(std::make_unique<Program>());
            senders.back()->router = pair.a.router;
            senders.back()->id = *pair.a.streams().open("b", {}, *senders.back(), pair.mesh.now);
            pair.mesh.run(10ms);
            senders.back()->send(much);
            pair.mesh.run(100ms);
        }
        CHECK(pair.b.streams().held() <= options.memory + 100 * least_window);
        CHECK(programs.back()->received == much);  // the one that reads gets everything
    }

    TEST_CASE("hundreds of stalled streams stay within the memory that two sets of them share") {
        Options options;
        options.memory = std::size_t{32} << 20U;
        Pair first(options);
        Pair second(options);
        first.a.streams().share_limits_with(second.a.streams());
        second.a.streams().share_limits_with(first.a.streams());
        const base::Bytes waiting(std::size_t{256} << 10U);
        Program program;
        for (Pair* pair : {&first, &second}) {
            Streams& streams = pair->a.streams();
            for (int i = 0; i < 150; ++i) {
                const StreamId id = *streams.open("b", {}, program, pair->mesh.now);
                CHECK(streams.room(id) >= least_window);
                while (streams.room(id) > 0) {
                    const std::size_t size = std::min(waiting.size(), streams.read_bytes_max(id));
                    streams.send(id, base::ByteView(waiting).first(size), nullptr);
                }
            }
        }
        CHECK(first.a.streams().held() + second.a.streams().held() <= options.memory);
    }

    TEST_CASE("small pieces don't keep more buffers alive than the memory allows") {
        Options options;
        options.memory = std::size_t{4} << 20U;
        Pair pair(options);
        pair.open();
        std::size_t alive = 0;
        for (int i = 0; i < 30; ++i) {
            const auto buffer = std::make_shared<base::Bytes>(std::size_t{256} << 10U);
            pair.a.streams().send(pair.a.id, base::ByteView(*buffer).first(least_window), &buffer);
            alive += buffer.use_count() > 1 ? buffer->size() : 0;
        }
        CHECK(alive > 0);
        CHECK(alive < options.memory / 2);
    }

    TEST_CASE("nobody can have more streams than are free for others") {
        Options options;
        options.most = 8;
        Pair pair(options);
        Mesh& mesh = pair.mesh;
        const auto accept = [&](const char* machine) {
            return [&mesh, &pair, machine](StreamId id, std::string_view, base::ByteView) {
                mesh.at(machine).streams->accept(id, pair.b);
            };
        };
        mesh.start("b", accept("b"), options);
        mesh.start("c", accept("c"));
        const auto open = [&](const char* from, int count) {
            std::vector<Program> programs(static_cast<std::size_t>(count));
            for (Program& program : programs) {
                program.router = &mesh.at(from);
                program.id = *mesh.at(from).streams->open("b", {}, program, mesh.now);
            }
            mesh.run(10ms);
            std::string told;
            for (Program& program : programs) {
                told += program.told;
                program.streams().reset(program.id, {});
            }
            return told;
        };
        CHECK(open("c", 6) == "opened opened opened opened broken:overloaded broken:overloaded ");
        CHECK(mesh.at("b").streams->counters().refused == 2);
        // `a` has the same limit for its own programs.
        Program program;
        for (int i = 0; i < 4; ++i) {
            CHECK(pair.a.streams().open("b", {}, program, mesh.now));
        }
        CHECK(pair.a.streams().open("b", {}, program, mesh.now).error().code == "overloaded");
    }

    TEST_CASE("a few bytes don't wait for many") {
        Pair pair;
        pair.open();
        pair.mesh.run(10ms);
        Program copy;  // from `a` to the same machine
        copy.router = pair.a.router;
        pair.accepts = false;
        copy.id = *pair.a.streams().open("b", {}, copy, pair.mesh.now);
        const StreamId typed = pair.b.id;
        pair.mesh.run(10ms);
        Program store;
        store.router = pair.b.router;
        store.id = std::exchange(pair.b.id, typed);
        REQUIRE(pair.b.streams().accept(store.id, store));
        pair.mesh.run(10ms);

        pair.lose([](const Message& message) { return message.machine == "b"; });
        copy.send(std::string(10'000'000, 'x'));
        pair.mesh.run(10ms);
        CHECK(store.received.size() >= Budget::first);  // all that may be under way
        CHECK(store.received.size() < Budget::first + 100'000);
        pair.a.send("k");
        pair.mesh.run(1ms);
        CHECK(pair.b.received == "k");
    }

    TEST_CASE("a full carrier is tried again in the next turn, and nothing is lost") {
        Pair pair;
        int number = 0;
        pair.mesh.carrier = [&](Router&) {
            return ++number % 3 == 0 ? Carrier::Sent::yes : Carrier::Sent::full;
        };
        pair.open();
        const std::string much(1'000'000, 'x');
        pair.a.send(much);
        pair.a.streams().end(pair.a.id);
        pair.mesh.run(2s);
        CHECK(pair.b.received == much);
        CHECK(pair.a.streams().counters().bytes_repeated == 0);
    }

    TEST_CASE("a finished stream waits quietly while its last answer can't be sent") {
        Pair pair;
        pair.open();
        pair.mesh.run(10ms);
        pair.a.streams().end(pair.a.id);
        pair.mesh.run(30ms);
        pair.b.streams().end(pair.b.id);
        pair.mesh.turn();
        pair.mesh.carrier = [](Router&) { return Carrier::Sent::full; };
        pair.mesh.now += 1ms;
        pair.mesh.turn();
        REQUIRE(pair.a.told == "opened end finished ");
        REQUIRE(pair.a.streams().size() == 1);  // `b` doesn't know yet that its end has arrived
        pair.mesh.turn();
        CHECK(pair.a.streams().next_deadline() > pair.mesh.now);
    }

    TEST_CASE("a finished stream that had no room waits quietly, too") {
        Options options;
        options.memory = 1;
        Pair pair(options);
        pair.open();
        pair.mesh.run(10ms);
        pair.b.streams().end(pair.b.id);
        pair.mesh.run(30ms);
        pair.a.send(std::string(pair.a.streams().room(pair.a.id), 'x'));
        pair.a.streams().end(pair.a.id);
        pair.mesh.turn();
        // The bytes are to be sent again, and take all room until the answer to them comes.
        pair.mesh.carrier = [](Router& router) {
            return router.machine == "a" ? Carrier::Sent::full : Carrier::Sent::yes;
        };
        pair.a.streams().on_way_changed("b", pair.mesh.now);
        REQUIRE(pair.a.streams().room(pair.a.id) == 0);
        pair.a.told.clear();
        for (int i = 0; i < 2; ++i) {
            pair.mesh.now += 1ms;
            pair.mesh.turn();
        }
        REQUIRE(pair.a.told == "finished ");
        REQUIRE(pair.a.streams().size() == 1);  // its last answer can't be sent
        pair.mesh.turn();
        CHECK(pair.a.streams().next_deadline() > pair.mesh.now);
    }

    TEST_CASE("a turn does a bounded amount of work, and says if there is more") {
        Pair pair;
        std::vector<Program> programs(5'000);
        for (Program& program : programs) {
            program.router = pair.a.router;
            program.id = *pair.a.streams().open("c", {}, program, pair.mesh.now);
        }
        std::size_t turns = 0;
        std::size_t most = 0;
        do {
            const std::size_t before = pair.mesh.sent.size();
            pair.a.streams().turn(pair.mesh.now);
            most = std::max(most, pair.mesh.sent.size() - before);
            ++turns;
        } while (pair.a.streams().next_deadline() <= pair.mesh.now);
        CHECK(pair.mesh.sent.size() == programs.size());
        CHECK(most <= 1'100);
        CHECK(turns < 10);
    }
}

}  // namespace jetway::streams::testing
