// How a handler answers later than it returns.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <type_traits>
#include <utility>

#include "jetway/envelope.h"

namespace jetway {

// Answers one request, from any thread and at any time. Copies belong to the same request. Only the first
// answer counts. If the last copy goes without an answer, the asker gets the error `failed`.
class Answer {
public:
    using Give = std::function<void(const Value&, const JetwayError*)>;

    using GiveWithHeaders = std::function<void(const Value&, const JetwayError*, const Headers&)>;

    explicit Answer(Give give)
        : request_(std::make_shared<Request>(
              [give = std::move(give)](const Value& data, const JetwayError* error,
                                       const Headers&) { give(data, error); })) {}
    Answer(std::in_place_t, GiveWithHeaders give)
        : request_(std::make_shared<Request>(std::move(give))) {}

    void operator()(const Value& data) const { request_->answer(data, nullptr); }
    // A template, so that `answer({…})` still means a Value.
    template <class Given, std::enable_if_t<std::is_same_v<Given, Reply>, int> = 0>
    void operator()(const Given& reply) const {
        request_->answer(reply.data, nullptr, reply.headers);
    }
    void operator()(const JetwayError& error) const { request_->answer({}, &error); }

private:
    class Request {
    public:
        explicit Request(GiveWithHeaders give) : give_(std::move(give)) {}
        Request(const Request&) = delete;
        Request& operator=(const Request&) = delete;
        ~Request() {
            if (given_) {
                return;
            }
            JetwayError nothing("failed", "the service has given no answer");
            nothing.cause = "no-answer";
            answer({}, &nothing);
        }

        void answer(const Value& data, const JetwayError* error, const Headers& headers = {}) {
            if (!given_ && !given_.exchange(true)) {
                give_(data, error, headers);
            }
        }

    private:
        const GiveWithHeaders give_;
        std::atomic<bool> given_{false};
    };

    std::shared_ptr<Request> request_;
};

}  // namespace jetway
