// The one exception of this library.
#pragma once

#include <cstddef>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace jetway {

struct Envelope;
class JetwayError;

namespace detail {

struct SendFailure {
    std::shared_ptr<const std::vector<Envelope>> envelopes;
    bool is_from_send = false;  // if it escapes a handler, that has failed to pass its message on
};
inline SendFailure& send_failure_of(JetwayError& error);

}  // namespace detail

// A failure with its code, such as `timeout`. errors.md lists the codes, and says for each whether the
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
    bool begun = false;  // a handler has or may have begun, whatever the code
    std::string cause;   // more exact than the code, or empty
    bool may_have_run = true;  // false only if no handler has got the call, or ever will
    std::size_t count = 1;     // in `on_error`: how many messages have failed

    // In `on_error`: those messages, as far as the client had room to keep them. Include <jetway/envelope.h>.
    template <class Message = Envelope>
    const std::vector<Message>& envelopes() const {
        static const std::vector<Message> none;
        return send_failure_.envelopes != nullptr ? *send_failure_.envelopes : none;
    }

private:
    friend detail::SendFailure& detail::send_failure_of(JetwayError& error);
    detail::SendFailure send_failure_;
};

namespace detail {

inline SendFailure& send_failure_of(JetwayError& error) {
    return error.send_failure_;
}

inline JetwayError from_send(JetwayError error) {
    send_failure_of(error).is_from_send = true;
    return error;
}

inline JetwayError not_run(JetwayError error) {
    error.may_have_run = false;
    return error;
}

inline JetwayError as_begun(JetwayError error) {
    error.begun = error.may_have_run = true;
    return error;
}

// A handler may pass on the error of its own call, whose cause says nothing about the handler.
inline JetwayError from_handler(JetwayError error, std::string cause = {}) {
    error.cause = std::move(cause);
    return as_begun(std::move(error));
}

// Another copy may have run. With the cause, a pool still runs the job again.
inline JetwayError refusal_of_duplicate(const JetwayError& error) {
    return error.code == "no-instance"  ? from_handler(error, "given-up")
           : error.code == "overloaded" ? as_begun(error)
                                        : error;
}

}  // namespace detail

}  // namespace jetway
