// A sender has given a backlog of messages to one consumer, in a small mesh of its own. That consumer
// then hangs, stops, gets a second one beside it, or is alone with a long job. Some handlers fail.
//
// No message may run twice, and exactly those whose handler has failed must be reported. No message may
// wait for long beside an idle consumer that may take it. If there is none, the order must hold.
#pragma once

#include <cstdint>

#include "sim/workloads/pipeline.h"

namespace jetway::sim {

PipelineOutcome run_lagging_consumers(std::uint64_t seed, bool tells_story = false);

}  // namespace jetway::sim
