#include "router/services/http_watch.h"

#include <doctest/doctest.h>

#include <string>

namespace jetway::services {

namespace {

constexpr base::Instant watch_start{std::chrono::seconds(1'000)};

// One letter for each outcome: g for good, b for bad.
std::string letter_of(const HttpWatch::Seen& seen) {
    return !seen ? "" : seen->is_good ? "g" : "b";
}

std::string exchange(HttpWatch& watch, std::string_view response, std::size_t piece = SIZE_MAX) {
    watch.on_request_bytes(watch_start);
    std::string letters;
    for (; !response.empty(); response.remove_prefix(std::min(piece, response.size()))) {
        letters += letter_of(watch.on_response_bytes(base::as_bytes(response.substr(0, piece))));
    }
    return letters;
}

}  // namespace

TEST_SUITE("services.http_watch") {
    TEST_CASE("each response counts once, however it is cut") {
        for (std::size_t piece = 1; piece < 80; ++piece) {
            HttpWatch watch(std::chrono::seconds(1));
            CHECK(exchange(watch, "HTTP/1.1 200 OK\r\n\r\nHTTP/1.1 500 in the body", piece) == "g");
            CHECK(exchange(watch, "HTTP/1.0 404 Not Found\r\n\r\n", piece) == "g");
            CHECK(exchange(watch, "HTTP/1.1 103 \r\nLink: x\r\n\r\nHTTP/1.1 503 \r\n\r\n", piece) ==
                  "b");
            CHECK(exchange(watch, "the body, while the request still goes on", piece).empty());
            CHECK(exchange(watch, "HTTP/1.1 101 \r\n\r\n", piece) == "g");
            CHECK(exchange(watch, "HTTP/1.1 500 inside a WebSocket", piece).empty());
        }
    }

    TEST_CASE("another protocol is one good request") {
        HttpWatch watch(std::chrono::seconds(1));
        CHECK(exchange(watch, "SETTINGS") == "g");
        CHECK(exchange(watch, "HTTP/1.1 500 ").empty());
        CHECK_FALSE(watch.on_server_end());
    }

    TEST_CASE("no response is a failure, unless the caller has left early") {
        HttpWatch idle(std::chrono::seconds(1));
        CHECK_FALSE(idle.on_server_end());
        HttpWatch waiting = idle;
        waiting.on_request_bytes(watch_start);
        CHECK(letter_of(HttpWatch(waiting).on_server_end()) == "b");
        CHECK(letter_of(HttpWatch(waiting).on_caller_end(watch_start + std::chrono::seconds(1))) ==
              "b");
        CHECK_FALSE(waiting.on_caller_end(watch_start + std::chrono::milliseconds(100)));
        CHECK_FALSE(waiting.on_server_end());
    }
}

}  // namespace jetway::services
