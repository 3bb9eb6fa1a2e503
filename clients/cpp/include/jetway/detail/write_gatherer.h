// Decides when envelopes wait for a common write, with Options::batch_writes.
#pragma once

#include <chrono>
#include <cstddef>
#include <thread>
#include <utility>

#include "jetway/detail/call.h"

namespace jetway::detail {

// A write costs more than a quick handler or callback. So while run() has more of them to call,
// their envelopes leave together. If the next one takes long, the wire's thread writes instead.
// The owner does the writing, and calls all methods under its lock.
class WriteGatherer {
public:
    static constexpr Duration delay_max{1};

    explicit WriteGatherer(bool is_enabled) : is_enabled_(is_enabled) {}

    // A request has come, or a callback has become due.
    void on_arrival() { ++arrivals_; }

    // run() begins a handler or callback on this thread.
    void on_work() {
        if (is_enabled_ && !has_gathered_) {
            thread_ = std::this_thread::get_id();
            until_ = Clock::now() + gather_time;
        }
    }

    bool may_gather(Time now) const {
        return thread_ == std::this_thread::get_id() && now < until_;
    }
    void on_gathered() { has_gathered_ = true; }
    void on_written() { has_gathered_ = false; }
    bool has_gathered() const { return has_gathered_; }

    // The wire's thread has written everything. Returns when it must do so again.
    Time turn(Time now) {
        const bool expects_more = std::exchange(arrivals_, 0) > 1 && is_enabled_;
        return std::exchange(has_gathered_, false) || expects_more ? now + delay_max : Time::max();
    }

private:
    static constexpr std::chrono::microseconds gather_time{200};

    const bool is_enabled_;
    std::size_t arrivals_ = 0;  // since the wire's last turn
    std::thread::id thread_;
    Time until_{};
    bool has_gathered_ = false;  // envelopes wait for a write
};

}  // namespace jetway::detail
