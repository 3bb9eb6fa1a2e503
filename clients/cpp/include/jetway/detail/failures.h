// The failed messages that wait for the program's `on_error`.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "jetway/detail/frame.h"

namespace jetway::detail {

// `body` is that of an envelope which this client has sent.
inline Envelope sent_envelope(Bytes body) {
    Incoming sent(Frame{FrameKind::envelope, 0, 0, std::move(body)});
    try {
        return sent.open();
    } catch (const JetwayError&) {
        return sent.envelope;
    }
}

inline void set_envelope(JetwayError& error, Envelope envelope) {
    const auto one = std::make_shared<std::vector<Envelope>>();
    one->push_back(std::move(envelope));
    send_failure_of(error).envelopes = one;
}

// Each message gets an error of its own, as long as there is room to keep it.
class Failures {
public:
    bool empty() const { return groups_.empty(); }

    // `listener` hears of each message at once.
    void listen(std::function<void(const JetwayError&)> listener) {
        listener_ = std::move(listener);
    }

    void add(const JetwayError& error, Bytes body) {
        if (listener_) {
            listener_(error);
        }
        const auto is_alike = [&](const JetwayError& other) {
            return other.code == error.code && other.message == error.message &&
                   other.at == error.at && other.may_have_run == error.may_have_run;
        };
        if (groups_.empty() || (!is_alike(groups_.back().error) && groups_.size() < groups_max)) {
            groups_.push_back({error, {}, 0});
        } else if (error.may_have_run && !groups_.back().error.may_have_run) {
            groups_.back().error = error;
        }
        if (bytes_ > bytes_max) {
            ++groups_.back().unnamed;
        } else {
            bytes_ += overhead + body.size();
            groups_.back().bodies.push_back(std::move(body));
        }
    }

    JetwayError take() {
        Group& group = groups_.front();
        JetwayError error = group.error;
        if (group.bodies.empty()) {
            error.count = std::exchange(group.unnamed, 0);
        } else {
            bytes_ -= overhead + group.bodies.front().size();
            set_envelope(error, sent_envelope(std::move(group.bodies.front())));
            group.bodies.pop_front();
        }
        if (group.bodies.empty() && group.unnamed == 0) {
            groups_.pop_front();
        }
        return error;
    }

private:
    static constexpr std::size_t bytes_max = std::size_t{32} << 20U;
    static constexpr std::size_t overhead = 64;
    static constexpr std::size_t groups_max = 1'000;

    struct Group {
        JetwayError error;
        std::deque<Bytes> bodies;
        std::size_t unnamed = 0;
    };

    std::function<void(const JetwayError&)> listener_;
    std::deque<Group> groups_;
    std::size_t bytes_ = 0;
};

}  // namespace jetway::detail
