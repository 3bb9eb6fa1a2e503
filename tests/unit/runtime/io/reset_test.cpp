#include "tests/unit/runtime/io/fixtures.h"

namespace jetway::io {

TEST_SUITE("io.reset") {
    TEST_CASE("a reset that comes together with the last bytes is no clean end") {
        for (const bool writes : {false, true}) {
            Loop loop;
            Pair pair(loop, Endpoint::tcp("127.0.0.1", 0));
            pair.at_client.goes_on = true;
            pair.client->start_reading();
            pair.server->write(chunks_of("too large"));
            pair.server->reset({});
            if (writes) {
                pair.client->write(chunks_of("more of the upload"));
            }
            REQUIRE(
                wait_for(loop, [&] { return pair.at_client.closed + pair.at_client.ended > 0; }));
            CHECK(std::string(base::as_text(pair.at_client.received)) == "too large");
            CHECK(pair.at_client.ended == 0);
            CHECK(pair.at_client.reason == "ECONNRESET");
        }
    }

    TEST_CASE("reset_after delivers more than the socket takes at once") {
        Loop loop;
        Pair pair(loop, Endpoint::tcp("127.0.0.1", 0));
        const std::string large(std::size_t{8} << 20U, 'x');
        pair.server->write(chunks_of(large));
        pair.server->reset_after(base::as_bytes("end"), {});
        pair.server = nullptr;
        pair.client->start_reading();
        REQUIRE(wait_for(loop, [&] { return pair.at_client.closed > 0; }));
        CHECK(pair.at_client.received.size() == large.size() + 3);
        CHECK(pair.at_client.reason == "ECONNRESET");
    }

    TEST_CASE("after reset_unless_ended, only end_writing gives a clean end") {
        for (const bool ends : {false, true}) {
            Loop loop;
            Pair pair(loop, Endpoint::tcp("127.0.0.1", 0));
            pair.server->reset_unless_ended();
            if (ends) {
                pair.server->end_writing();
            }
            pair.server = nullptr;
            pair.client->start_reading();
            REQUIRE(wait_for(loop, [&] { return pair.at_client.closed > 0; }));
            CHECK(pair.at_client.reason == std::string(ends ? "EOF" : "ECONNRESET"));
        }
    }
}

}  // namespace jetway::io
