#include "runtime/io/sockets/stream_pair.h"

#include "fixtures.h"

namespace jetway::io {

TEST_SUITE("io.stream_pair") {
    TEST_CASE("the peer gets all bytes, and then learns how the stream has ended") {
        Loop loop;
        Recorder recorder;
        auto ends = stream_pair(loop);
        ends.second->set_handler(&recorder);
        ends.second->start_reading();
        recorder.when_closed = [&] { ends.second = nullptr; };
        ends.first->write(chunks_of("hello"));
        std::string reason;
        SUBCASE("closed") {
            reason = "EOF";
        }
        SUBCASE("reset") {
            reason = "link-lost";
            ends.first->reset({reason, ""});
        }
        SUBCASE("closed, and the peer stays open") {
            reason = "ECONNRESET";
            recorder.goes_on = true;
        }
        ends.first = nullptr;
        REQUIRE(wait_for(loop, [&] { return recorder.closed == 1; }));
        CHECK(std::string(base::as_text(recorder.received)) == "hello");
        CHECK(recorder.reason == reason);
    }
}

}  // namespace jetway::io
