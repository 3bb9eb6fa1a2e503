#include "protocols/http/client.h"

#include <doctest/doctest.h>

namespace jetway::http {

namespace {

// `200 hello`, the error's code, or `waiting`.
std::string state_of(const ResponseReader& reader) {
    if (reader.error()) {
        return reader.error()->code;
    }
    return reader.done() ? std::to_string(reader.head().status) + " " + reader.body() : "waiting";
}

std::string read_response(const std::string& text, std::string_view method = "GET") {
    ResponseReader at_once(method, 10);
    at_once.feed(base::as_bytes(text));
    ResponseReader bytewise(method, 10);
    for (const char byte : text) {
        bytewise.feed(base::as_bytes({&byte, 1}));
    }
    CHECK(state_of(bytewise) == state_of(at_once));
    return state_of(at_once);
}

std::string read_until_eof(const std::string& text) {
    ResponseReader reader("GET", 10);
    reader.feed(base::as_bytes(text));
    reader.feed_eof();
    return state_of(reader);
}

const std::string status_ok = "HTTP/1.1 200 OK\r\n";
const std::string chunked_head = status_ok + "Transfer-Encoding: chunked\r\n\r\n";
const std::string sized_hello = status_ok + "Content-Length: 5\r\n\r\nhello";

}  // namespace

TEST_SUITE("http.client") {
    TEST_CASE("a framed response is complete with its last byte, and truncated before") {
        for (const std::string& text :
             {sized_hello, chunked_head + "2;a=b\r\nhe\r\n3\r\nllo\r\n0\r\nSum: 1\r\n\r\n",
              "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Hints\r\nLink: </a>\r\n\r\n" + sized_hello,
              status_ok +
                  "Upgrade: h2c\r\nConnection: Upgrade, close\r\nContent-Length: 05\r\n\r\nhello",
              std::string("HTTP/1.0 200\r\nEmpty:\r\nFolded: a\r\n b\r\ncontent-length: 5 "
                          "\r\n\r\nhello")}) {
            INFO(text);
            CHECK(read_response(text) == "200 hello");
            CHECK(read_response(text + "more") == "200 hello");
            for (std::size_t size = 0; size < text.size(); ++size) {
                CHECK(read_until_eof(text.substr(0, size)) == "truncated");
            }
        }
    }

    TEST_CASE("a body without a length ends with the connection") {
        CHECK(read_response(status_ok + "\r\nhello") == "waiting");
        CHECK(read_until_eof(status_ok + "\r\nhello") == "200 hello");
        CHECK(read_until_eof("HTTP/1.0 200 OK\n\nhello") == "200 hello");
    }

    TEST_CASE("HEAD, 204 and 304 have no body, whatever the fields say") {
        for (const char* field : {"", "Content-Length: 5\r\n", "Transfer-Encoding: chunked\r\n"}) {
            const std::string rest = std::string(field) + "\r\n";
            CHECK(read_response(status_ok + rest, "HEAD") == "200 ");
            CHECK(read_response("HTTP/1.1 204 x\r\n" + rest) == "204 ");
            CHECK(read_response("HTTP/1.1 304 x\r\n" + rest) == "304 ");
        }
    }

    TEST_CASE("mistakes in a head that other clients accept are accepted") {
        const std::string length = "Content-Length: 5\r\n";
        const std::string chunked = "Transfer-Encoding: chunked\r\n";
        const std::string chunks = "\r\n2\r\nhi\r\n0\r\n\r\n";
        CHECK(read_response(status_ok + length + length + "\r\nhello") == "200 hello");
        CHECK(read_response(status_ok + "Two Words: a\r\n" + length + "\r\nhello") == "200 hello");
        CHECK(read_response(status_ok + length + chunked + chunks) == "200 hi");
        CHECK(read_response(status_ok + chunked + length + chunks) == "200 hi");
    }

    TEST_CASE("wrong framing is an error") {
        for (const std::string& text :
             {std::string("SSH-2.0\r\n"), chunked_head + "x\r\n",
              chunked_head + "2\r\nhello\r\n0\r\n\r\n", status_ok + "Content-Length: -1\r\n\r\n",
              status_ok + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
              status_ok + "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n"}) {
            INFO(text);
            CHECK(read_response(text) == "http");
        }
    }

    TEST_CASE("the head and the body have limits") {
        std::string head = "HTTP/1.1 204 x\r\nLong: ";
        head.resize(ResponseReader::head_bytes_max - 4, 'a');
        CHECK(read_response(head + "\r\n\r\n") == "204 ");
        CHECK(read_response(head + "a\r\n\r\n") == "too-large");
        CHECK(read_until_eof(status_ok + "\r\n0123456789") == "200 0123456789");
        CHECK(read_response(status_ok + "\r\n0123456789a") == "too-large");
    }

    TEST_CASE("a POST always has a length, and the caller's fields replace the defaults") {
        CHECK(request_text({.method = "POST", .host = "web", .fields = {{"accept", "text/csv"}}}) ==
              "POST / HTTP/1.1\r\nHost: web\r\nConnection: close\r\naccept: text/csv\r\n"
              "Accept-Encoding: identity\r\nContent-Length: 0\r\n\r\n");
    }

    TEST_CASE("a path stays inside the request line") {
        CHECK(
            request_text({.path = "/a b\r\n%41"}).starts_with("GET /a%20b%0D%0A%41 HTTP/1.1\r\n"));
    }
}

}  // namespace jetway::http
