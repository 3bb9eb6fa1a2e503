// Signals: calls a function for each of the given signals. As long as it exists, they don't end the
// process.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "runtime/io/loop/handle.h"
#include "runtime/io/loop/loop.h"

namespace jetway::io {

// Ends the process as the signal's default action does. The kernel ignores that action for the first
// process of a container, which therefore exits with 128 plus the signal's number.
void end_by_signal(int number);
// Lets SIGINT and SIGTERM end such a process, too, whenever no Signals watches them.
void obey_signals_as_first_process();

class Signals {
public:
    // `numbers` are signals such as SIGTERM. The callback may destroy the Signals.
    Signals(Loop& loop, const std::vector<int>& numbers, std::function<void(int)> on_signal);
    ~Signals();
    Signals(const Signals&) = delete;
    Signals& operator=(const Signals&) = delete;

private:
    std::shared_ptr<std::function<void(int)>> on_signal_;
    std::vector<Handle<uv_signal_s>> handles_;
};

}  // namespace jetway::io
