// The client's side of HTTP/1.1 (RFC 9112), for one request on each connection: request_text()
// writes the request, and ResponseReader reads the response.
//
// Promises: a response is complete only if its framing says so. The body has no chunk markers.
// Interim responses and trailers are skipped. Memory is bounded.
// Left to others: the connection, the timeout, and the meaning of the status and the body.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "protocols/http/http_head.h"

namespace jetway::http {

struct ClientRequest {
    std::string method = "GET";
    std::string host{};  // with its port
    std::string path = "/";
    // They must be valid, and not about the connection or the framing.
    Fields fields = {{"User-Agent", "jetway"}};
    std::string body{};
};

// Adds Accept, Accept-Encoding and, for a body, the Content-Type of JSON, unless the
// request has them.
std::string request_text(const ClientRequest& request);

class ResponseReader {
public:
    static constexpr std::size_t head_bytes_max = std::size_t{64} << 10U;

    // `method` is that of the request.
    ResponseReader(std::string_view method, std::size_t body_bytes_max);
    ~ResponseReader();
    ResponseReader(const ResponseReader&) = delete;
    ResponseReader& operator=(const ResponseReader&) = delete;

    // Takes the next bytes, cut anywhere, and returns how many belong to the response.
    std::size_t feed(base::ByteView bytes);
    // The server has closed the connection. Don't call this for a broken connection.
    void feed_eof();

    // True if the response is complete, or there is an error.
    bool done() const;
    // Codes: `http` if it isn't valid HTTP, `truncated`, and `too-large`.
    const std::optional<base::Error>& error() const { return error_; }

    bool has_head() const;  // of the final response
    const HttpHead& head() const;
    const std::string& body() const { return body_; }
    // Removes what has come of the body. These bytes no longer count for the limit.
    std::string take_body();

private:
    struct Message;

    const bool answers_head_;
    const std::size_t body_bytes_max_;
    std::unique_ptr<Message> message_;
    std::string body_;
    std::optional<base::Error> error_;
};

}  // namespace jetway::http
