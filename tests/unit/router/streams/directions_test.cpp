// Outgoing and Incoming: one direction of a stream, at its two ends.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "router/streams/incoming.h"

namespace jetway::streams::testing {

namespace {

constexpr std::size_t plenty = std::size_t{1} << 20U;

Message next(const Outgoing& out, std::size_t most = plenty) {
    Message message;
    out.next(message, most);
    return message;
}

// Sends all that may be sent, in messages with at most `most` bytes.
std::vector<std::string> send_all(Outgoing& out, std::size_t most = plenty) {
    std::vector<std::string> sent;
    while (out.can_send()) {
        const Message message = next(out, most);
        sent.push_back(std::string(base::as_text(message.bytes)) +
                       (message.has(Message::end) ? "." : ""));
        out.on_sent(message);
    }
    return sent;
}

using Texts = std::vector<std::string>;

}  // namespace

TEST_SUITE("streams.outgoing") {
    TEST_CASE("bytes are sent once, and again from the first one that has not arrived") {
        Outgoing out;
        out.add(base::as_bytes("abc"), nullptr);
        out.add(base::as_bytes("def"), nullptr);
        CHECK(send_all(out, 4) == Texts{"abcd", "ef"});
        CHECK(out.under_way() == 6);
        CHECK(out.on_received(2, plenty));
        CHECK(out.kept() == 4);
        CHECK(send_all(out).empty());
        out.rewind();
        out.end();
        CHECK(send_all(out) == Texts{"cdef."});
        CHECK(out.on_received(6, plenty));
        CHECK_FALSE(out.is_done());
        out.rewind();
        CHECK(send_all(out) == Texts{"."});
        CHECK(out.on_received(7, plenty));
        CHECK(out.is_done());
        CHECK_FALSE(out.can_send());
    }

    TEST_CASE("nothing is sent after the window, but the end needs none") {
        Outgoing out;
        out.add(base::as_bytes(std::string(least_window + 3, 'x')), nullptr);
        out.end();
        CHECK(send_all(out) == Texts{std::string(least_window, 'x')});
        CHECK(out.is_blocked());
        CHECK(out.on_received(least_window, 2));
        CHECK(send_all(out) == Texts{"xx"});
        CHECK(out.on_received(least_window + 2, 1));
        CHECK_FALSE(out.is_blocked());
        CHECK(send_all(out) == Texts{"x."});
        CHECK(out.on_received(least_window + 3, 0));
        out.rewind();
        CHECK(send_all(out) == Texts{"."});
    }

    TEST_CASE("an old answer changes nothing, and one to bytes that were never sent is wrong") {
        Outgoing out;
        out.add(base::as_bytes("abcdef"), nullptr);
        CHECK_FALSE(out.on_received(1, plenty));
        send_all(out, 3);
        CHECK(out.on_received(4, 100));
        CHECK(out.on_received(2, 0));
        CHECK_FALSE(out.is_blocked());
        CHECK(out.kept() == 2);
        out.rewind();
        CHECK(out.on_received(6, 100));  // all bytes were sent before
        CHECK(send_all(out).empty());
        CHECK_FALSE(out.on_received(7, 100));
    }

    TEST_CASE("large pieces stay in their buffer, and small ones are put together") {
        Outgoing out;
        const auto owner = std::make_shared<base::Bytes>(2 * Outgoing::least_shared, 'x');
        out.add(base::ByteView(*owner).subspan(5, Outgoing::least_shared), &owner);
        CHECK(next(out).bytes.data() == owner->data() + 5);
        CHECK(next(out).owner->get() == owner.get());
        CHECK(owner.use_count() == 2);
        send_all(out);
        CHECK(out.on_received(Outgoing::least_shared, plenty));
        CHECK(owner.use_count() == 1);

        for (int i = 0; i < 10; ++i) {
            out.add(base::ByteView(*owner).first(100), &owner);
        }
        CHECK(owner.use_count() == 1);
        const Message message = next(out);
        CHECK(message.bytes.size() == 1'000);
        const std::shared_ptr<base::Bytes> reader = *message.owner;
        out.add(base::as_bytes("more"), nullptr);  // the reader's bytes must not move
        CHECK(reader->size() == 1'000);
        CHECK(send_all(out).back() == "more");
    }
}

TEST_SUITE("streams.incoming") {
    struct Arrival {
        std::uint64_t sequence = 0;
        std::string bytes{};
        std::string expected{};  // a dot is the end
        bool gap = false;        // a request to send again is due
    };

    // Takes these messages in order. A dot at the end of the bytes is the flag `end`.
    void take(Incoming & in, const std::vector<Arrival>& arrivals, std::size_t room = plenty) {
        for (const Arrival& arrival : arrivals) {
            INFO(arrival.sequence, " ", arrival.bytes);
            std::string bytes = arrival.bytes;
            const bool end = !bytes.empty() && bytes.back() == '.';
            bytes.resize(bytes.size() - (end ? 1 : 0));
            const Incoming::Fresh fresh = in.take({.sequence = arrival.sequence,
                                                   .flags = end ? Message::end : std::uint8_t{0},
                                                   .bytes = base::as_bytes(bytes)},
                                                  room);
            CHECK(std::string(base::as_text(fresh.bytes)) + (fresh.end ? "." : "") ==
                  arrival.expected);
            CHECK(in.has_gap() == arrival.gap);
            if (in.has_gap()) {
                Message answer;
                in.next(answer, plenty);
                CHECK(answer.has(Message::gap));
                in.on_sent(answer);
            }
        }
    }

    TEST_CASE("every byte is taken once and in order") {
        Incoming in;
        take(in, {{.sequence = 0, .bytes = "abc", .expected = "abc"},
                  {.sequence = 0, .bytes = "abc"},
                  {.sequence = 1, .bytes = "bcde", .expected = "de"},
                  {.sequence = 5},
                  {.sequence = 2, .bytes = "c"},
                  {.sequence = 4, .bytes = "ef.", .expected = "f."},
                  {.sequence = 4, .bytes = "ef."},
                  {.sequence = 7}});
        CHECK(in.is_done());
        CHECK(in.size() == 6);
    }

    TEST_CASE("the end is not taken before the bytes, and not without them") {
        Incoming in;
        take(in, {{.sequence = 3, .bytes = ".", .gap = true},
                  {.sequence = 0, .bytes = "abc", .expected = "abc"},
                  {.sequence = 3, .bytes = ".", .expected = "."},
                  {.sequence = 3, .bytes = "."}});
    }

    TEST_CASE("a gap is told once, and again if the bytes are lost again") {
        Incoming in;
        take(in, {{.sequence = 0, .bytes = "ab", .expected = "ab"},
                  {.sequence = 4, .bytes = "ef", .gap = true},
                  {.sequence = 6, .bytes = "gh"},
                  {.sequence = 8, .bytes = "ij"},
                  {.sequence = 4, .bytes = "ef", .gap = true},
                  {.sequence = 6, .bytes = "gh"},
                  {.sequence = 2, .bytes = "cd", .expected = "cd"},
                  {.sequence = 6, .bytes = "gh", .gap = true},
                  {.sequence = 4, .bytes = "ef", .expected = "ef"},
                  {.sequence = 6, .bytes = "gh", .expected = "gh"}});
    }

    TEST_CASE("a gap that a slower path fills piece by piece is told once") {
        Incoming in;
        take(in, {{.sequence = 6, .bytes = "gh", .gap = true},
                  {.sequence = 0, .bytes = "ab", .expected = "ab"},
                  {.sequence = 8, .bytes = "ij"},
                  {.sequence = 2, .bytes = "cd", .expected = "cd"},
                  {.sequence = 10, .bytes = "kl"},
                  {.sequence = 4, .bytes = "efghijkl", .expected = "efghijkl"},
                  {.sequence = 14, .bytes = "op", .gap = true}});
    }

    TEST_CASE("what is over the window or the room is not taken") {
        Incoming in;
        take(in, {{.sequence = 0, .bytes = "abcd.", .expected = "abc"}}, 3);
        take(in, {{.sequence = 3, .bytes = "d.", .expected = "d."}}, 3);

        Incoming other;
        const std::string much(least_window + 1, 'x');
        take(other, {{.sequence = 0, .bytes = much + '.', .expected = much.substr(1)},
                     {.sequence = least_window, .bytes = "x."}});
        Message message;
        other.next(message, least_window + 1);
        CHECK(message.window == 1);
        other.on_sent(message);
        take(other, {{.sequence = least_window, .bytes = "x.", .expected = "x."}});
    }

    TEST_CASE("the window follows what the program has taken, and good news is told") {
        Incoming in;
        Message message;
        in.next(message, 1'000);
        in.on_sent(message);
        take(in,
             {{.sequence = 0, .bytes = std::string(900, 'x'), .expected = std::string(900, 'x')}});
        in.next(message, 1'000);
        CHECK(message.window == 100);
        in.on_sent(message);
        in.passed_on(400);
        CHECK_FALSE(in.has_news(1'000));
        in.passed_on(100);
        CHECK(in.has_news(1'000));
        in.next(message, 1'000);
        CHECK(message.window == 600);
        in.next(message, 300);  // there is less memory now
        CHECK(message.window == 0);
    }
}

}  // namespace jetway::streams::testing
