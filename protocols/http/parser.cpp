#include "protocols/http/parser.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/address.h"
#include "protocols/http/headers.h"

namespace jetway::http {

namespace {

bool has_control_character(std::string_view text) {
    return std::any_of(text.begin(), text.end(),
                       [](unsigned char c) { return (c < ' ' && c != '\t') || c == 0x7f; });
}

// Without blanks at its end. Those before the colon are forbidden in a request (RFC 9112, 5.1).
std::string usual_field_line(std::string line, bool is_response) {
    if (const std::size_t last = line.find_last_not_of(" \t"); last != std::string::npos) {
        line.resize(last + 1);
    }
    const std::size_t blank = line.find_first_of(" \t:");
    const std::size_t colon = line.find_first_not_of(" \t", blank);
    if (is_response && blank > 0 && colon != std::string::npos && line[colon] == ':') {
        line.erase(blank, colon - blank);
    }
    return line;
}

}  // namespace

Parser::Parser(Kind kind) : takes_any_method_(kind == Kind::relayed_request) {
    static const llhttp_settings_t settings = callbacks();
    llhttp_init(&parser_, kind == Kind::response ? HTTP_RESPONSE : HTTP_REQUEST, &settings);
    parser_.data = this;
    parser_.lenient_flags = LENIENT_VERSION;  // HTTP/1.2 is read as 1.1 (RFC 9110, section 2.5)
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

// Returns false if it is malformed.
bool Parser::end_head() {
    head.method = !method_.empty()
                      ? std::exchange(method_, {})
                      : llhttp_method_name(static_cast<llhttp_method_t>(parser_.method));
    head.status = parser_.status_code;
    head.major = parser_.http_major;
    head.minor = parser_.http_minor;
    for (auto& [name, value] : head.fields) {
        value = std::string(trimmed(value));
        if (name.empty() || name.find(' ') != std::string::npos || has_control_character(value)) {
            return false;
        }
    }
    has_start_line_ = false;  // of the next message
    head_whole = !is_other_protocol_;
    return head_whole;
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

// llhttp has a fixed list of methods. Only CONNECT changes how a request is read, so GET stands in
// for all others. Returns false while the method may go on.
bool Parser::feed_method(std::string_view line) {
    constexpr std::size_t method_bytes_max = 64;
    const std::string_view method = line.substr(0, line.find(' '));
    if (method.size() > method_bytes_max || !is_token(method)) {
        return true;
    }
    if (method.size() < line.size() && method != "CONNECT") {
        method_ = method;
        line_fed_ = method.size();
        execute("GET");
    }
    return method.size() < line.size();
}

// The versions of llhttp disagree on blanks, and on lines that end with a bare LF (RFC 9112, section
// 2.2), as they do from `nc` and shell scripts. So they get whole lines in the usual spelling. Only
// a start line that may not be HTTP at all goes on at once, so that it fails at once.
std::size_t Parser::feed_head_line(std::string_view bytes) {
    const std::size_t end = bytes.find('\n');
    line_ += bytes.substr(0, end);
    const std::string_view line =
        std::string_view(line_).substr(0, line_.size() - (line_.ends_with('\r') ? 1 : 0));
    const bool is_response = parser_.type == HTTP_RESPONSE;
    if (!has_start_line_ && (!takes_any_method_ || line_fed_ > 0 || feed_method(line))) {
        const std::size_t checked = is_response ? std::string_view("HTTP/").size() : line.size();
        line_fed_ += execute(line.substr(0, checked).substr(line_fed_));
    }
    if (end == std::string_view::npos) {
        return bytes.size();
    }
    std::string rest(line.substr(std::exchange(line_fed_, 0)));
    if (has_start_line_) {
        rest = usual_field_line(rest, is_response);
        if (is_response) {
            line_.clear();
            execute(tolerated_response_lines(rest));
            return end + 1;
        }
    } else if (!line.empty()) {
        has_start_line_ = true;
        is_other_protocol_ = is_response ? !line.starts_with("HTTP/")
                                         : line.find(" RTSP/") != std::string_view::npos;
        rest.erase(std::unique(rest.begin(), rest.end(),
                               [](char a, char b) { return a == ' ' && b == ' '; }),
                   rest.end());
    }
    line_.clear();
    execute(rest + "\r\n");
    return end + 1;
}

// What llhttp gets for one line of a response's head. It refuses three mistakes that curl and Go's
// client accept: a blank in a field's name, the same Content-Length twice, and Content-Length beside
// Transfer-Encoding, which wins (RFC 9112, section 6.3). No connection carries a second response.
std::string Parser::tolerated_response_lines(const std::string& line) {
    if (line.empty()) {
        const std::string length = std::exchange(held_length_, {});
        const bool has_length = !length.empty() && head.count("transfer-encoding") == 0;
        return has_length ? "Content-Length: " + length + "\r\n\r\n" : "\r\n";
    }
    const std::size_t colon = line.find(':');
    if (colon == std::string::npos || line.front() == ' ' || line.front() == '\t') {
        return line + "\r\n";
    }
    const std::string_view name = std::string_view(line).substr(0, colon);
    const std::string_view value = trimmed(std::string_view(line).substr(colon + 1));
    if (equal_ignoring_case(name, "content-length") && !value.empty() &&
        (held_length_.empty() || held_length_ == value)) {
        held_length_ = value;
        return {};
    }
    return name.find(' ') == std::string_view::npos ? line + "\r\n" : std::string();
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
        return is_other_protocol_ ? "another protocol" : "invalid character in header";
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
