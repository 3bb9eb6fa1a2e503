#include "http/parser.h"

#include <algorithm>
#include <iterator>

namespace jetway::http {

Parser::Parser(Kind kind) {
    http_parser_init(&parser_, kind == Kind::request ? HTTP_REQUEST : HTTP_RESPONSE);
    parser_.data = this;
}

Parser& Parser::of(http_parser* parser) {
    return *static_cast<Parser*>(parser->data);
}

void Parser::add_name(std::string_view piece) {
    if (head_whole) {
        return;
    }
    if (!in_name_) {
        head.fields.emplace_back();
        in_name_ = true;
    }
    std::transform(piece.begin(), piece.end(), std::back_inserter(head.fields.back().first), lower);
}

void Parser::end_head() {
    head_whole = true;
    head.method = http_method_str(static_cast<http_method>(parser_.method));
    head.status = parser_.status_code;
    head.major = parser_.http_major;
    head.minor = parser_.http_minor;
    for (auto& [name, value] : head.fields) {
        value = std::string(trimmed(value));
    }
}

std::size_t Parser::feed(std::string_view bytes) {
    http_parser_settings settings;
    http_parser_settings_init(&settings);
    settings.on_message_begin = [](http_parser* p) {
        of(p).head = {};
        of(p).in_name_ = of(p).head_whole = false;
        of(p).begun = true;
        return 0;
    };
    settings.on_url = [](http_parser* p, const char* at, std::size_t length) {
        of(p).head.target.append(at, length);
        return 0;
    };
    settings.on_header_field = [](http_parser* p, const char* at, std::size_t length) {
        of(p).add_name({at, length});
        return 0;
    };
    settings.on_header_value = [](http_parser* p, const char* at, std::size_t length) {
        of(p).in_name_ = false;
        if (!of(p).head_whole) {
            of(p).head.fields.back().second.append(at, length);
        }
        return 0;
    };
    settings.on_headers_complete = [](http_parser* p) {
        of(p).end_head();
        return static_cast<int>(of(p).on_head());
    };
    settings.on_body = [](http_parser* p, const char* at, std::size_t length) {
        return of(p).on_body({at, length}) ? 0 : 1;
    };
    settings.on_message_complete = [](http_parser* p) {
        of(p).on_end();
        return 0;
    };
    return http_parser_execute(&parser_, &settings, bytes.data(), bytes.size());
}

void Parser::feed_eof() {
    feed({});
}

void Parser::pause(bool yes) {
    http_parser_pause(&parser_, yes ? 1 : 0);
}

bool Parser::failed() const {
    return HTTP_PARSER_ERRNO(&parser_) != HPE_OK && HTTP_PARSER_ERRNO(&parser_) != HPE_PAUSED;
}

std::string Parser::fault() const {
    return http_errno_description(HTTP_PARSER_ERRNO(&parser_));
}

bool Parser::keeps_alive() const {
    return http_should_keep_alive(&parser_) != 0 && parser_.upgrade == 0;
}

std::uint64_t Parser::content_length() const {
    return (parser_.flags & F_CONTENTLENGTH) != 0 ? parser_.content_length : 0;
}

std::string reason_phrase(unsigned status) {
    switch (status) {
#define JETWAY_STATUS(number, name, text) \
    case number:                          \
        return #text;
        HTTP_STATUS_MAP(JETWAY_STATUS)
#undef JETWAY_STATUS
        default:
            return "Unknown";
    }
}

std::string host_of_origin(const std::string& origin) {
    http_parser_url url;
    http_parser_url_init(&url);
    if (http_parser_parse_url(origin.data(), origin.size(), 0, &url) != 0 ||
        (url.field_set & (1U << UF_HOST)) == 0) {
        return {};
    }
    return origin.substr(url.field_data[UF_HOST].off, url.field_data[UF_HOST].len);
}

}  // namespace jetway::http
