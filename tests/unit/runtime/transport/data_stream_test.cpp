#include "runtime/transport/data_stream.h"

#include "../io/fixtures.h"

namespace jetway::transport {
namespace {

using io::chunks_of;
using io::Endpoint;
using io::wait_for;

// Two DataStreams at the ends of one Unix socket.
struct Ends {
    Ends() : pair(loop, Endpoint::unix_socket(folder.file("a.sock"))) {
        one = std::make_unique<DataStream>(std::move(pair.client));
        other = std::make_unique<DataStream>(std::move(pair.server));
        one->set_handler(&at_one);
        other->set_handler(&at_other);
        at_one.goes_on = at_other.goes_on = true;
        one->start_reading();
        other->start_reading();
    }

    io::TemporaryFolder folder;
    io::Loop loop;
    io::Pair pair;
    io::Recorder at_one;
    io::Recorder at_other;
    std::unique_ptr<DataStream> one;
    std::unique_ptr<DataStream> other;
};

// The frames that a DataStream writes for some bytes and their end.
base::Bytes frames_of(std::string_view text) {
    base::Bytes frames;
    const auto add = [&frames](envelope::Kind kind, base::ByteView body) {
        envelope::append_frame(frames, {.kind = kind, .flags = 0, .hops = 0, .pin = {}}, body);
    };
    add(envelope::Kind::data, base::as_bytes(text.substr(0, 1)));
    add(envelope::Kind::ping, base::as_bytes("\xc0"));  // it skips what it doesn't know
    add(envelope::Kind::data, base::as_bytes(text.substr(1)));
    add(envelope::Kind::end, base::as_bytes("\xc0"));
    return frames;
}

}  // namespace

TEST_SUITE_BEGIN("transport.data_stream");

TEST_CASE("bytes arrive in order, and then the end of each direction") {
    Ends ends;
    const std::string much(5'000'000, 'x');
    CHECK(ends.one->write(chunks_of("hello")) == 5);
    static_cast<void>(ends.one->write(chunks_of(much)));
    CHECK(ends.one->busy());
    ends.one->end_writing();
    CHECK(wait_for(ends.loop, [&] { return ends.at_other.ended == 1; }));
    CHECK(ends.at_other.received.size() == 5 + much.size());
    CHECK(ends.at_one.writable >= 1);
    CHECK(ends.other->write(chunks_of("answer")) == 6);
    ends.other->end_writing();
    CHECK(wait_for(ends.loop, [&] { return ends.at_one.ended == 1; }));
    CHECK(base::as_text(ends.at_one.received) == "answer");
    ends.one->close();
    CHECK(wait_for(ends.loop, [&] { return ends.at_other.closed == 1; }));
    CHECK(ends.at_other.reason == "EOF");
}

TEST_CASE("frames may be cut anywhere") {
    const base::Bytes frames = frames_of("hello");
    for (std::size_t cut = 0; cut <= frames.size(); ++cut) {
        CAPTURE(cut);
        io::TemporaryFolder folder;
        io::Loop loop;
        io::Pair pair(loop, Endpoint::unix_socket(folder.file("a.sock")));
        io::Recorder recorder;
        recorder.goes_on = true;
        DataStream stream(std::move(pair.server));
        stream.set_handler(&recorder);
        stream.start_reading();
        const std::string_view text = base::as_text(frames);
        static_cast<void>(pair.client->write(chunks_of(text.substr(0, cut))));
        loop.run_once(base::Duration::zero());
        static_cast<void>(pair.client->write(chunks_of(text.substr(cut))));
        CHECK(wait_for(loop, [&] { return recorder.ended == 1; }));
        CHECK(base::as_text(recorder.received) == "hello");
    }
}

TEST_CASE("a broken connection is no end, and says why") {
    SUBCASE("reset() tells the peer the reason") {
        Ends ends;
        static_cast<void>(ends.one->write(chunks_of("x")));
        ends.one->reset({"no-route", "the way is gone"});
        CHECK(wait_for(ends.loop, [&] { return ends.at_other.closed == 1; }));
        CHECK(ends.at_other.reason == "no-route");
        CHECK(ends.at_other.received.size() == 1);
    }
    SUBCASE("a peer that closes before both ends") {
        Ends ends;
        ends.one->close();
        CHECK(wait_for(ends.loop, [&] { return ends.at_other.closed == 1; }));
        CHECK(ends.at_other.reason == "closed");
        CHECK(ends.at_other.ended == 0);
    }
    SUBCASE("a peer that sends something else") {
        io::TemporaryFolder folder;
        io::Loop loop;
        io::Pair pair(loop, Endpoint::unix_socket(folder.file("a.sock")));
        io::Recorder recorder;
        DataStream stream(std::move(pair.server));
        stream.set_handler(&recorder);
        stream.start_reading();
        static_cast<void>(pair.client->write(chunks_of("GET / HTTP/1.1\r\n\r\n")));
        CHECK(wait_for(loop, [&] { return recorder.closed == 1; }));
        CHECK(recorder.reason == "bad-frame");
    }
}

TEST_CASE("it may be destroyed in each of its callbacks") {
    Ends ends;
    ends.at_other.when_read = [&](base::ByteView, const std::shared_ptr<base::Bytes>&) {
        ends.other = nullptr;
    };
    ends.at_one.when_closed = [&] { ends.one = nullptr; };
    static_cast<void>(ends.one->write(chunks_of("x")));
    ends.one->end_writing();
    CHECK(wait_for(ends.loop, [&] { return ends.one == nullptr; }));
    CHECK(ends.at_other.ended == 0);
}

TEST_SUITE_END();
}  // namespace jetway::transport
