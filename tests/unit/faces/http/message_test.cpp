// Messages that become HTTP requests, and responses that become answers.
#include "faces/http/message.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "envelope/json.h"
#include "envelope/packer.h"
#include "protocols/http/headers.h"

namespace jetway::http {

namespace {

using Headers = std::vector<std::pair<std::string, std::string>>;

base::Bytes packed(const Headers& headers) {
    base::Bytes bytes;
    envelope::Packer packer(bytes);
    packer.map(headers.size());
    for (const auto& [name, value] : headers) {
        packer.text(name).text(value);
    }
    return bytes;
}

// `POST /cart X-Beta: yes|[1,2]`, or the error's code.
std::string request_of(const Headers& headers, const char* json) {
    const base::Bytes raw_headers = packed(headers);
    base::Bytes data;
    if (json != nullptr) {
        envelope::append_json(data, *envelope::parse_json(json));
    }
    envelope::EnvelopeView message;
    message.headers = raw_headers;
    message.data = data;
    const base::Result<ClientRequest> request = to_http(message);
    if (!request) {
        return request.error().code;
    }
    std::string text = request->method + " " + request->path + " ";
    for (const auto& [name, value] : request->fields) {
        text.append(name).append(": ").append(value).append("\r\n");
    }
    return text + "|" + request->body;
}

std::string answer_of(unsigned status, const std::string& type, const std::string& body,
                      const std::string& coding = "identity") {
    HttpHead head;
    head.status = status;
    head.fields = {{"content-type", type}, {"content-encoding", coding}};
    const base::Result<base::Bytes> answer = from_http(head, body);
    return answer ? *envelope::json_text(*answer)
                  : answer.error().code + ": " + answer.error().detail;
}

}  // namespace

TEST_SUITE("http.message") {
    TEST_CASE("a message becomes a request") {
        CHECK(request_of({}, "[1,2]") == "POST / |[1,2]");
        CHECK(request_of({}, nullptr) == "GET / |");
        CHECK(request_of({}, "null") == "GET / |");
        CHECK(request_of({{":method", "PUT"}, {":path", "/a?b=c"}, {"X-Beta", "yes"}}, "\"x\"") ==
              "PUT /a?b=c X-Beta: yes\r\n|\"x\"");
    }

    TEST_CASE("no header can change the request") {
        CHECK(request_of({{":method", "GET /x HTTP/1.1\r\n"}}, nullptr) == "bad-envelope");
        for (const char* path : {"x", "/a b", "/a\r\nX: y", "/\x80"}) {
            CHECK(request_of({{":path", path}}, nullptr) == "bad-envelope");
        }
        CHECK(request_of({{"Content-Length", "7"},
                          {"transfer-encoding", "chunked"},
                          {"Host", "other"},
                          {"a: b\r\nc", "d"},
                          {"e", "f\r\ng: h"}},
                         nullptr) == "GET / |");
    }

    TEST_CASE("a request has the end-to-end headers, and no hop-by-hop ones") {
        for (const std::string name : {"Authorization", "cookie", "accept", "x-user-id", "a.b"}) {
            CHECK(request_of({{name, "é\tx"}}, nullptr) == "GET / " + name + ": é\tx\r\n|");
        }
        CHECK(request_of({{"Connection", "a, B"}, {"b", "1"}, {"TE", "x"}}, nullptr) == "GET / |");
    }

    TEST_CASE("the Content-Type of a request fits its body") {
        CHECK(request_of({{"content-type", "a/b+json"}}, "\"x\"") ==
              "POST / content-type: a/b+json\r\n|\"x\"");
        CHECK(request_of({{"content-type", "text/csv"}}, "\"x\"") ==
              "POST / content-type: text/csv\r\n|x");
        CHECK(request_of({{"content-type", "text/csv"}}, "[1]") == "POST / |[1]");
    }

    TEST_CASE("an answer has the end-to-end fields as UTF-8, also the repeated ones") {
        HttpHead head;
        head.status = 200;
        head.fields = {{"link", "a"},        {"connection", "Hop"}, {"hop", "1"},
                       {"link", "\xe9"},     {"date", "today"},     {"set-cookie", "a=1"},
                       {"set-cookie", "b=2"}};
        const base::Bytes headers = headers_of(head);
        CHECK(*envelope::json_text(headers) ==
              R"({":status":"200","date":"today","link":"a, �","set-cookie":"a=1\nb=2"})");
        CHECK(fields_of(headers, {}) == Fields{{"date", "today"},
                                               {"link", "a, \uFFFD"},
                                               {"set-cookie", "a=1"},
                                               {"set-cookie", "b=2"}});
    }

    TEST_CASE("a body that can't be decoded arrives as bytes") {
        CHECK(answer_of(200, "Text/HTML; Charset=\"ISO-8859-1\"", "\xe9\x80") == "\"é€\"");
        CHECK(answer_of(200, "application/json;charset=latin1", "\"\xe9\"") == "\"é\"");
        CHECK(answer_of(200, "application/problem+JSON", "1") == "1");
        CHECK(answer_of(200, "text/plain; name=a.json", "1") == "\"1\"");
        CHECK(answer_of(404, "text/plain", "café") == "http-404: café");
        CHECK(answer_of(200, "text/plain", "\xe9") == R"({"base64":"6Q=="})");
        CHECK(answer_of(200, "text/plain; charset=utf-16", "1\n") == R"({"base64":"MQo="})");
        CHECK(answer_of(200, "application/x-ndjson", "1\n") == R"({"base64":"MQo="})");
        CHECK(answer_of(200, "application/json", "1\n", "gzip") == R"({"base64":"MQo="})");
    }

    TEST_CASE("a response becomes an answer") {
        CHECK(answer_of(200, "application/json; charset=utf-8", "{\"a\": 1}") == R"({"a":1})");
        CHECK(answer_of(200, "text/plain", "hello") == R"("hello")");
        CHECK(answer_of(200, "image/png", "") == "null");
        CHECK(answer_of(200, "application/json", "{").starts_with("failed: "));
        CHECK(answer_of(404, "text/plain", "no such item\nmore") == "http-404: no such item");
        CHECK(answer_of(500, "text/html", "<html>") == "http-500: the service refuses the request");
    }
}

}  // namespace jetway::http
