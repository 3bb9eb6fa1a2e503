// Parser: reads HTTP in pieces with llhttp, and puts the message's head together. Only for the
// files of this folder. No other file uses that library.
#pragma once

#include <llhttp.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "protocols/http/http_head.h"

namespace jetway::http {

class Parser {
public:
    // A `request` has one of the registered methods, and a `relayed_request` may have any.
    enum class Kind { request, response, relayed_request };

    explicit Parser(Kind kind);
    virtual ~Parser() = default;
    Parser(const Parser&) = delete;
    Parser& operator=(const Parser&) = delete;

    // Returns how many bytes were used: fewer after an error, a pause, or a head without a body.
    std::size_t feed(std::string_view bytes);
    // The peer has closed the connection. That ends a body without a length.
    void feed_eof();
    // Call pause(true) in on_end(), so that feed() stops after this message.
    void pause(bool yes);
    bool failed() const;
    std::string fault() const;  // what is wrong if failed()

    HttpHead head;
    bool begun = false;       // a message has begun
    bool head_whole = false;  // the head is complete; trailers are skipped

protected:
    enum class AfterHead { body = 0, no_body = 1, other_protocol = 2 };  // the library's numbers

    virtual AfterHead on_head() { return AfterHead::other_protocol; }
    // Returns false to stop with an error.
    virtual bool on_body(std::string_view /*piece*/) { return true; }
    virtual void on_end() {}

    // For on_head().
    bool keeps_alive() const;
    std::uint64_t content_length() const;  // 0 if the head has none

private:
    static Parser& of(llhttp_t* parser);
    static llhttp_settings_t callbacks();
    std::size_t execute(std::string_view bytes);
    std::size_t feed_head_line(std::string_view bytes);
    bool feed_method(std::string_view line);
    std::string tolerated_response_lines(const std::string& line);
    std::size_t feed_chunked(std::string_view bytes);
    void add_name(std::string_view piece);
    bool end_head();

    llhttp_t parser_{};
    bool takes_any_method_;
    std::string method_;  // if the library has got another one
    bool in_name_ = false;
    std::string line_;  // of the head, unfinished; the callers limit its length
    std::size_t line_fed_ = 0;
    std::string held_length_;  // the Content-Length of a response, until its head ends
    bool has_start_line_ = false;
    bool is_other_protocol_ = false;  // llhttp also reads RTSP
    enum class InChunk { size, extensions, data } in_chunk_ = InChunk::size;
    bool paused_ = false;
};

// "Not Found" for 404.
std::string reason_phrase(unsigned status);

// The host of `http://host:port`, without brackets; empty if it has none.
std::string host_of_origin(const std::string& origin);

}  // namespace jetway::http
