#include "faces/http/message.h"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/units.h"
#include "base/utf8.h"
#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/json.h"
#include "envelope/packer.h"
#include "protocols/http/content.h"
#include "protocols/http/headers.h"
#include "protocols/http/query.h"

namespace jetway::http {

namespace {

constexpr std::string_view prefix = "/svc/";
constexpr std::string_view json_type = "application/json";
constexpr std::string_view packed_type = "application/msgpack";
constexpr base::Duration usual_timeout = std::chrono::seconds(5);
constexpr base::Duration longest_timeout = std::chrono::minutes(1);

// The ingress doesn't pass these on. They are about the body, or only for the way in.
constexpr std::array<std::string_view, 14> not_passed_on = {
    "accept",         "accept-encoding",
    "authorization",  "content-encoding",
    "content-length", "content-type",
    "cookie",         "date",
    "expect",         "host",
    "server",         "x-routing-key",
    "x-user-id",      "x-jetway-connection"};

// The router chooses the server, writes the request's body and decodes that of the response.
constexpr std::array<std::string_view, 4> set_by_router = {"accept-encoding", "content-length",
                                                           "expect", "host"};

bool printable(std::string_view text) {
    return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

struct Status {
    unsigned status;
    bool again;  // it is worth trying again
};

// Codes that aren't here come from the service itself.
Status message_status(std::string_view code) {
    using Entry = std::pair<std::string_view, Status>;
    static constexpr std::array<Entry, 12> all = {{{"no-route", {404, false}},
                                                   {"no-instance", {503, true}},
                                                   {"overloaded", {503, true}},
                                                   {"no-router", {503, true}},
                                                   {"closed", {503, true}},
                                                   {"timeout", {504, false}},
                                                   {"link-lost", {504, false}},
                                                   {"forbidden", {403, false}},
                                                   {"too-large", {413, false}},
                                                   {"bad-envelope", {400, false}},
                                                   {"hop-limit", {508, false}},
                                                   {"failed", {500, false}}}};
    const auto* const found = std::find_if(all.begin(), all.end(),
                                           [code](const Entry& one) { return one.first == code; });
    return found != all.end() ? found->second : Status{422, false};
}

HttpResponse refusal(const base::Error& why) {
    const Status status = message_status(why.code);
    HttpResponse response = http_error(status.status, why.code, why.detail);
    if (status.again) {
        response.fields.emplace_back("Retry-After", "1");
    }
    return response;
}

HttpResponse with_data(const MessageRequest& request, base::ByteView data) {
    HttpResponse response;
    if (request.packed) {
        response.type = packed_type;
        response.body = base::as_text(data);
        return response;
    }
    const base::Result<std::string> text =
        data.empty() ? base::Result<std::string>("null") : envelope::json_text(data);
    if (!text) {
        return http_error(502, text.error().code, "the service's answer can't be written as JSON");
    }
    response.body = *text + "\n";
    return response;
}

// The body is JSON, unless the caller names another Content-Type for a text or bytes. An answer's
// Content-Type says only what its data was made from.
base::Result<void> set_body(ClientRequest& request, const envelope::EnvelopeView& message) {
    const auto is_type = [](const auto& one) {
        return equal_ignoring_case(one.first, "content-type");
    };
    const auto type = std::find_if(request.fields.begin(), request.fields.end(), is_type);
    const bool has_type = type != request.fields.end() && !message.is_answer();
    const bool says_json = has_type && parse_media_type(type->second).is_json();
    if (has_type && !says_json) {
        std::string_view text;
        base::ByteView bytes;
        if (envelope::Cursor(message.data).read_text(text) ||
            envelope::Cursor(message.data).read_binary(bytes)) {
            request.body = bytes.empty() ? text : base::as_text(bytes);
            return {};
        }
    }
    std::erase_if(request.fields, [&](const auto& one) {
        return (is_type(one) && !says_json) || equal_ignoring_case(one.first, "content-encoding");
    });
    base::Result<std::string> json = envelope::json_text(message.data);
    if (!json) {
        return json.error();
    }
    request.body = std::move(*json);
    return {};
}

bool is_byte_range(const HttpHead& head) {
    const std::string* range = head.only("content-range");
    return head.status == 206 && range != nullptr && range->starts_with("bytes");
}

// The first line of an error's body, if people can read it.
std::string error_message(std::string_view text) {
    constexpr std::size_t bytes_max = 200;
    std::size_t end = std::min({text.find_first_of("\r\n"), text.size(), bytes_max});
    while (end < text.size() && (static_cast<unsigned char>(text[end]) & 0xc0U) == 0x80U) {
        --end;  // inside a character of UTF-8
    }
    const std::string line(text.substr(0, end));
    const bool is_readable = !line.empty() && is_field_value(line) && line.front() != '<';
    return is_readable ? line : "the service refuses the request";
}

}  // namespace

std::variant<MessageRequest, HttpResponse> read_message(const HttpRequest& request,
                                                        const std::set<std::string>& services) {
    const std::optional<Query> query = read_target(request.head.target);
    if (!query || !query->path.starts_with(prefix)) {
        return http_error(404, "not-found", "expected /svc/SERVICE");
    }
    MessageRequest message;
    message.timeout = usual_timeout;
    message.destination = query->path.substr(prefix.size());
    const envelope::Address to = envelope::split_address(message.destination);
    if (!services.contains(std::string(to.service)) ||
        (to.service.size() != message.destination.size() && !to.everywhere())) {
        return http_error(404, "no-route",
                          "no service of that name can be asked from here: `services` in the "
                          "routing file lists them");
    }
    if (request.head.method != "POST") {
        HttpResponse response = http_error(405, "method", "ask a service with POST");
        response.fields.emplace_back("Allow", "POST");
        return response;
    }
    for (const auto& [name, value] : query->args) {
        const base::Result<base::Duration> time = base::parse_duration(value);
        if (name != "timeout" || !time || *time <= base::Duration{} || *time > longest_timeout) {
            return http_error(400, "bad-query", "expected nothing, or a time such as ?timeout=10s");
        }
        message.timeout = *time;
    }
    const std::string media = media_type_of(request.head).name;
    message.packed = media == packed_type;
    if (message.packed) {
        envelope::Cursor cursor(base::as_bytes(request.body));
        if (!request.body.empty() && (!cursor.skip() || !cursor.at_end())) {
            return http_error(400, "bad-data", "the body is not msgpack");
        }
        message.data.assign(request.body.begin(), request.body.end());
    } else if (!request.body.empty()) {
        if (!media.empty() && media != json_type && media != "application/x-www-form-urlencoded") {
            return http_error(415, "media-type",
                              "expected application/json or application/msgpack");
        }
        const base::Result<envelope::Json> json = envelope::parse_json(request.body);
        if (!json) {
            return http_error(400, json.error().code, json.error().detail);
        }
        envelope::append_json(message.data, *json);
    }
    message.headers = headers_of(request.head, not_passed_on);
    return message;
}

HttpResponse respond(const MessageRequest& request,
                     const base::Result<envelope::EnvelopeView>& answer) {
    if (!answer) {
        return refusal(answer.error());
    }
    HttpResponse response = with_data(request, answer->data);
    response.fields = fields_of(answer->headers, not_passed_on);
    // Clients copy these into every answer. Outside the mesh, they belong to requests only.
    std::erase_if(response.fields, [](const auto& field) {
        return field.first == "traceparent" || field.first == "tracestate";
    });
    return response;
}

base::Result<ClientRequest> to_http(const envelope::EnvelopeView& message) {
    ClientRequest request;
    const bool has_data = !message.data.empty() &&
                          envelope::Cursor(message.data).type() != envelope::Cursor::Type::nil;
    const std::string_view method = envelope::find_header(message.headers, ":method");
    const std::string_view path = envelope::find_header(message.headers, ":path");
    request.method = !method.empty() ? method : has_data ? "POST" : "GET";
    request.path = !path.empty() ? path : "/";
    if (!is_token(request.method)) {
        return base::Error{"bad-envelope", "the header `:method` must be a method such as GET"};
    }
    if (request.path.front() != '/' || !printable(request.path) ||
        request.path.find(' ') != std::string::npos) {
        return base::Error{"bad-envelope", "the header `:path` must be a path such as /cart"};
    }
    request.fields = fields_of(message.headers, set_by_router);
    if (has_data) {
        if (const base::Result<void> set = set_body(request, message); !set) {
            return set.error();
        }
    }
    return request;
}

void mark_call(ClientRequest& request, const std::string& call_id, bool is_duplicate) {
    std::erase_if(request.fields, [](const auto& one) {
        std::string name = lower_case(one.first);
        std::ranges::replace(name, '_', '-');  // CGI and WSGI don't tell them apart
        return name == "x-jetway-duplicate" || name == "x-jetway-call-id";
    });
    request.fields.emplace_back("X-Jetway-Duplicate", is_duplicate ? "1" : "0");
    if (!call_id.empty()) {
        request.fields.emplace_back("X-Jetway-Call-Id", call_id);
    }
}

base::Result<base::Bytes> from_http(const HttpHead& head, const std::string& body) {
    const MediaType type = media_type_of(head);
    const bool is_plain = !is_compressed(head);
    const std::optional<std::string> text = is_plain ? to_utf8(body, type.charset) : std::nullopt;
    constexpr unsigned good = 2;  // the first digit
    if (head.status / 100 != good) {
        return base::Error{"http-" + std::to_string(head.status), error_message(text.value_or(""))};
    }
    base::Bytes data;
    envelope::Packer packer(data);
    if (body.empty()) {
        packer.nil();
    } else if (type.is_json() && is_plain && !is_byte_range(head)) {
        // JSON is UTF-8, whatever `charset` says (RFC 8259, section 11). Some servers don't know.
        base::Result<envelope::Json> json = envelope::parse_json(body);
        if (!json && text) {
            json = envelope::parse_json(*text);
        }
        if (!json) {
            return base::Error{"failed", "the service's answer should be JSON: " +
                                             base::as_utf8(json.error().detail)};
        }
        envelope::append_json(data, *json);
    } else if (text && type.name.starts_with("text/")) {
        packer.text(*text);
    } else {
        packer.binary(base::as_bytes(body));
    }
    return data;
}

void MessageList::add(const envelope::EnvelopeView& answer) {
    ++count_;
    const base::Bytes nil{0xc0};
    envelope::Packer(rows_)
        .map(2)
        .text("source")
        .text(answer.source)
        .text("data")
        .raw(answer.data.empty() ? base::ByteView(nil) : answer.data);
}

void MessageList::add(const base::Error& error) {
    ++count_;
    envelope::Packer(rows_)
        .map(1)
        .text("error")
        .map(2)
        .text("code")
        .text(error.code)
        .text("message")
        .text(error.detail);
}

HttpResponse MessageList::response(const MessageRequest& request) const {
    base::Bytes list;
    envelope::Packer(list).array(count_).raw(rows_);
    return with_data(request, list);
}

}  // namespace jetway::http
