// Operations: the planned work of an operator, one task at a time. No call may fail because of it,
// except as docs/correctness.md lists.
//
// Checked: a drain and a stopping worker come to an end, and no drain ends while a job runs.
#pragma once

#include <functional>

#include "sim/workloads/call_load.h"

namespace jetway::sim {

class Operations {
public:
    // Both must outlive this object. `calls` is null if the run has no such programs.
    Operations(Stage& stage, CallLoad* calls, std::uint64_t seed)
        : stage_(stage), calls_(calls), random_(seed) {}

    // These do nothing while another operation goes on.
    void upgrade();
    void drain();
    void stop_worker();

    bool is_busy() const { return is_busy_; }

private:
    using Step = std::function<void()>;

    void restart_router(HostId host, const Step& then);
    void perhaps_restart_router(HostId host, const Step& then);
    void await(const std::function<bool()>& is_done, const std::string& what, base::Instant since,
               base::Instant deadline, const Step& then);
    void end_soon(Incident* incident);
    bool carries_others(HostId host) const;

    Stage& stage_;
    CallLoad* calls_;
    base::Random random_;
    bool is_busy_ = false;
};

}  // namespace jetway::sim
