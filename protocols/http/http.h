// HttpSession: one client's HTTP/1.1 connection at the server, as a state machine: bytes in,
// requests out, answers in, bytes out. It has no sockets and no clock.
//
//     idle --a byte--> reading --a whole request--> asked --answer()--> idle   (keep-alive)
//      |                  |                                        `--> ended  (Connection: close)
//      |                  `--no HTTP, too long, too slow--> a 4xx answer --> ended
//      `--nothing came in time--> ended
//
// A client may send several requests at once. The session hands out the next one when the answer to
// the one before has been taken for writing. Until then it wants no input. It keeps at most what
// `Limits` allow, plus one read. Its output is well-formed HTTP, whatever an answer contains. The
// caller decides what a request means, and who may send it (site.h).
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/time.h"
#include "protocols/http/http_head.h"

namespace jetway::http {

struct HttpRequest {
    http::HttpHead head;
    std::string body;
};

struct HttpResponse {
    unsigned status = 200;
    std::string type = "application/json";  // of the body
    std::string body;
    // In addition to the fields of every response.
    std::vector<std::pair<std::string, std::string>> fields{};
    std::string why{};  // of a refusal: the message in the body
};

// A refusal, as {schema, error: {code, message}}.
HttpResponse http_error(unsigned status, std::string_view code, std::string_view message);

class HttpSession {
public:
    struct Limits {
        std::size_t head = 8U << 10U;                       // bytes of a request's line and fields
        std::size_t body = 64U << 10U;                      // bytes
        base::Duration request = std::chrono::seconds(10);  // from its first byte to its last
        base::Duration idle = std::chrono::seconds(60);     // between an answer and a request
    };
    // answer() follows, at once or later.
    using OnRequest = std::function<void(const HttpRequest&)>;
    // The Date field's value.
    using Date = std::function<std::string()>;

    HttpSession(Limits limits, Date date, OnRequest on_request, base::Instant now);
    ~HttpSession();
    HttpSession(const HttpSession&) = delete;
    HttpSession& operator=(const HttpSession&) = delete;

    // The next bytes, cut anywhere.
    void on_bytes(base::ByteView bytes, base::Instant now);
    // Answers the request that was handed out last. Does nothing if there is none.
    void answer(const HttpResponse& response, base::Instant now);
    // Everything to write now. Call it after each on_bytes() and answer(), and after each write: it
    // also begins the next request that waits.
    base::Bytes take_output(base::Instant now);

    // True if no request is being answered, and nothing waits to be read or written.
    bool wants_input() const;
    // True while a request waits for its answer, and nothing else has come.
    bool only_waits() const { return state_ == State::asked && input_.empty(); }
    // True if the connection must be closed after the last output is written.
    bool ended() const { return state_ == State::ended; }

    // When it last began to wait for a request, to read one, or to wait for the answer.
    base::Instant since() const { return since_; }
    base::Instant deadline() const;
    void on_deadline(base::Instant now);

private:
    enum class State { idle, reading, asked, ended };
    struct RequestParser;

    void read(base::Instant now);
    void fail(unsigned status, std::string_view code, std::string_view message);
    void write(const HttpResponse& response, bool close);

    Limits limits_;
    Date date_;
    OnRequest on_request_;
    std::unique_ptr<RequestParser> parser_;
    State state_ = State::idle;
    base::Instant since_;  // when that state began
    bool head_only_ = false;
    bool keep_alive_ = false;
    bool in_read_ = false;
    base::Bytes input_;  // not read yet
    base::Bytes output_;
};

}  // namespace jetway::http
