// What must be the same with every version of llhttp.
#include "protocols/http/parser.h"

#include <doctest/doctest.h>

#include "protocols/http/client.h"

namespace jetway::http {

namespace {

// The body of a response that comes in pieces of that size, or "refused".
std::string body_in_pieces(std::string_view response, std::size_t piece_bytes) {
    ResponseReader reader("GET", 100);
    for (std::size_t at = 0; at < response.size(); at += piece_bytes) {
        reader.feed(base::as_bytes(response.substr(at, piece_bytes)));
    }
    reader.feed_eof();
    return reader.error() || reader.head().status != 200 ? "refused" : reader.take_body();
}

}  // namespace

TEST_SUITE("http.parser") {
    TEST_CASE("responses of careless servers are read") {
        for (const std::string response : {
                 "HTTP/1.0 200 OK\nContent-Length: 3\n\na\nb",
                 "HTTP/1.2  200  OK\r\nA : b\r\nContent-Length: 3\t\r\n\r\na\nb and more",
                 "HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\t\r\n\r\n3\r\na\nb\r\n0\r\n\r\n",
                 "HTTP/1.1 200\r\n\r\na\nb",
                 "\r\nHTTP/1.1 200 \r\nEmpty:\r\nContent-Length: 3 \r\n\r\na\nb and more",
                 "HTTP/1.1 200 OK\r\nFolded: a\r\n  b\r\nName: caf\xe9\r\n\r\na\nb",
                 "HTTP/1.1 200 OK\r\nUpgrade: h2\r\nConnection: Upgrade\r\n\r\na\nb",
                 "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3  \r\na\nb\r\n0\r\n\r\n",
                 "HTTP/1.1 200\r\nTransfer-Encoding: chunked\r\n\r\n3; a\r\na\nb\r\n0\r\n\r\n",
             }) {
            INFO(response);
            CHECK(body_in_pieces(response, 1) == "a\nb");
            CHECK(body_in_pieces(response, 1000) == "a\nb");
        }
    }

    TEST_CASE("a request whose fields could be read in two ways is refused") {
        for (const std::string fields : {
                 "Content-Length: 1\r\nContent-Length: 2",
                 "Content-Length: 1\r\nTransfer-Encoding: chunked",
                 "Transfer-Encoding: chunked\r\nContent-Length: 1",
                 "Content-Length : 1",
                 "Content-Length: -1",
                 "A: b\rContent-Length: 1",
                 "A: b\x01",
                 ": b",
             }) {
            INFO(fields);
            Parser parser(Parser::Kind::request);
            parser.feed("POST / HTTP/1.1\r\n" + fields + "\r\n\r\n");
            CHECK(parser.failed());
            CHECK_FALSE(parser.head_whole);
        }
    }

    TEST_CASE("a request typed into nc is read, and nothing after its head") {
        Parser parser(Parser::Kind::request);
        CHECK(parser.feed("GET /a HTTP/1.0\nHost: b\n\nrest") == 25);
        CHECK(parser.head_whole);
        CHECK(parser.head.target == "/a");
    }

    TEST_CASE("other protocols are refused, also before their line ends") {
        for (const auto kind : {Parser::Kind::request, Parser::Kind::response}) {
            for (const std::string start : {"\x16\x03\x01", "GET / RTSP/1.0\r\n\r\n"}) {
                Parser parser(kind);
                parser.feed(start);
                CHECK(parser.failed());
            }
        }
    }

    TEST_CASE("reason phrases and origins") {
        CHECK(reason_phrase(200) == "OK");
        CHECK(reason_phrase(414) == "URI Too Long");
        CHECK(reason_phrase(298) == "Unknown");
        CHECK(host_of_origin("https://a.example") == "a.example");
        CHECK(host_of_origin("http://[::1]") == "::1");
        CHECK(host_of_origin("http://[::1]:8080") == "::1");
        CHECK(host_of_origin("http://localhost:80@b.example").empty());
        CHECK(host_of_origin("null").empty());
    }
}

}  // namespace jetway::http
