#include "router/streams/streams.h"

#include <doctest/doctest.h>

#include "tests/unit/router/streams/pair.h"

namespace jetway::streams::testing {

TEST_SUITE("streams") {
    TEST_CASE("a stream carries bytes in both directions, ends one after the other, and is gone") {
        Pair pair;
        pair.open();
        pair.a.send("question");  // before the other end has answered
        pair.mesh.run(10ms);
        CHECK(pair.a.told == "opened ");
        CHECK(pair.b.received == "question");
        pair.a.streams().end(pair.a.id);
        pair.mesh.run(10ms);
        CHECK(pair.b.told == "end ");
        pair.b.send("answer");
        pair.b.streams().end(pair.b.id);
        pair.mesh.run(30ms);
        CHECK(pair.a.received == "answer");
        CHECK(pair.a.told == "opened end finished ");
        CHECK(pair.b.told == "end finished ");
        CHECK(pair.left() == 0);
        CHECK(pair.a.streams().held() == 0);
        CHECK(pair.a.streams().next_deadline() == base::never);
        CHECK(pair.b.streams().next_deadline() == base::never);
    }

    TEST_CASE("the request arrives, and the service can refuse") {
        Pair pair;
        pair.accepts = false;
        pair.mesh.start("b", [&](StreamId id, std::string_view machine, base::ByteView request) {
            CHECK(machine == "a");
            CHECK(base::as_text(request) == "request");
            pair.b.streams().reset(id, {"ECONNREFUSED", "nobody listens"});
        });
        pair.open();
        pair.mesh.run(10ms);
        CHECK(pair.a.told == "broken:ECONNREFUSED ");
        CHECK(pair.left() == 0);
    }

    TEST_CASE("a service can take its time, and is dialled once") {
        Pair pair;
        pair.accepts = false;
        pair.open();
        pair.mesh.run(40s);
        CHECK(pair.asked == 1);
        CHECK(pair.a.told.empty());
        CHECK(pair.b.streams().accept(pair.b.id, pair.b));
        pair.mesh.run(10ms);
        CHECK(pair.a.told == "opened ");
    }

    TEST_CASE("a stream that its program has given up can't be accepted any more") {
        Pair pair;
        pair.accepts = false;
        pair.open();
        pair.mesh.run(10ms);
        pair.a.streams().reset(pair.a.id, {"closed", ""});
        pair.mesh.run(10ms);
        CHECK_FALSE(pair.b.streams().accept(pair.b.id, pair.b));
        CHECK(pair.a.told.empty());
        CHECK(pair.left() == 0);
    }

    TEST_CASE("a reset is seen by the other program, without a clean end") {
        Pair pair;
        pair.open();
        pair.mesh.run(10ms);
        pair.a.send("a part");
        pair.a.streams().reset(pair.a.id, {"ECONNRESET", "the client has closed the connection"});
        pair.mesh.run(10ms);
        CHECK(pair.b.told == "broken:ECONNRESET ");
        CHECK(pair.left() == 0);
    }

    TEST_CASE("whichever message is lost, it is sent again") {
        // The run without a loss shows how many messages there are.
        std::size_t messages = 1;
        for (std::size_t lost = 0; lost <= messages; ++lost) {
            INFO("lost message ", lost);
            Pair pair;
            std::size_t number = 0;
            pair.lose([&](const Message&) { return ++number == lost; });
            pair.open();
            pair.a.send("question");
            pair.a.streams().end(pair.a.id);
            pair.mesh.run(1s);
            pair.b.send("answer");
            pair.b.streams().end(pair.b.id);
            pair.mesh.run(2s);
            CHECK(pair.b.received == "question");
            CHECK(pair.a.received == "answer");
            CHECK(pair.a.told == "opened end finished ");
            CHECK(pair.b.told == "end finished ");
            CHECK(pair.left() == 0);
            messages = lost == 0 ? number : messages;
        }
        CHECK(messages >= 6);
    }

    TEST_CASE("a stream goes on after an outage that is shorter than the patience") {
        Pair pair;
        pair.open();
        pair.mesh.run(10ms);
        pair.lose(always);
        pair.a.send("late");
        pair.mesh.run(14s);
        pair.lose(never_lost);
        SUBCASE("at once if the way is known to be back") {
            pair.a.streams().on_way_changed("b", pair.mesh.now);
            pair.mesh.run(2ms);
        }
        SUBCASE("else after the next question") {
            pair.mesh.run(End::longest_wait + 10ms);
        }
        CHECK(pair.b.received == "late");
    }

    TEST_CASE("a machine that doesn't answer breaks all streams to it, idle ones too") {
        Pair pair;
        pair.open();
        pair.mesh.run(1s);
        pair.mesh.at("b").streams.reset();
        SUBCASE("when there is no way, and the error says so") {
            pair.mesh.carrier = [](Router&) { return Carrier::Sent::no_way; };
            pair.a.streams().on_way_changed("b", pair.mesh.now);
            pair.mesh.run(Options{}.patience - 10ms);
            CHECK(pair.a.told == "opened ");
            pair.mesh.run(10ms);
            CHECK(pair.a.told == "opened broken:no-route ");
        }
        SUBCASE("when bytes are lost") {
            pair.a.send("lost");
            pair.mesh.run(Options{}.patience);
            CHECK(pair.a.told == "opened broken:timeout ");
        }
        SUBCASE("at the latest after the next question") {
            pair.mesh.run(End::idle + Options{}.patience);
            CHECK(pair.a.told == "opened broken:timeout ");
        }
        CHECK(pair.a.streams().size() == 0);
    }

    TEST_CASE("only one end of an idle stream asks") {
        Pair pair;
        pair.open();
        pair.mesh.run(1s);
        pair.mesh.sent.clear();
        pair.mesh.run(10 * End::idle + 1s);
        CHECK(pair.mesh.sent.size() == 20);
    }

    TEST_CASE("a machine that has restarted breaks its streams at once") {
        Pair pair;
        pair.open();
        pair.mesh.run(1s);
        pair.start("b");
        pair.a.streams().on_way_changed("b", pair.mesh.now);
        pair.mesh.run(2ms);
        CHECK(pair.a.told == "opened broken:unknown-stream ");
        CHECK(pair.left() == 0);
    }

    TEST_CASE("bytes for a router that has restarted never reach its new life") {
        Pair pair;
        pair.open();
        pair.lose([](const Message& message) { return message.machine == "b"; });
        pair.a.send("once");
        pair.mesh.run(100ms);
        CHECK(pair.asked == 1);
        CHECK(pair.b.received.empty());  // because `a` has not heard who `b` is
        pair.start("b");
        pair.lose(never_lost);
        pair.mesh.run(1s);
        CHECK(pair.asked == 2);
        CHECK(pair.b.received == "once");
    }

    TEST_CASE("an idle stream lives for days, and costs a question and an answer a minute") {
        Pair pair;
        pair.open();
        pair.mesh.run(10ms);
        const std::size_t before = pair.mesh.sent.size();
        pair.mesh.run(std::chrono::hours(48));
        CHECK(pair.mesh.sent.size() - before <= 2 * 48 * 60);
        pair.a.send("still here");
        pair.mesh.run(2ms);
        CHECK(pair.b.received == "still here");
    }

    TEST_CASE("a short question and its answer are two messages") {
        Pair pair;
        pair.open();
        pair.mesh.run(1s);
        const std::size_t before = pair.mesh.sent.size();
        for (int i = 0; i < 10; ++i) {
            pair.a.send("question");
            pair.mesh.run(1ms);
            pair.b.send("answer");
            pair.mesh.run(1ms);
        }
        CHECK(pair.mesh.sent.size() - before == 20);
        pair.mesh.run(1s);
        CHECK(pair.mesh.sent.size() - before == 21);
    }

    TEST_CASE("a message that contradicts itself changes nothing") {
        Pair pair;
        pair.open();
        pair.mesh.run(10ms);
        const auto forge = [&](Message message) {
            message.to = pair.b.id;
            message.from = pair.a.id;
            message.machine = "a";
            base::Bytes body;
            append_head(body, message);
            base::append(body, message.bytes);
            pair.b.streams().on_message(body, nullptr, pair.mesh.now);
        };
        forge({.received = 1'000, .flags = Message::end, .bytes = base::as_bytes("false")});
        CHECK(pair.b.streams().counters().malformed == 1);
        forge({.sequence = ~std::uint64_t{0}, .flags = Message::end});
        pair.a.send("true");
        pair.mesh.run(10ms);
        CHECK(pair.b.received == "true");
        CHECK(pair.b.told.empty());
    }

    TEST_CASE("a message of another machine doesn't touch the stream, and gets a reset") {
        Pair pair;
        pair.open();
        pair.mesh.run(10ms);
        pair.mesh.start("c", {});
        base::Bytes body;
        append_head(body, {.to = pair.b.id, .from = pair.a.id, .machine = "c"});
        base::append(body, base::as_bytes("false"));
        pair.b.streams().on_message(body, nullptr, pair.mesh.now);
        CHECK(pair.b.received.empty());
        CHECK(pair.b.streams().counters().unknown == 1);
        pair.mesh.run(10ms);
        CHECK(pair.mesh.sent.back() == Message::Kind::reset);
        CHECK(pair.a.told == "opened ");
    }

    TEST_CASE("both ends can be at one router") {
        Pair pair;
        pair.start("a");
        const auto id = pair.a.streams().open("a", {}, pair.a, pair.mesh.now);
        pair.a.id = *id;
        pair.b.router = pair.a.router;
        pair.a.send("to myself");
        pair.a.streams().end(pair.a.id);
        pair.mesh.run(10ms);
        CHECK(pair.b.received == "to myself");
        pair.b.streams().end(pair.b.id);
        pair.mesh.run(100ms);
        CHECK(pair.a.told == "opened end finished ");
        CHECK(pair.b.told == "end finished ");
        CHECK(pair.a.streams().size() == 0);
    }

    TEST_CASE("list shows both ends under the same name") {
        Pair pair;
        pair.open();
        pair.a.send("abc");
        pair.mesh.run(100ms);
        const auto here = pair.a.streams().list();
        const auto there = pair.b.streams().list();
        REQUIRE(here.size() == 1);
        REQUIRE(there.size() == 1);
        CHECK(here[0].name == there[0].name);
        CHECK(here[0].machine == "b");
        CHECK(there[0].machine == "a");
        CHECK(here[0].opened_here);
        CHECK(here[0].state == "open");
        CHECK(here[0].sent == 3);
        CHECK(there[0].received == 3);
        CHECK(here[0].kept == 0);
    }

    TEST_CASE("a stream with its own outage timeout outlasts the others, and then ends on time") {
        Pair pair;
        pair.open();
        pair.a.streams().set_outage_timeout(pair.a.id, 10min);
        pair.mesh.run(1s);
        Program opening;
        opening.id = *pair.a.streams().open("b", base::as_bytes("request"), opening, pair.mesh.now);
        pair.a.streams().set_outage_timeout(opening.id, 10min);
        SUBCASE("when messages are lost") {
            pair.lose(always);
        }
        SUBCASE("when its tunnel fails, and the next one takes nothing") {
            pair.mesh.carrier = [](Router&) { return Carrier::Sent::full; };
            pair.a.streams().on_way_failed("b", {"timeout", ""}, pair.mesh.now);
        }
        pair.mesh.run(16s);
        CHECK(opening.told == "broken:timeout ");
        pair.mesh.run(10min - 17s);
        CHECK(pair.a.told == "opened ");
        pair.mesh.run(17s);
        CHECK(pair.a.told == "opened broken:timeout ");
    }
}

}  // namespace jetway::streams::testing
