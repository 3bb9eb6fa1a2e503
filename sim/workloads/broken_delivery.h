// Numbered messages or hairpins of programs with the client library, while up to three faults strike.
// It has a ring of its own, so every machine has two paths to every other one.
//
//     senders ──► [stage] ──► sink
//
// Always: each message is handled or reported, it is reported only once, it never runs again without the
// duplicate mark or after it has been in a crash, and an error that denies its run is true.
// If all faults can be repaired: each message is handled once and in order, and none is reported.
// Only without `wait`, a message that follows no open one may find its service absent.
// If a crash is the only other fault: no more messages fail than the instance may have begun.
#pragma once

#include <cstdint>

#include "sim/workloads/pipeline.h"

namespace jetway::sim {

PipelineOutcome run_broken_delivery(std::uint64_t seed, bool tells_story = false);

}  // namespace jetway::sim
