// Durable messages from machine 0 of a small mesh of its own, while links, routers, programs, the disk
// and the wall clock fail. They go to a service, to one machine's instance, to a pool, or on as hairpins.
//
// DurableLedger checks each message. Besides, the outbox must keep its limits, a hanging disk must delay
// no other call, and the queue must drain after the last fault.
#pragma once

#include <cstdint>

#include "sim/workloads/pipeline.h"

namespace jetway::sim {

PipelineOutcome run_durable_messages(std::uint64_t seed, bool tells_story = false);

}  // namespace jetway::sim
