// The one exception of this library.
#pragma once

#include <stdexcept>
#include <string>
#include <utility>

namespace jetway {

// A failure with its code, such as `timeout`. README.md lists the codes, and says for each whether the
// request may have been carried out. Throw one in a handler to refuse a request: the asker gets it.
class JetwayError : public std::runtime_error {
public:
    explicit JetwayError(std::string code_, std::string message_ = {})
        : std::runtime_error(message_.empty() ? code_ : code_ + ": " + message_),
          code(std::move(code_)),
          message(std::move(message_)) {}

    std::string code;
    std::string message;
    std::string at;  // who refused: a machine, or empty for this client and for services
    bool begun = false;  // the handler had begun, so a retry may repeat its work, whatever the code
    std::string cause;   // more exact than the code, or empty
};

namespace detail {

// A handler may pass on the error of its own call, whose cause says nothing about the handler.
inline JetwayError from_handler(JetwayError error, std::string cause = {}) {
    error.begun = true;
    error.cause = std::move(cause);
    return error;
}

}  // namespace detail

}  // namespace jetway
