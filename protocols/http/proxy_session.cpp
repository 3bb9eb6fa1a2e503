#include "protocols/http/proxy_session.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>

#include "protocols/http/headers.h"
#include "protocols/http/parser.h"

namespace jetway::http {

namespace {

struct ProxyRefusal {
    std::string_view code;
    unsigned status;
    std::uint8_t socks_reply;  // RFC 1928, section 6
};

ProxyRefusal proxy_refusal(std::string_view code) {
    constexpr std::array<ProxyRefusal, 12> all{{{"bad-request", 400, 1},
                                                {"address-type", 400, 8},
                                                {"forbidden", 403, 2},
                                                {"slow-request", 408, 1},
                                                {"long-head", 431, 1},
                                                {"unsupported", 501, 7},
                                                {"no-route", 502, 4},
                                                {"no-instance", 503, 5},
                                                {"overloaded", 503, 1},
                                                {"starting", 503, 1},
                                                {"shutdown", 503, 1},
                                                {"timeout", 504, 6}}};
    const auto* found = std::ranges::find(all, code, &ProxyRefusal::code);
    return found != all.end() ? *found : ProxyRefusal{code, 502, 1};
}

// `host`, `host:port` or `[address]:port`. A malformed port becomes 0.
ProxyTarget split_authority(std::string_view text, std::uint16_t port) {
    if (const std::size_t colon = text.rfind(':');
        colon != std::string_view::npos && !text.ends_with(']')) {
        const char* end = text.data() + text.size();
        const auto [stop, error] = std::from_chars(text.data() + colon + 1, end, port);
        port = stop == end && error != std::errc::result_out_of_range ? port : std::uint16_t{0};
        text = text.substr(0, colon);
    }
    const bool has_brackets = text.starts_with('[') && text.ends_with(']');
    return {.host = std::string(has_brackets ? text.substr(1, text.size() - 2) : text),
            .port = port};
}

// After an upgrade to HTTP/2, the client could send requests for other hosts through the tunnel.
bool asks_for_upgrade(const HttpHead& head) {
    return head.minor > 0 && head.count("upgrade") > 0 && !head.lists("upgrade", "h2c") &&
           head.lists("connection", "upgrade");
}

// RFC 9110, section 7.6.1. A body keeps its kind of framing, so those fields always stay.
std::set<std::string> fields_that_end_at_proxy(const HttpHead& head) {
    std::set<std::string> names = connection_options(head.fields);
    names.insert(
        {"connection", "proxy-connection", "proxy-authorization", "keep-alive", "upgrade", "host"});
    names.erase("content-length");
    names.erase("transfer-encoding");
    return names;
}

bool has_clear_framing(const HttpHead& head) {
    const std::string* coding = head.only("transfer-encoding");
    return head.count("transfer-encoding") == 0 ||
           (coding != nullptr && equal_ignoring_case(*coding, "chunked") && head.minor > 0 &&
            head.count("content-length") == 0);
}

}  // namespace

// A request with its body, or the head of a response.
class ProxySession::Message final : public Parser {
public:
    explicit Message(Kind kind) : Parser(kind), kind_(kind) {}

    // Takes no byte after the head.
    base::Result<void> read_head(std::string_view& bytes) {
        while (!bytes.empty() && !head_whole) {
            const std::string_view line =
                bytes.substr(0, std::min(bytes.find('\n'), bytes.size()) + 1);
            if (text_.size() + line.size() > head_bytes_max || head.fields.size() > fields_max) {
                return base::Error{"long-head", "the head has more than 32 KiB or 256 fields"};
            }
            bytes.remove_prefix(line.size());
            text_ += line;
            feed(line);
            if (failed()) {
                return base::Error{"bad-request", "malformed HTTP: " + fault()};
            }
        }
        const auto has_name = [](const auto& field) { return is_token(field.first); };
        if (head_whole && (head.major != 1 || !std::ranges::all_of(head.fields, has_name))) {
            return base::Error{"bad-request", "expected HTTP/1.0 or HTTP/1.1"};
        }
        return {};
    }

    // Takes no byte after the body. Chunks are cut anew, without extensions and trailers.
    base::Result<void> read_body(std::string_view& bytes, std::string& out) {
        bytes.remove_prefix(feed(bytes));
        if (failed()) {
            return base::Error{"bad-request", "malformed request body: " + fault()};
        }
        const std::string piece = std::exchange(body_, {});
        if (is_chunked_ && !piece.empty()) {
            std::array<char, 16> size{};
            out.append(size.data(), std::to_chars(size.begin(), size.end(), piece.size(), 16).ptr);
            out.append("\r\n").append(piece).append("\r\n");
        } else {
            out += piece;
        }
        out += is_chunked_ && is_complete ? "0\r\n\r\n" : "";
        return {};
    }

