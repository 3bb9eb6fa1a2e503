#include "tests/unit/router/streams/pair.h"

namespace jetway::streams::testing {

namespace {

base::Error reset_by_program() {
    return {"ECONNRESET", "the program has reset its connection"};
}

struct OpenPair : Pair {
    OpenPair() {
        open();
        mesh.run(100ms);
    }
};

}  // namespace

TEST_SUITE("streams.resets") {
    TEST_CASE("a stream that is reset before its answer leaves a quiet one alone") {
        for (const Duration quiet : {17s, 200s}) {
            OpenPair pair;
            pair.accepts = false;
            pair.b.reads = false;
            Program other;
            const auto id = pair.a.streams().open("b", {}, other, pair.mesh.now);
            pair.mesh.turn();
            pair.a.streams().reset(*id, reset_by_program());
            pair.mesh.run(quiet);
            pair.a.send("still here");
            pair.mesh.run(1s);
            CHECK(pair.a.told == "opened ");
            CHECK(pair.b.received == "still here");
        }
    }

    TEST_CASE("the bytes before a reset arrive, also if they must be sent again") {
        OpenPair pair;
        pair.lose(always);
        pair.b.send(std::string(100'000, 'x'));
        pair.b.streams().reset_after_sent(pair.b.id, reset_by_program());
        pair.a.send("too late");
        pair.mesh.run(5s);
        pair.lose(never_lost);
        pair.mesh.run(3s);
        CHECK(pair.a.received.size() == 100'000);
        CHECK(pair.a.told == "opened broken:ECONNRESET ");
        CHECK(pair.b.received.empty());
        CHECK(pair.b.told == "broken:ECONNRESET ");
        CHECK(pair.left() == 0);
    }

    TEST_CASE("bytes that were sent before the stream was open arrive before its reset") {
        Pair pair;
        pair.open();
        pair.a.send("log line");
        pair.a.streams().reset_after_sent(pair.a.id, reset_by_program());
        pair.mesh.run(100ms);
        CHECK(pair.b.received == "log line");
        CHECK(pair.b.told == "broken:ECONNRESET ");
    }

    TEST_CASE("a reset waits for a slow reader as long as it reads") {
        OpenPair pair;
        pair.a.reads = false;
        pair.b.send("12345");
        pair.b.streams().reset_after_sent(pair.b.id, reset_by_program());
        for (int i = 0; i < 5; ++i) {
            pair.mesh.run(30s);
            CHECK(pair.a.told == "opened ");
            pair.a.streams().passed_on(pair.a.id, 1);
        }
        pair.mesh.run(1ms);
        CHECK(pair.a.told == "opened broken:ECONNRESET ");
    }

    TEST_CASE("a reset reaches a program that doesn't read, and soon if it sends") {
        for (const bool sends : {false, true}) {
            OpenPair pair;
            pair.a.reads = false;
            pair.b.send(std::string(std::size_t{5} << 20U, 'x'));
            pair.b.streams().reset_after_sent(pair.b.id, reset_by_program());
            pair.a.send(sends ? "upload" : "");
            pair.mesh.run(sends ? 5s : 122s);
            CHECK(pair.a.told == "opened broken:ECONNRESET ");
            CHECK(pair.left() == 0);
            CHECK(pair.a.streams().held() + pair.b.streams().held() == 0);
        }
    }

    TEST_CASE("a reset doesn't wait for ever for a machine that is gone") {
        OpenPair pair;
        pair.lose(always);
        pair.b.send("lost");
        pair.b.streams().reset_after_sent(pair.b.id, reset_by_program());
        pair.mesh.run(16s);
        CHECK(pair.b.streams().size() == 0);
    }

    TEST_CASE("a stream that both programs have reset holds no other one up") {
        OpenPair pair;
        for (Program* program : {&pair.a, &pair.b}) {
            program->send(std::string(100'000, 'x'));
            program->streams().reset_after_sent(program->id, reset_by_program());
        }
        pair.mesh.run(1s);
        pair.open();
        pair.a.send(std::string(200'000, 'y'));
        pair.mesh.run(8s);
        CHECK(pair.b.received.size() == 200'000);
    }

    TEST_CASE("a whole upload waits for its slow reader after the sender's router has stopped") {
        OpenPair pair;
        pair.b.reads = false;
        pair.a.send("backup");
        pair.a.streams().end(pair.a.id);
        pair.mesh.run(1s);
        pair.a.streams().reset(pair.a.id, {"shutdown", "the router stops"});
        pair.mesh.run(200s);
        CHECK(pair.b.told == "end ");
        pair.b.streams().passed_on(pair.b.id, 6);
        pair.mesh.run(1s);
        CHECK(pair.left() == 0);
    }
}

}  // namespace jetway::streams::testing
