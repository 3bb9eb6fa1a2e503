#include "protocols/http/server_exchange.h"

#include <doctest/doctest.h>

namespace jetway::http {

TEST_SUITE("http.server_exchange") {
    TEST_CASE("only the host changes, and only the final response counts, wherever they are cut") {
        const std::string rest = "\r\nContent-Length: 2\r\nConnection: close\r\n\r\nhi";
        ServerExchange exchange("127.0.0.1:1");
        std::string sent = exchange.from_client("POST ").value_or("");
        for (const char& byte : "/ HTTP/1.1\r\nHost: llm" + rest) {
            CHECK(exchange.awaits_request());
            sent += exchange.from_client({&byte, 1}).value_or("");
        }
        CHECK(sent == "POST / HTTP/1.1\r\nHost: 127.0.0.1:1" + rest);
        for (const char& byte : "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 500 No" + rest) {
            CHECK(exchange.awaits_response());
            exchange.from_server({&byte, 1});
        }
        CHECK(exchange.status() == 500);
        CHECK_FALSE(exchange.awaits_response());
    }

    TEST_CASE("a WebSocket and HTTP/2 pass unchanged") {
        ServerExchange socket("host");
        const std::string fields = "\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
        CHECK(socket.from_client("GET / HTTP/1.1" + fields));
        socket.from_server("HTTP/1.1 101 OK" + fields);
        CHECK_FALSE(socket.from_client("\x81\x81maskx"));
        CHECK_FALSE(socket.awaits_response());
        ServerExchange http2("host");
        CHECK_FALSE(http2.from_client("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
        CHECK_FALSE(http2.awaits_request());
    }
}

}  // namespace jetway::http
