// OrphanReaper: the first process of a container inherits all orphans, such as the children of a
// command that was killed. This reaps them, so that no zombies pile up. Elsewhere it does nothing.
//
// It spares only the Processes of its own loop. So it is for Jetway's own programs, and not for a
// router that is embedded in another one.
#pragma once

#include <optional>

#include "runtime/io/loop/signals.h"
#include "runtime/io/loop/timer.h"

namespace jetway::io {

class OrphanReaper {
public:
    explicit OrphanReaper(Loop& loop);

private:
    void reap();

    Loop& loop_;
    Timer timer_;
    std::optional<Signals> signals_;
};

}  // namespace jetway::io
