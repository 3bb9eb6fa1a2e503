// A pipeline of programs with the client library, whose last stage is slower than its sender. It has
// a small mesh of its own, with buffers that its messages fill ten times.
//
//     sender ──► up to three stages that forward, call and forward, or answer a hairpin ──► sink
//
// Midway, a router may restart, or a program may close or get SIGTERM. Each message must reach the
// sink or be named in an error. Unless a program ends, all must arrive in order, with default timeouts.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace jetway::sim {

struct PipelineOutcome {
    std::string violation;  // empty if all is well
    std::vector<std::string> story;
};

PipelineOutcome run_pipeline(std::uint64_t seed, bool tells_story = false);

}  // namespace jetway::sim
