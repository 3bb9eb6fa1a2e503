#include "protocols/http/proxy.h"

#include <doctest/doctest.h>

namespace jetway::http {

TEST_SUITE("http.proxy") {
    TEST_CASE("URLs are read as people write them in https_proxy") {
        CHECK(parse_proxy("HTTP://Gate:3128/")->address.place() == "gate:3128");
        CHECK(parse_proxy("gate:3128")->address.place() == "gate:3128");
        CHECK(parse_proxy("http://[fd00::1]")->address.place() == "[fd00::1]:80");
        CHECK(parse_proxy("http://corp%5Cme:p@ss@gate")->credentials == "corp\\me:p@ss");
        for (const std::string bad : {"", "socks5://me:secret@gate:1", "http://me:secret@gate/a",
                                      "http://me:secret%@gate", "http://me:secret"}) {
            CAPTURE(bad);
            const auto proxy = parse_proxy(bad);
            REQUIRE_FALSE(proxy);
            CHECK(proxy.error().detail.find("secret") == std::string::npos);
        }
    }

    TEST_CASE("a password stays inside its header") {
        CHECK(connect_request(*parse_proxy("a:%0d%0a@gate"), "[::2]:1") ==
              "CONNECT [::2]:1 HTTP/1.1\r\nHost: [::2]:1\r\n"
              "Proxy-Authorization: Basic YToNCg==\r\nUser-Agent: jetway\r\n\r\n");
    }

    TEST_CASE("no_proxy has domains, addresses, ranges and ports") {
        const std::string list =
            ".Corp.example, *.lan,,10.0.0.0/9 fd00::/8,db:443,web:80,2.3.4,[::2]:443";
        for (const std::string host :
             {"corp.example", "a.corp.example", "a.corp.example.", "b.lan", "10.127.0.1", "fd12::1",
              "db", "::2", "127.0.0.1", "localhost"}) {
            CAPTURE(host);
            CHECK(bypasses_proxy(list, host, 443));
        }
        for (const std::string host :
             {"mycorp.example", "10.128.0.1", "253.0.0.1", "web", "1.2.3.4"}) {
            CAPTURE(host);
            CHECK_FALSE(bypasses_proxy(list, host, 443));
            CHECK(bypasses_proxy("*", host, 443));
        }
    }

    TEST_CASE("a pattern that can match nothing is known") {
        for (const std::string good : {"*", ".lan", "db:443", "10.0.0.0/8", "fd00::1", "[::2]:1"}) {
            CAPTURE(good);
            CHECK(is_bypass_pattern(good));
        }
        for (const std::string bad :
             {"", "10.*", "10.0.0.0/33", "10.0.0.0/", "lan/8", "http://a"}) {
            CAPTURE(bad);
            CHECK_FALSE(is_bypass_pattern(bad));
        }
    }
}

}  // namespace jetway::http
