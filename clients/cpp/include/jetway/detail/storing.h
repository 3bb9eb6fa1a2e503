// The calls whose durable messages are written, until the router says whether its disk has them.
#pragma once

#include <algorithm>
#include <map>

#include "jetway/detail/call.h"

namespace jetway::detail {

class Storing {
public:
    void add(std::uint64_t id, Call& call, Time deadline) {
        all_[id] = {std::exchange(call.done, nullptr), deadline, call.envelopes(), {}, false};
    }

    // A call ends when all of its messages are settled, with the first error.
    void settle(std::uint64_t id, std::size_t count, const JetwayError* error) {
        const auto found = all_.find(id);
        if (found == all_.end() || count == 0) {
            return;
        }
        Waiting& one = found->second;
        one.may_have_run = one.may_have_run || error == nullptr || error->may_have_run;
        if (error != nullptr && !one.error) {
            one.error = *error;
        }
        one.left -= std::min(one.left, count);
        if (one.left == 0) {
            end(found);
        }
    }

    void expire(Time now) {
        while (next_deadline() <= now) {
            settle(all_.begin()->first, SIZE_MAX, &late_);
        }
    }
    void fail_all(const JetwayError& why) {
        while (!all_.empty()) {
            settle(all_.begin()->first, SIZE_MAX, &why);
        }
    }
    // All calls of a client have the same timeout.
    Time next_deadline() const {
        return all_.empty() ? Time::max() : all_.begin()->second.deadline;
    }

private:
    struct Waiting {
        std::function<void(Outcome)> done;
        Time deadline;
        std::size_t left = 0;
        std::optional<JetwayError> error;
        bool may_have_run = false;
    };

    void end(std::map<std::uint64_t, Waiting>::iterator found) {
        Waiting one = std::move(all_.extract(found).mapped());
        if (one.error) {
            one.error = from_send(*std::move(one.error));
            one.error->may_have_run = one.may_have_run;
        }
        if (one.done) {
            one.done({{}, std::move(one.error)});
        }
    }

    std::map<std::uint64_t, Waiting> all_;  // by the call's id
    JetwayError late_{"timeout",
                      "the router has not said in time whether it has stored the message"};
};

}  // namespace jetway::detail
