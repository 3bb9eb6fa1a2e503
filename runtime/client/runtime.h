// Runtime: the event loop of one or more Clients. At the end of each turn it lets them send what
// they have queued. A program that doesn't want callbacks can wait for a condition.
//
// A Runtime outlives its Clients and belongs to one thread.
#pragma once

#include <functional>
#include <vector>

#include "base/time.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/loop/timer.h"

namespace jetway::client {

// Something that sends at the end of a turn.
class TurnEnd {
public:
    virtual ~TurnEnd() = default;
    virtual void on_turn_end() = 0;
};

class Runtime {
public:
    Runtime();
    ~Runtime();
    Runtime(const Runtime&) = delete;
    Runtime& operator=(const Runtime&) = delete;

    io::Loop& loop() { return loop_; }

    // Reads the clock. In callbacks use loop().now() instead.
    base::Instant now();

    // Runs the loop until `condition` is true, and checks it after every turn. Returns false if the
    // deadline came first. Never call it from a callback of the loop.
    bool wait_until(const std::function<bool()>& condition, base::Instant deadline);

    // Calls `who` once at the end of this turn. Call cancel() before `who` is destroyed.
    void at_turn_end(TurnEnd& who);
    void cancel(TurnEnd& who);

private:
    void end_turn();

    io::Loop loop_;
    io::Timer next_turn_;  // wakes the loop for what is queued at the end of a turn
    const std::function<bool()>* condition_ = nullptr;  // while wait_until() runs the loop
    std::vector<TurnEnd*> waiting_;
    std::vector<TurnEnd*> ending_;
};

}  // namespace jetway::client
