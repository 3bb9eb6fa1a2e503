// The router's side of a ring, against the writer of the C++ library.
#include <jetway/detail/ring.h>

#include "runtime/io/sockets/socket_stream.h"
#include "tests/unit/runtime/io/fixtures.h"

namespace jetway::io {
namespace {

struct RingPair {
    explicit RingPair(Loop& on) : loop(on) {
        std::array<int, 2> ends{};
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0);
        socket = detail::Descriptor(ends[0]);
        stream = std::move(*SocketStream::adopt(loop, ends[1], Endpoint::Kind::unix_socket));
        stream->set_handler(&reader);
        stream->start_reading();
        offer();
    }

    void offer() {
        stream->offer_ring(base::as_bytes("offer"));
        base::Bytes buffer(16);
        detail::Received received = detail::read_some(socket, buffer.data(), buffer.size());
        memory = std::move(received.attached[0]);
        if (memory.is_open()) {
            ring.open(memory, std::move(received.attached[1]), {});
        }
    }
    void to_socket(std::string_view text) const {
        REQUIRE(detail::write_some(socket, base::as_bytes(text).data(), text.size()) ==
                std::ssize(text));
    }
    void to_ring(std::string_view text) {
        REQUIRE(ring.write(base::as_bytes(text).data(), text.size()) == std::ssize(text));
    }
    void set_word(off_t at, std::uint32_t value) const {
        REQUIRE(::pwrite(memory.get(), &value, sizeof value, at) == sizeof value);
    }
    bool gets(std::string_view text) {
        return wait_for(loop, [&] { return reader.received.size() >= text.size(); }) &&
               base::as_text(reader.received) == text;
    }
    bool closes() {
        return wait_for(loop, [this] { return reader.closed == 1; });
    }

    Loop& loop;
    Recorder reader;
    std::unique_ptr<Stream> stream;
    detail::Descriptor socket;
    detail::Descriptor memory;
    detail::Ring ring;
};

constexpr off_t written_word = 0;
constexpr off_t reader_waits_word = 256;

}  // namespace

TEST_SUITE("io.ring") {
    TEST_CASE("bytes keep their order from the socket to a ring, back, and to the next ring") {
        Loop loop;
        RingPair pair(loop);
        std::string all(100'000, 's');
        pair.to_socket(all);
        pair.to_ring("first ring");
        CHECK(pair.gets(all += "first ring"));
        pair.ring.close();
        pair.to_socket("socket");
        CHECK(pair.gets(all += "socket"));
        pair.offer();
        pair.to_ring("second ring");
        CHECK(pair.gets(all += "second ring"));
    }

    TEST_CASE("a writer that dies in mid-write loses only what it had not committed") {
        Loop loop;
        RingPair pair(loop);
        pair.set_word(reader_waits_word, 0);  // as if it died just before it would ring
        pair.to_ring("whole");
        pair.ring.put(base::as_bytes("half").data(), 4);
        SUBCASE("with nothing unread") {}
        SUBCASE("with unread bytes, which make its end a reset") {
            pair.stream->write(chunks_of("unread"));
        }
        pair.socket = {};
        SUBCASE("and a write fails before the end is read") {
            pair.stream->write(chunks_of("late"));
        }
        CHECK(pair.closes());
        CHECK(base::as_text(pair.reader.received) == "whole");
    }

    TEST_CASE("a full ring waits while the stream isn't read, and then rings for its writer") {
        Loop loop;
        RingPair pair(loop);
        pair.stream->stop_reading();
        base::Bytes all(5'000'011);
        for (std::size_t i = 0; i < all.size(); ++i) {
            all[i] = static_cast<std::uint8_t>(i % 251);
        }
        std::size_t done = 0;
        const auto fill = [&] {
            for (ssize_t count = 1; done < all.size() && count > 0;) {
                count =
                    pair.ring.write(&all[done], std::min<std::size_t>(all.size() - done, 70'001));
                done += static_cast<std::size_t>(std::max<ssize_t>(count, 0));
            }
        };
        fill();
        loop.run_once({});
        CHECK(done < all.size());
        CHECK(pair.reader.reads == 0);
        pair.stream->start_reading();
        CHECK(wait_for(loop, [&] {
            if (pollfd bell{pair.ring.bell(), POLLIN, 0}; ::poll(&bell, 1, 0) == 1) {
                REQUIRE(pair.ring.answer_bell());
                fill();
            }
            return pair.reader.received.size() == all.size();
        }));
        CHECK(pair.reader.received == all);
    }

    TEST_CASE("the memory is sealed, and an impossible position ends the connection") {
        Loop loop;
        RingPair pair(loop);
        CHECK(::ftruncate(pair.memory.get(), 0) != 0);
        pair.to_ring("x");
        pair.set_word(written_word, UINT32_MAX);
        CHECK(pair.closes());
        CHECK(pair.reader.reason == "EPROTO");
        CHECK(pair.reader.reads == 0);
    }

    TEST_CASE("the handler may destroy the stream while a ring is read") {
        Loop loop;
        RingPair pair(loop);
        pair.reader.when_read = [&](auto, const auto&) { pair.stream.reset(); };
        pair.to_ring(std::string(600'000, 'r'));
        pair.socket = {};
        CHECK(wait_for(loop, [&] { return pair.stream == nullptr; }));
        loop.run_once({});
        CHECK(pair.reader.reads == 1);
    }

    TEST_CASE("beyond the limit of rings, a peer keeps its socket") {
        Loop loop;
        std::vector<std::unique_ptr<RingPair>> pairs;
        do {
            pairs.push_back(std::make_unique<RingPair>(loop));
        } while (pairs.back()->ring.is_open() && pairs.size() < 100);
        CHECK(pairs.size() == 33);
        pairs.back()->to_socket("plain");
        CHECK(pairs.back()->gets("plain"));
        pairs.front().reset();
        pairs.back()->offer();
        CHECK(pairs.back()->ring.is_open());
    }
}

}  // namespace jetway::io
