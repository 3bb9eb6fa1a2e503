// Loop: the event loop. Everything in io/ belongs to the one thread that runs it.
//
//     due timers -> turn end -> wait -> I/O callbacks -> turn end -> (next turn)
//
// At the end of a turn, `on_turn_end` sends what the callbacks have queued. It is called after the
// I/O, and again before the loop waits, for what timers have queued.
//
// now() doesn't change while callbacks run. The clock is read once after each wait and once before
// the timers.
//
// A Loop outlives everything that is made with it; the destructor checks that. The constructor
// makes the process ignore SIGPIPE, so writing to a closed peer gives an error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/time.h"

namespace jetway::io {

// Milliseconds since 1970 by the system's clock. For people and logs, never for deadlines.
std::uint64_t wall_clock_ms();

// The CPU time of this thread, which doesn't run while other processes have the processor.
base::Instant cpu_time();

struct LoopState;  // loop_state.h

class Loop {
public:
    Loop();
    // Closes the lingering connections, and checks that nothing is left open.
    ~Loop();
    Loop(const Loop&) = delete;
    Loop& operator=(const Loop&) = delete;

    // The time of this turn, by the monotonic clock.
    base::Instant now() const;
    // The time since now().
    base::Duration since_now() const;
    // Reads the same clock at this moment.
    base::Instant fresh_now() const;
    // Makes the next now() read the clock. Call it after long work.
    void update();

    // Runs until stop(). Never call it from a callback of this loop.
    void run();
    // Runs one turn. It waits up to `at_most` for something to happen; 0 doesn't wait. Never call
    // it from a callback of this loop.
    void run_once(base::Duration at_most);
    // Ends run() after this turn.
    void stop();

    // Replaces the function that is called at the end of each turn. An empty one removes it.
    void on_turn_end(std::function<void()> callback);
    // `callback` is tried first when sockets have been handled. If it returns true, nothing is left
    // to do, and the callback of on_turn_end() isn't called until something else happens. It must
    // not replace itself.
    void on_quick_turn_end(std::function<bool()> callback);

    // Called when the process has so few file descriptors left that a Listener closes a new
    // connection, or lets it wait. `at` is where it listens.
    void on_no_files(std::function<void(const std::string& at)> callback);

    // Frees the spare buffers of its streams.
    void release_buffers();

    // The connections of Stream::end_with that haven't ended yet.
    std::size_t lingering() const;

    // Only for io/.
    LoopState& state() { return *state_; }

private:
    std::unique_ptr<LoopState> state_;
};

}  // namespace jetway::io
