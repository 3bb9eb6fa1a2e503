// The buffers that output queues copy frames into. Each thread reuses a few of each size.
#pragma once

#include "base/bytes.h"

namespace jetway::terminal {

inline constexpr std::size_t run_size_max = std::size_t{256} << 10U;  // longer ones aren't reused

// A buffer of at least this size that nobody else uses. It is free again when its last user has
// dropped it.
std::shared_ptr<base::Bytes> take_run(std::size_t size);

// Gives this thread's spare buffers back to the allocator.
void release_runs();

}  // namespace jetway::terminal
