// Transfer: decides from reports whether a job or an answer was lost on its way. How long it has been
// under way doesn't matter. It is lost if a router has dropped it, or if its destination keeps saying
// that it is absent while no router says that it carries it.
#pragma once

#include <algorithm>

#include "base/time.h"

namespace jetway::router {

class Transfer {
public:
    // Every router that carries it says so within this time.
    static constexpr base::Duration report_timeout = std::chrono::milliseconds(1'900);

    void on_carried() { absent_since_ = base::never; }
    void on_dropped() { absent_since_ = base::Instant::min(); }
    // Returns true if it is lost.
    bool on_absent(base::Instant now) {
        absent_since_ = std::min(absent_since_, now);
        return now >= absent_since_ + report_timeout;
    }

private:
    base::Instant absent_since_ = base::never;
};

}  // namespace jetway::router
