#include "protocols/http/http.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "envelope/json.h"
#include "protocols/http/parser.h"

namespace jetway::http {

namespace {

// Replaces line breaks and NULs, so that a field stays on one line.
std::string one_line(std::string_view text) {
    std::string line(text);
    std::replace_if(
        line.begin(), line.end(), [](char c) { return c == '\r' || c == '\n' || c == '\0'; }, ' ');
    return line;
}

}  // namespace

HttpResponse http_error(unsigned status, std::string_view code, std::string_view message) {
    const envelope::Json body{{"schema", "jetway.error/1"},
                              {"error", {{"code", code}, {"message", message}}}};
    HttpResponse response;
    response.status = status;
    response.body = envelope::write_json(body) + "\n";
    response.why = message;
    return response;
}

struct HttpSession::RequestParser final : Parser {
    explicit RequestParser(const Limits& bounds) : Parser(Kind::request), limits(bounds) {}

    AfterHead on_head() override {
        keep_alive = keeps_alive();
        too_large = content_length() > limits.body;
        return AfterHead::body;
    }
    bool on_body(std::string_view piece) override {
        too_large = too_large || body.size() + piece.size() > limits.body;
        if (!too_large) {
            body += piece;
        }
        return !too_large;
    }
    void on_end() override {
        whole = true;
        pause(true);
    }
    // Returns the complete request, and makes room for the next one.
    HttpRequest take() {
        pause(false);
        begun = head_whole = whole = too_large = continued = false;
        taken = 0;
        return {std::exchange(head, {}), std::exchange(body, {})};
    }

    const Limits& limits;
    std::string body;
    std::size_t taken = 0;  // bytes of the head, until it is whole
    bool whole = false;
    bool too_large = false;
    bool keep_alive = false;
    bool continued = false;  // 100 was sent
};

HttpSession::HttpSession(Limits limits, Date date, OnRequest on_request, base::Instant now)
    : limits_(limits),
      date_(std::move(date)),
      on_request_(std::move(on_request)),
      parser_(std::make_unique<RequestParser>(limits_)),
      since_(now) {}

HttpSession::~HttpSession() = default;

bool HttpSession::wants_input() const {
    return (state_ == State::idle || state_ == State::reading) && input_.empty() && output_.empty();
}

void HttpSession::on_bytes(base::ByteView bytes, base::Instant now) {
    if (state_ == State::ended) {
        return;
    }
    base::append(input_, bytes);
    read(now);
}

void HttpSession::read(base::Instant now) {
    if (in_read_) {
        return;  // the request was answered at once
    }
    in_read_ = true;
    RequestParser& parser = *parser_;
    std::size_t at = 0;
    while (at < input_.size() && output_.empty() &&
           (state_ == State::idle || state_ == State::reading)) {
        if (!parser.head_whole && parser.taken == limits_.head) {
            fail(431, "too-large",
                 "a request's line and fields are at most " + std::to_string(limits_.head) +
                     " bytes long");
            break;
        }
        const std::size_t rest = input_.size() - at;
        const std::size_t some =
            parser.head_whole ? rest : std::min(rest, limits_.head - parser.taken);
        const std::size_t used =
            parser.feed(base::as_text(base::ByteView(input_).subspan(at, some)));
        at += used;
        parser.taken += used;
        if (parser.begun && state_ == State::idle) {
            state_ = State::reading;
            since_ = now;
        }
        if (parser.too_large) {
            fail(413, "too-large",
                 "a body is at most " + std::to_string(limits_.body) + " bytes long");
        } else if (parser.whole) {
            const HttpRequest request = parser.take();
            state_ = State::asked;
            since_ = now;
            head_only_ = request.head.method == "HEAD";
            keep_alive_ = parser.keep_alive;
            if (request.head.minor >= 1 && request.head.only("host") == nullptr) {
                fail(400, "bad-request", "a request needs one Host field");
            } else {
                on_request_(request);
            }
        } else if (parser.failed()) {
            fail(400, "bad-request", "expected HTTP/1.1: " + parser.fault());
        } else if (parser.head_whole && !parser.continued &&
                   parser.head.lists("expect", "100-continue")) {
            parser.continued = true;
            base::append(output_, base::as_bytes("HTTP/1.1 100 Continue\r\n\r\n"));
        }
    }
    at = state_ == State::ended ? input_.size() : at;
    input_.erase(input_.begin(), input_.begin() + static_cast<std::ptrdiff_t>(at));
    in_read_ = false;
}

void HttpSession::fail(unsigned status, std::string_view code, std::string_view message) {
    head_only_ = false;
    write(http_error(status, code, message), true);
}

void HttpSession::answer(const HttpResponse& response, base::Instant now) {
    if (state_ == State::asked) {
        write(response, !keep_alive_);
        since_ = now;
    }
}

void HttpSession::write(const HttpResponse& response, bool close) {
    std::string head = "HTTP/1.1 " + std::to_string(response.status) + ' ' +
                       reason_phrase(response.status) + "\r\n";
    const auto field = [&head](std::string_view name, std::string_view value) {
        head += one_line(name) + ": " + one_line(value) + "\r\n";
    };
    field("Content-Type", response.type);
    field("Content-Length", std::to_string(response.body.size()));
    field("Cache-Control", "no-store");
    field("X-Content-Type-Options", "nosniff");
    field("Date", date_());
    field("Connection", close ? "close" : "keep-alive");
    for (const auto& [name, value] : response.fields) {
        field(name, value);
    }
    head += "\r\n";
    base::append(output_, base::as_bytes(head));
    if (!head_only_) {
        base::append(output_, base::as_bytes(response.body));
    }
    state_ = close ? State::ended : State::idle;
}

base::Bytes HttpSession::take_output(base::Instant now) {
    base::Bytes output = std::exchange(output_, {});
    if (output.empty() && !input_.empty() && state_ != State::ended) {
        read(now);
        output = std::exchange(output_, {});
    }
    return output;
}

base::Instant HttpSession::deadline() const {
    switch (state_) {
        case State::idle:
            return since_ + limits_.idle;
        case State::reading:
            return since_ + limits_.request;
        default:
            return base::never;
    }
}

void HttpSession::on_deadline(base::Instant now) {
    if (now < deadline()) {
        return;
    }
    if (state_ == State::reading) {
        fail(408, "timeout", "a request must be whole in time");
    } else {
        state_ = State::ended;
    }
}

}  // namespace jetway::http
