// Desk: a DebugSession with a simulated clock, and a router that answers as the test says.
#pragma once

#include <deque>
#include <functional>

#include "faces/console/debug_session.h"
#include "tests/unit/faces/console/answer.h"

namespace jetway::console::tests {

using namespace std::chrono_literals;

class Desk {
public:
    // Returns the answer to a request, or nothing to answer later.
    using Router = std::function<std::optional<base::Result<Json>>(const Request& request)>;

    explicit Desk(Router router = {}, DebugSession::Options options = {})
        : router_(std::move(router)), session_(with_machine(std::move(options))) {}

    DebugSession& session() { return session_; }
    DebugSession::Moment moment() const {
        return {base::Instant(base::Duration(1h) + passed_),
                WallTime(std::chrono::seconds(1'700'000'000)) +
                    std::chrono::duration_cast<WallTime::duration>(passed_)};
    }

    // Types the lines and returns the output.
    std::string type(const std::string& text) {
        session_.on_bytes(base::as_bytes(text), moment());
        return settle();
    }
    // Answers all requests and returns the output.
    std::string settle() {
        answer();
        std::string text;
        for (std::string more = session_.take_output(moment()); !more.empty();
             more = session_.take_output(moment())) {
            text += more;
            answer();
        }
        return text;
    }
    void answer() {
        for (bool asked = true; asked;) {
            asked = false;
            for (const DebugSession::SentRequest& one : session_.take_requests()) {
                asked = true;
                requests.push_back(one);
                if (router_) {
                    if (const auto said = router_(one.request)) {
                        session_.on_answer(one.id, *said, source(one.request), moment());
                    }
                }
            }
        }
    }
    // Answers an earlier request.
    void say(std::uint64_t id, const base::Result<Json>& answer) {
        session_.on_answer(id, answer, "router@machine-a", moment());
    }
    // Lets time pass, and calls the session when it wants to wake.
    std::string wait(base::Duration duration) {
        const base::Instant end = moment().now + duration;
        std::string text;
        while (session_.wake_at() <= end) {
            passed_ += std::max(base::Duration::zero(), session_.wake_at() - moment().now);
            session_.on_time(moment());
            ++wakes;
            text += settle();
        }
        passed_ += end - moment().now;
        return text;
    }

    std::deque<DebugSession::SentRequest> requests;  // all that were asked
    int wakes = 0;

private:
    static std::string source(const Request& request) {
        return request.to.empty() ? "router@" + request.machine : request.to;
    }

    static DebugSession::Options with_machine(DebugSession::Options options) {
        if (options.machine.empty()) {
            options.machine = "machine-a";
        }
        return options;
    }

    Router router_;
    base::Duration passed_{};
    DebugSession session_;
};

}  // namespace jetway::console::tests
