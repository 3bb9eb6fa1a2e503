#include "router/shutdown.h"

namespace jetway::router {

namespace {
constexpr base::Duration quiet_time = std::chrono::milliseconds(100);
}  // namespace

Shutdown::Shutdown(Router& router, base::Duration grace, std::function<void()> turn,
                   base::Instant now)
    : router_(router),
      grace_(grace),
      turn_(std::move(turn)),
      phase_ends_(now + grace / 2),
      grace_ends_(now + grace) {
    router_.announce_stop(now);
}

std::optional<Handover> Shutdown::step(bool is_busy, base::Instant now) {
    const auto is_over = [&](bool is_done) { return is_done || now >= phase_ends_; };
    turn_();
    if (phase_ == Phase::answers && is_over(!is_busy && router_.is_quiet(quiet_time, now))) {
        phase_ = Phase::drain;
        phase_ends_ = now + grace_ / 4;
        router_.drain_all(std::min(grace_ / 8, quiet_time), true, now);
        turn_();
    }
    if (phase_ == Phase::drain && is_over(router_.drained_all())) {
        phase_ = Phase::handover;
        phase_ends_ = std::max(now, grace_ends_ - grace_ / 8);
    }
    if (phase_ == Phase::handover) {
        const bool is_done = router_.hand_over_clients(now);
        turn_();
        if (is_over(is_done)) {
            phase_ = Phase::queues;
            phase_ends_ = grace_ends_;
            router_.stream_ends(now).stop_protected();
            turn_();
            router_.begin_shutdown(now);
            turn_();
        }
    }
    if (phase_ != Phase::queues || !is_over(router_.drained())) {
        return std::nullopt;
    }
    router_.stream_ends(now).stop_all();
    turn_();
    Handover handover = router_.take_handover(now);
    router_.end_shutdown(now);
    turn_();
    return handover;
}

}  // namespace jetway::router
