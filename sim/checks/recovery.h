// Recovery: runs the world after the faults of a round, until the mesh is at rest.
//
// Checked: the mesh is whole again and settles in time, every router knows which members are
// missing, and discovery keeps no more links than it needs. A mesh with seeds and frequent PINGs
// must be whole, and carry every call, 5 s after the network is.
#pragma once

#include <vector>

#include "sim/workloads/workload.h"

namespace jetway::sim {

class Recovery {
public:
    // Both must outlive this object.
    Recovery(Stage& stage, const std::vector<Workload*>& workloads)
        : stage_(stage), world_(stage.world), workloads_(workloads) {}

    // Returns how long the mesh has taken to settle.
    base::Duration await_rest();
    // Runs the world until the workloads have all their outcomes, or nothing more happens.
    void await_outcomes();

private:
    void await_healing();
    std::string why_split() const;
    std::string why_restless() const;
    std::string wrong_with_members() const;
    std::string wrong_with_link_count() const;
    std::uint64_t fulls_asked() const;
    // Returns true if a workload is busy, or has fewer unfinished calls than at the last call.
    bool has_progress();

    Stage& stage_;
    World& world_;
    const std::vector<Workload*>& workloads_;
    std::size_t unfinished_ = 0;
};

}  // namespace jetway::sim
