// Shutdown: the phases in which a router stops, and how long each one waits (docs/protocol.md,
// "When a router stops").
//
//   answers pass ──► services drain ──► clients are handed over ──► queues are written ──► GOODBYE
#pragma once

#include <functional>

#include "router/router.h"

namespace jetway::router {

class Shutdown {
public:
    static constexpr base::Duration step_interval = std::chrono::milliseconds(10);

    // Announces the stop. `turn` ends the router's turn, and carries out its effects.
    Shutdown(Router& router, base::Duration grace, std::function<void()> turn, base::Instant now);

    // Call it every `step_interval`, until it returns what the next router needs. The router has
    // said GOODBYE by then. `is_busy` is true while HTTP requests or uploads still pass.
    std::optional<Handover> step(bool is_busy, base::Instant now);

private:
    enum class Phase : std::uint8_t { answers, drain, handover, queues };

    Router& router_;
    base::Duration grace_;
    std::function<void()> turn_;
    Phase phase_ = Phase::answers;
    base::Instant phase_ends_;
    base::Instant grace_ends_;
};

}  // namespace jetway::router
