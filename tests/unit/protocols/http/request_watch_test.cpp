#include "protocols/http/request_watch.h"

#include <doctest/doctest.h>

namespace jetway::http {

TEST_SUITE("http.request_watch") {
    // What passes if the bytes come in pieces of this size, with a `!` for a refusal.
    std::string watched(std::string_view bytes, std::size_t piece) {
        RequestWatch watch([](const HttpHead& head) {
            return head.target == "/no" ? base::Error{"no", ""} : base::Result<void>();
        });
        std::string passed;
        for (std::size_t at = 0; at < bytes.size(); at += piece) {
            if (!watch.feed(bytes.substr(at, piece), passed)) {
                return passed + "!";
            }
        }
        return passed;
    }

    TEST_CASE("each request of a connection is tested, and no body is") {
        const std::string bad = "GET /no HTTP/1.1\r\n\r\n";
        const std::string upgrade = "GET / HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n";
        const std::string good =
            "GET / HTTP/1.1\r\nHost: a\r\n\r\nPOST / HTTP/1.1\r\nContent-Length: 20\r\n\r\n" + bad +
            "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n14\r\n" + bad + "\r\n0\r\n\r\n" +
            upgrade;
        const std::string http2 = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\1\2\3";
        const std::string upgraded = upgrade + "\x81" + bad;
        for (const std::size_t piece : {1U, 7U, 1'000U}) {
            CAPTURE(piece);
            CHECK(watched(good, piece) == good);
            CHECK(watched(good + bad, piece) == good + "!");
            CHECK(watched(upgraded, piece) == upgraded);
            CHECK(watched(upgrade + http2, piece) == upgrade + "!");
            CHECK(watched("GET /" + std::string(40'000, 'x'), piece) == "!");
        }
    }
}

}  // namespace jetway::http
