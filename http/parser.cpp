#include "http/parser.h"

#include <algorithm>
#include <iterator>

#include "base/address.h"

namespace jetway::http {

namespace {

bool has_control_character(std::string_view text) {
    return std::any_of(text.begin(), text.end(),
                       [](unsigned char c) { return (c < ' ' && c != '\t') || c == 0x7f; });
}

}  // namespace

Parser::Parser(Kind kind) {
    static const llhttp_settings_t settings = callbacks();
    llhttp_init(&parser_, kind == Kind::request ? HTTP_REQUEST : HTTP_RESPONSE, &settings);
    parser_.data = this;
#if LLHTTP_VERSION_MAJOR >= 9
    // Some peers fold header lines. end_head() refuses what else this lets in.
    llhttp_set_lenient_headers(&parser_, 1);
#endif
}

Parser& Parser::of(llhttp_t* parser) {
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

// Returns false if a field is malformed.
bool Parser::end_head() {
    head.method = llhttp_method_name(static_cast<llhttp_method_t>(parser_.method));
    head.status = parser_.status_code;
    head.major = parser_.http_major;
    head.minor = parser_.http_minor;
    for (auto& [name, value] : head.fields) {
        value = std::string(trimmed(value));
        if (name.empty() || name.find(' ') != std::string::npos || has_control_character(value)) {
            return false;
        }
    }
    head_whole = true;
    return true;
}

llhttp_settings_t Parser::callbacks() {
    llhttp_settings_t settings;
    llhttp_settings_init(&settings);
    settings.on_message_begin = [](llhttp_t* p) {
        of(p).head = {};
        of(p).in_name_ = of(p).head_whole = false;
        of(p).begun = true;
        return 0;
    };
    settings.on_url = [](llhttp_t* p, const char* at, std::size_t length) {
        of(p).head.target.append(at, length);
        return 0;
    };
    settings.on_header_field = [](llhttp_t* p, const char* at, std::size_t length) {
        of(p).add_name({at, length});
        return 0;
    };
    settings.on_header_field_complete = [](llhttp_t* p) {
        of(p).add_name({});
        of(p).in_name_ = false;
        return 0;
    };
    settings.on_header_value = [](llhttp_t* p, const char* at, std::size_t length) {
        if (!of(p).head_whole) {
            of(p).head.fields.back().second.append(at, length);
        }
        return 0;
    };
    settings.on_headers_complete = [](llhttp_t* p) {
        return of(p).end_head() ? static_cast<int>(of(p).on_head()) : -1;
    };
    settings.on_body = [](llhttp_t* p, const char* at, std::size_t length) {
        return of(p).on_body({at, length}) ? 0 : -1;
    };
    settings.on_chunk_complete = [](llhttp_t* p) {
        of(p).in_chunk_ = InChunk::size;
        return 0;
    };
    settings.on_message_complete = [](llhttp_t* p) -> int {
        of(p).on_end();
        return of(p).paused_ ? HPE_PAUSED : HPE_OK;
    };
    return settings;
}

std::size_t Parser::execute(std::string_view bytes) {
    if (bytes.empty() || llhttp_get_errno(&parser_) != HPE_OK) {
        return 0;
    }
    if (llhttp_execute(&parser_, bytes.data(), bytes.size()) == HPE_OK) {
        return bytes.size();
    }
    return static_cast<std::size_t>(llhttp_get_error_pos(&parser_) - bytes.data());
}

// A line of the head may end with a bare LF (RFC 9112, section 2.2), as it does from `nc` and from
// shell scripts. The versions of llhttp disagree on that, so they all get the CR.
std::size_t Parser::feed_head_line(std::string_view bytes) {
    const std::string_view line = bytes.substr(0, bytes.find('\n'));
    if (!line.empty()) {
        after_cr_ = line.back() == '\r';
        return execute(line);
    }
    execute(after_cr_ ? "\n" : "\r\n");
    after_cr_ = false;
    return 1;
}

// Leaves out what follows a chunk's size in its line. Some servers write blanks there, which llhttp
// refuses, and no extension means anything to us.
std::size_t Parser::feed_chunked(std::string_view bytes) {
    if (in_chunk_ == InChunk::data) {  // a chunk can end only at a LF
        return execute(bytes.substr(0, std::min(bytes.find('\n'), bytes.size()) + 1));
    }
    const char next = bytes.front();
    if (next == '\r' || next == '\n') {
        in_chunk_ = InChunk::data;
    } else if (next == ' ' || next == '\t' || next == ';') {
        in_chunk_ = InChunk::extensions;
    }
    return in_chunk_ == InChunk::extensions ? 1 : execute(bytes.substr(0, 1));
}

std::size_t Parser::feed(std::string_view bytes) {
    std::string_view rest = bytes;
    while (!rest.empty() && llhttp_get_errno(&parser_) == HPE_OK) {
        if (!head_whole) {
            rest.remove_prefix(feed_head_line(rest));
        } else {
            rest.remove_prefix((parser_.flags & F_CHUNKED) != 0 ? feed_chunked(rest)
                                                                : execute(rest));
        }
    }
    return bytes.size() - rest.size();
}

void Parser::feed_eof() {
    llhttp_finish(&parser_);
}

void Parser::pause(bool yes) {
    paused_ = yes;
    if (!yes) {
        llhttp_resume(&parser_);
    }
}

bool Parser::failed() const {
    const llhttp_errno_t state = llhttp_get_errno(&parser_);
    return state != HPE_OK && state != HPE_PAUSED && state != HPE_PAUSED_UPGRADE;
}

std::string Parser::fault() const {
    if (llhttp_get_errno(&parser_) == HPE_CB_HEADERS_COMPLETE) {
        return "invalid character in header";
    }
    const char* reason = llhttp_get_error_reason(&parser_);
    return reason != nullptr ? reason : "";
}

bool Parser::keeps_alive() const {
    return llhttp_should_keep_alive(&parser_) != 0 && parser_.upgrade == 0;
}

std::uint64_t Parser::content_length() const {
    return (parser_.flags & F_CONTENT_LENGTH) != 0 ? parser_.content_length : 0;
}

std::string reason_phrase(unsigned status) {
    std::string_view words = "UNKNOWN";  // llhttp has them as NOT_FOUND
    switch (status) {
#define JETWAY_STATUS(number, name, text) \
    case number:                          \
        words = #text;                    \
        break;
        HTTP_STATUS_MAP(JETWAY_STATUS)
#undef JETWAY_STATUS
        default:
            break;
    }
    std::string phrase;
    while (!words.empty()) {
        std::string word(words.substr(0, words.find('_')));
        words.remove_prefix(std::min(words.size(), word.size() + 1));
        if (word != "OK" && word != "HTTP" && word != "URI") {
            std::transform(word.begin() + 1, word.end(), word.begin() + 1, lower);
        }
        phrase += words.empty() ? word : word + " ";
    }
    return phrase;
}

std::string host_of_origin(const std::string& origin) {
    const std::size_t scheme_end = origin.find("://");
    if (scheme_end == std::string::npos) {
        return {};
    }
    const std::size_t begin = scheme_end + 3;
    const std::string authority = origin.substr(begin, origin.find('/', begin) - begin);
    const bool has_port = authority.find(':') != std::string::npos && !authority.ends_with(']');
    const auto address = base::parse_address(has_port ? authority : authority + ":80");
    return address ? address->host : std::string();
}

}  // namespace jetway::http
