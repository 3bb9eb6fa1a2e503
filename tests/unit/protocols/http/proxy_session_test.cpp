#include "protocols/http/proxy_session.h"

#include <doctest/doctest.h>

namespace jetway::http {

TEST_SUITE("http.proxy_session") {
    TEST_CASE("any method passes with its body, wherever the request is cut") {
        for (const std::string method : {"GET", "LIST", "ban", "CONNECTED", "PLAY", "X-1"}) {
            const std::string request =
                method + " http://web/a HTTP/1.1\r\nContent-Length: 2\r\n\r\nhi";
            for (std::size_t cut = 0; cut < request.size(); ++cut) {
                ProxySession session;
                REQUIRE(session.from_client(request.substr(0, cut)));
                REQUIRE(session.from_client(request.substr(cut)));
                CHECK(session.take_for_service() ==
                      method +
                          " /a HTTP/1.1\r\nHost: web\r\nContent-Length: 2\r\n"
                          "Connection: close\r\n\r\nhi");
            }
        }
    }

    TEST_CASE("a method that is no token is refused") {
        for (const char* start : {"\x16\x03\x01", "A(B http://web/", "hello\n", " http://web/"}) {
            CHECK_FALSE(ProxySession().from_client(start));
        }
    }
}

}  // namespace jetway::http
