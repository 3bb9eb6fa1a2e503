// HttpHead: the head of an HTTP/1.1 message. HttpHeadReader reads that of the request with which a
// WebSocket begins (RFC 6455, section 4).
//
//     reading --the empty line--> whole
//        |------no HTTP---------> broken
//        +------over the limit--> too_long
//
// It uses limited memory, and takes no byte after the head. The caller interprets the fields, and
// limits the time that a peer may take.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/spelling.h"

namespace jetway::http {

using Fields = std::vector<std::pair<std::string, std::string>>;  // names and values

struct HttpHead {
    std::string method;  // of a request
    std::string target;
    unsigned status = 0;  // of a response
    unsigned major = 0;   // of the version
    unsigned minor = 0;
    // In the message's order. Names are in lower case, values have no blanks around them.
    Fields fields;

    // The field's value; nullptr if it is missing or there more than once.
    const std::string* only(std::string_view name) const;
    std::size_t count(std::string_view name) const;
    // True if `token` is in the list that all fields of that name make (RFC 9110, section 5.6.1).
    // Upper and lower case are the same.
    bool lists(std::string_view name, std::string_view token) const;
};

class Parser;

class HttpHeadReader {
public:
    enum class State { reading, whole, broken, too_long };

    static constexpr std::size_t longest = 8192;  // bytes of a head

    HttpHeadReader();
    ~HttpHeadReader();
    HttpHeadReader(const HttpHeadReader&) = delete;
    HttpHeadReader& operator=(const HttpHeadReader&) = delete;

    // Takes the next bytes, cut anywhere, and returns how many belong to the head. It takes nothing
    // once the state isn't `reading`.
    std::size_t feed(base::ByteView bytes);

    State state() const { return state_; }
    const HttpHead& head() const;                        // complete if `whole`
    const std::string& fault() const { return fault_; }  // what is wrong if `broken`

private:
    std::unique_ptr<Parser> parser_;
    State state_ = State::reading;
    std::size_t taken_ = 0;
    std::string fault_;
};

// Without spaces and tabs at its ends.
std::string_view trimmed(std::string_view text);

// For ASCII letters only.
char lower(char c);
using base::lower_case;
bool equal_ignoring_case(std::string_view one, std::string_view other);

}  // namespace jetway::http
