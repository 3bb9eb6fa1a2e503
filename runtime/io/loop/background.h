// Background: makes one blocking call in a thread of its own, and gives the result to the loop.
//
// Such a call can't be cancelled. So nobody waits for the thread, and `work` must own all that it
// uses. libuv's thread pool would keep the process from ending.
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <system_error>
#include <thread>
#include <utility>

#include "base/result.h"
#include "runtime/io/loop/timer.h"

namespace jetway::io {

template <typename T>
class Background {
public:
    using Done = std::function<void(base::Result<T>)>;

    // `on_done` is called in a later turn, and may destroy this object. Not after the destructor.
    Background(Loop& loop, std::function<base::Result<T>()> work, Done on_done)
        : loop_(loop), on_done_(std::move(on_done)), timer_(loop, [this] { check(); }) {
        const auto promise = std::make_shared<std::promise<base::Result<T>>>();
        result_ = promise->get_future();
        try {
            std::thread([promise, call = std::move(work)] { promise->set_value(call()); }).detach();
        } catch (const std::system_error& error) {
            promise->set_value(
                base::Error{"EAGAIN", std::string("can't start a thread: ") + error.what()});
        }
        timer_.set(loop.now());
    }

    // Blocks. Returns true if the call has ended. Only before `on_done`.
    bool wait(base::Duration timeout) const {
        return result_.wait_for(timeout) == std::future_status::ready;
    }

    // Calls `on_done` now if the call has ended.
    void check() {
        constexpr base::Duration check_interval = std::chrono::milliseconds(5);
        if (wait({})) {
            std::exchange(on_done_, nullptr)(result_.get());
        } else {
            timer_.set(loop_.now() + check_interval);
        }
    }

private:
    Loop& loop_;
    Done on_done_;
    std::future<base::Result<T>> result_;
    Timer timer_;
};

}  // namespace jetway::io