    std::string start_line() const {
        const std::size_t begin = text_.find_first_not_of("\r\n");
        return text_.substr(begin, text_.find_first_of("\r\n", begin) - begin) + "\r\n";
    }

    // The fields for the next hop. Their names keep their capitals, on which some programs rely.
    std::string forwarded_fields(bool upgrades) const {
        const std::string lowered = lower_case(text_);
        const std::set<std::string> dropped = fields_that_end_at_proxy(head);
        std::string lines;
        std::size_t searched = 0;
        for (const auto& [name, value] : head.fields) {
            if (!dropped.contains(name) || (upgrades && name == "upgrade")) {
                const std::size_t at = lowered.find("\n" + name + ":", searched);
                searched = at == std::string::npos ? searched : at;
                lines += at == std::string::npos ? name : text_.substr(at + 1, name.size());
                lines.append(": ").append(value).append("\r\n");
            }
        }
        return lines;  // without Via, which would stop nginx from compressing
    }

    std::string forwarded_head(const std::string& path, const std::string& host) const {
        return head.method + " " + path + (head.minor > 0 ? " HTTP/1.1" : " HTTP/1.0") +
               "\r\nHost: " + host + "\r\n" + forwarded_fields(wants_upgrade) +
               "Connection: " + (wants_upgrade ? "Upgrade" : "close") + "\r\n\r\n";
    }

    // A stream may last long, and its heads are outside `limits.stream_memory`.
    void release_head() {
        std::string().swap(text_);
        std::string().swap(head.target);
        head.fields = Fields();
    }

    bool is_complete = false;
    bool wants_upgrade = false;

private:
    AfterHead on_head() override {
        is_chunked_ = head.count("transfer-encoding") > 0;
        wants_upgrade = asks_for_upgrade(head);
        return kind_ == Kind::relayed_request ? AfterHead::body : AfterHead::other_protocol;
    }
    bool on_body(std::string_view piece) override {
        body_ += piece;
        return true;
    }
    void on_end() override {
        is_complete = true;
        pause(true);
    }

