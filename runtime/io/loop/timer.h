// Timer: calls a function at an instant. It is never early, and up to about a millisecond late. A
// timer that is set to the past fires in the next turn, so it can't block the loop.
//
// The callback may set or cancel this timer, and may destroy it.
#pragma once

#include <functional>

#include "base/time.h"
#include "runtime/io/loop/handle.h"
#include "runtime/io/loop/loop.h"

namespace jetway::io {

class Timer {
public:
    Timer(Loop& loop, std::function<void()> callback);
    ~Timer();
    Timer(const Timer&) = delete;
    Timer& operator=(const Timer&) = delete;

    // Replaces the earlier setting. To set the same instant again costs nothing. base::never
    // cancels.
    void set(base::Instant at);
    // For polling: fires within `interval`, in the same wake-up as the other timers that poll.
    void set_next_poll(base::Duration interval);
    void cancel();
    base::Instant at() const { return at_; }
    bool is_set() const { return at_ != base::never; }

private:
    static void fired(uv_timer_s* handle);

    Loop& loop_;
    std::shared_ptr<std::function<void()>> callback_;  // shared: the callback may destroy the timer
    base::Instant at_ = base::never;
    Handle<uv_timer_s> handle_;
};

}  // namespace jetway::io
