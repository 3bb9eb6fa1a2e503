#include "protocols/http/client.h"

#include <algorithm>
#include <utility>

#include "protocols/http/parser.h"
#include "protocols/http/query.h"

namespace jetway::http {

namespace {

// Percent-encodes the bytes that a request line can't have.
std::string escaped_target(std::string_view path) {
    return percent_encoded(path, [](unsigned char byte) { return byte > ' ' && byte <= '~'; });
}

bool has_unknown_transfer_coding(const HttpHead& head) {
    return std::any_of(head.fields.begin(), head.fields.end(), [](const auto& field) {
        return field.first == "transfer-encoding" &&
               !equal_ignoring_case(field.second, "chunked") &&
               !equal_ignoring_case(field.second, "identity");
    });
}

base::Error longer_than(const std::string& what, std::size_t bytes) {
    return {"too-large", what + " is longer than " + std::to_string(bytes) + " bytes"};
}

}  // namespace

std::string request_text(const ClientRequest& request) {
    std::string text = request.method + " " + escaped_target(request.path) + " HTTP/1.1\r\n";
    const auto add = [&](std::string_view name, std::string_view value) {
        text.append(name).append(": ").append(value).append("\r\n");
    };
    const auto add_default = [&](std::string_view name, std::string_view value) {
        if (std::none_of(request.fields.begin(), request.fields.end(),
                         [&](const auto& one) { return equal_ignoring_case(one.first, name); })) {
            add(name, value);
        }
    };
    add("Host", request.host);
    add("Connection", "close");
    for (const auto& [name, value] : request.fields) {
        add(name, value);
    }
    add_default("Accept", "*/*");
    add_default("Accept-Encoding", "identity");
    if (!request.body.empty()) {
        add_default("Content-Type", "application/json");
    }
    if (!request.body.empty() || (request.method != "GET" && request.method != "HEAD")) {
        add("Content-Length", std::to_string(request.body.size()));
    }
    return text + "\r\n" + request.body;
}

// One response, interim or final.
struct ResponseReader::Message final : Parser {
    explicit Message(ResponseReader& owner) : Parser(Kind::response), reader(owner) {}

    bool is_interim() const { return head.status / 100 == 1 && head.status != 101; }

    // RFC 9112, section 6.3.
    AfterHead on_head() override {
        if (head.status == 101) {
            return AfterHead::other_protocol;
        }
        if (reader.answers_head_ || is_interim() || head.status == 204 || head.status == 304) {
            return AfterHead::no_body;
        }
        if (has_unknown_transfer_coding(head)) {
            reader.error_ = {"http", "the answer has a transfer coding other than chunked"};
            return AfterHead::no_body;
        }
        return AfterHead::body;
    }
    bool on_body(std::string_view piece) override {
        const std::size_t room = reader.body_bytes_max_ - reader.body_.size();
        reader.body_ += piece.substr(0, room);
        if (piece.size() > room) {
            reader.error_ = longer_than("the answer", reader.body_bytes_max_);
        }
        return !reader.error_;
    }
    void on_end() override {
        complete = true;
        pause(true);
    }

    ResponseReader& reader;
    std::size_t bytes_read = 0;
    bool complete = false;
};

ResponseReader::ResponseReader(std::string_view method, std::size_t body_bytes_max)
    : answers_head_(method == "HEAD" || method == "CONNECT"),
      body_bytes_max_(body_bytes_max),
      message_(std::make_unique<Message>(*this)) {}

ResponseReader::~ResponseReader() = default;

std::size_t ResponseReader::feed(base::ByteView bytes) {
    std::string_view rest = base::as_text(bytes);
    while (!rest.empty() && !done()) {
        const std::size_t used = message_->feed(
            has_head() ? rest : rest.substr(0, head_bytes_max - message_->bytes_read));
        rest.remove_prefix(used);
        message_->bytes_read += used;
        if (message_->failed() && !error_) {
            error_ = {"http", "the answer isn't HTTP: " + message_->fault()};
        } else if (message_->complete && message_->is_interim()) {
            message_ = std::make_unique<Message>(*this);
        } else if (!has_head() && message_->bytes_read == head_bytes_max) {
            error_ = longer_than("the answer's head", head_bytes_max);
        }
    }
    return bytes.size() - rest.size();
}

void ResponseReader::feed_eof() {
    if (done()) {
        return;
    }
    message_->feed_eof();
    if (!message_->complete) {
        error_ = {"truncated", message_->begun ? "the connection ended in the middle of the answer"
                                               : "the connection ended before an answer came"};
    }
}

bool ResponseReader::done() const {
    return error_ || message_->complete;
}

bool ResponseReader::has_head() const {
    return message_->head_whole && !message_->is_interim();
}

const HttpHead& ResponseReader::head() const {
    return message_->head;
}

std::string ResponseReader::take_body() {
    return std::exchange(body_, {});
}

}  // namespace jetway::http
