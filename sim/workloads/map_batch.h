// A map whose caller follows services::MapRule, in a small mesh of its own. Workers crash, one input
// kills every worker that runs it, and one worker is broken or full.
//
// The calls are jobs of a real pool, which chooses their workers and reports their loss. They have no
// streams: the caller sees at once that a call has begun, and hands it an input directly.
//
// Each input must end once. A good one may fail only by faults of its own.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace jetway::sim {

struct MapBatchOutcome {
    std::string violation;  // empty if all is well
    std::vector<std::string> story;
};

MapBatchOutcome run_map_batch(std::uint64_t seed, bool tells_story = false);

}  // namespace jetway::sim