    Kind kind_;
    std::string text_;  // of the head
    std::string body_;  // during read_body()
    bool is_chunked_ = false;
};

ProxySession::ProxySession() = default;
ProxySession::ProxySession(std::string service, std::string host)
    : service_(std::move(service)), host_(std::move(host)) {}
ProxySession::~ProxySession() = default;

std::string_view ProxySession::method() const {
    return request_ ? std::string_view(request_->head.method) : std::string_view();
}

bool ProxySession::has_whole_request() const {
    return request_ && request_->is_complete;
}

bool ProxySession::is_tunnel() const {
    return is_connect_ || (has_switched_ && request_->is_complete);
}

// --- From the client

base::Result<void> ProxySession::from_client(std::string_view bytes) {
    if (bytes.empty()) {
        return {};
    }
    if (!socks_ && !request_ && service_.empty() && is_socks_version(bytes.front())) {
        socks_.emplace();
    }
    if (!is_tunnel()) {
        if (base::Result<void> read = socks_ ? read_socks(bytes) : read_request(bytes); !read) {
            return read;
        }
    }
    if (is_tunnel()) {
        to_service_ += bytes;
    } else if (!bytes.empty()) {
        has_dropped_bytes_ = true;
    }
    return {};
}

base::Result<void> ProxySession::read_socks(std::string_view& bytes) {
    for (; !bytes.empty() && !socks_->target(); bytes.remove_prefix(1)) {
        if (base::Result<void> read = socks_->feed(bytes.front(), to_client_); !read) {
            return read;
        }
    }
    is_connect_ = socks_->target().has_value();
    return is_connect_ ? set_target(*socks_->target()) : base::Result<void>();
}

base::Result<void> ProxySession::read_request(std::string_view& bytes) {
    if (!request_) {
        request_ = std::make_unique<Message>(Parser::Kind::relayed_request);
    }
    if (!target_) {
        if (base::Result<void> read = request_->read_head(bytes); !read || !request_->head_whole) {
            return read;
        }
        if (base::Result<void> taken = on_request_head(); !taken) {
            return taken;
        }
        request_->release_head();
    }
    return is_connect_ || request_->is_complete ? base::Result<void>()
                                                : request_->read_body(bytes, to_service_);
}

base::Result<void> ProxySession::on_request_head() {
    constexpr std::string_view scheme = "http://";
    const HttpHead& head = request_->head;
    std::string_view url = head.target;
    if (!service_.empty()) {
        if (head.method == "CONNECT" || head.count("host") > 1 || !has_clear_framing(head)) {
            return base::Error{"bad-request",
                               "expected an ordinary request with one host and one length"};
        }
        target_ = ProxyTarget{.host = service_, .port = 0};
        to_service_ =
            request_->forwarded_head(head.target, !host_.empty()           ? host_
                                                  : head.count("host") > 0 ? *head.only("host")
                                                                           : service_);
        return {};
    }
    if (head.method == "CONNECT") {
        is_connect_ = true;
        return set_target(split_authority(url, 0));
    }
    if (url.starts_with('/') || url.starts_with('*')) {
        return base::Error{"bad-request",
                           "this is a proxy: name it in http_proxy, and ask for http://SERVICE/"};
    }
    if (!equal_ignoring_case(url.substr(0, scheme.size()), scheme)) {
        return base::Error{"unsupported", "expected an http:// URL: use CONNECT for other schemes"};
    }
    if (!has_clear_framing(head)) {
        return base::Error{"bad-request",
                           "expected either Content-Length or `Transfer-Encoding: chunked`"};
    }
    url = url.substr(0, url.find('#')).substr(scheme.size());
    const std::string authority(url.substr(0, url.find_first_of("/?")));
    if (base::Result<void> valid = set_target(split_authority(authority, 80)); !valid) {
        return valid;
    }
    std::string path(url.substr(authority.size()));
    if (!path.starts_with('/')) {  // RFC 9112, section 3.2.4
        path.insert(path.begin(), path.empty() && head.method == "OPTIONS" ? '*' : '/');
    }
    to_service_ = request_->forwarded_head(path, authority);
    return {};
}

base::Result<void> ProxySession::set_target(ProxyTarget target) {
    constexpr std::size_t host_bytes_max = 255;
    constexpr std::string_view allowed = "abcdefghijklmnopqrstuvwxyz0123456789.-_:";
    if (target.port == 0 || target.host.empty() || target.host.size() > host_bytes_max ||
        lower_case(target.host).find_first_not_of(allowed) != std::string::npos) {
        return base::Error{"bad-request", "expected a host name and a port, such as web:80"};
    }
    target_ = std::move(target);
    return {};
}

// --- To the client

void ProxySession::on_opened() {
    if (is_connect_) {
        to_client_ += socks_ ? socks_->reply(0) : "HTTP/1.1 200 Connection established\r\n\r\n";
        is_answered_ = true;
    }
}

base::Result<void> ProxySession::from_service(std::string_view bytes) {
    while (!bytes.empty() && !is_answered_) {
        if (!response_) {
            response_ = std::make_unique<Message>(Parser::Kind::response);
        }
        if (const base::Result<void> read = response_->read_head(bytes); !read) {
            return base::Error{"bad-response",
                               "in the response of " + target_->host + ": " + read.error().detail};
        }
        if (response_->head_whole) {
            if (base::Result<void> taken = on_response_head(); !taken) {
                return taken;
            }
            response_ = nullptr;
        }
    }
    to_client_ += bytes;
    return {};
}

base::Result<void> ProxySession::on_response_head() {
    const unsigned status = response_->head.status;
    if (status == 101 && !request_->wants_upgrade) {
        return base::Error{"bad-response", target_->host + " has switched protocols unasked"};
    }
    if (status == 101 && has_dropped_bytes_) {
        return base::Error{"bad-request",
                           "wait for the status 101 before you use the new protocol"};
    }
    has_switched_ = status == 101;
    is_answered_ = has_switched_ || status >= 200;
    to_client_ += response_->start_line() + response_->forwarded_fields(true);
    if (is_answered_) {
        to_client_ += has_switched_ ? "Connection: Upgrade\r\n" : "Connection: close\r\n";
    }
    to_client_ += "\r\n";
    return {};
}

std::string ProxySession::refusal(const base::Error& why) {
    const ProxyRefusal refused = proxy_refusal(why.code);
    is_answered_ = true;
    if (socks_) {
        return take_for_client() + socks_->reply(refused.socks_reply);
    }
    const std::string body = "jetway: " + why.detail + "\n";
    return take_for_client() + "HTTP/1.1 " + std::to_string(refused.status) + " " +
           reason_phrase(refused.status) +
           (refused.status == 503 && !service_.empty() ? "\r\nRetry-After: 5" : "") +
           "\r\nContent-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: nosniff\r\n"
           "Content-Length: " +
           std::to_string(body.size()) + "\r\nConnection: close\r\n\r\n" +
           (request_ && request_->head.method == "HEAD" ? "" : body);
}

}  // namespace jetway::http
