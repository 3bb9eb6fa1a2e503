// Liveness: failure detection for one connection to a router. It says when to send a PING, and when
// the peer's silence makes the connection suspect or dead (docs/networks.md).
//
//     heard ── `hello` ──► PING ── answer_timeout() ──► suspect ── `dead_after` in all ──► dead
//
// Left to Terminal: sending the PINGs, and closing.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/bytes.h"
#include "base/time.h"
#include "terminal/options.h"
#include "terminal/round_trip.h"

namespace jetway::terminal {

class Liveness {
public:
    // `options` must outlive this object.
    Liveness(const Options& options, base::Instant now)
        : options_(&options), last_heard_(now), last_sent_(now), pinged_at_(now) {}

    // Takes what the peer's HELLO says.
    void on_hello(bool is_router, bool for_streams, base::Instant now);
    // If both routers propose rare PINGs, the longer interval applies.
    void on_idle_proposal(std::uint64_t interval_ms, bool is_dialled);
    // The agreed time between two PINGs of an idle link; 0 if there is no agreement.
    base::Duration rare_interval() const {
        return peer_interval_ == base::Duration{} || options_->idle_interval == base::Duration{}
                   ? base::Duration{}
                   : std::max(peer_interval_, options_->idle_interval);
    }

    // The time between gossip's heartbeats that goes with it.
    base::Duration heartbeat_interval() const { return 3 * rare_interval(); }

    void on_ping_heard(base::Instant now) { peer_pinged_at_ = now; }
    void on_heard(base::Instant now) {
        last_heard_ = now;
        asked_at_ = base::never;
    }
    void on_sent(base::Instant now) { last_sent_ = now; }
    // An envelope has passed, in either direction.
    void on_used(base::Instant now) { used_at_ = now; }
    // The same for a message of a stream. A stream repeats what isn't answered, so the fast PINGs
    // outlast its messages only for as long as those have been coming.
    void on_streamed(base::Instant now);
    // Call it for a link's own connection, with each of its connections. A link that streams cross
    // gets its idle PINGs more often. So the routes tell their ends of a failure, and the ends needn't
    // probe the whole path.
    void watch_streams_of(const Liveness& connection);
    bool is_in_use(base::Instant now) const;
    // Somebody needs to know soon whether the link works, although it may be idle.
    void hurry(base::Instant now) { hurried_at_ = now; }
    // Returns the value for the PING: a number if it measures the round trip, else nil.
    std::uint8_t on_ping_sent(base::Instant now);
    void on_pong(base::ByteView value, base::Instant now);

    base::Instant ping_at() const;
    // base::never while no PING waits for a sign of life.
    base::Instant suspect_at() const { return is_waiting() ? answer_due() : base::never; }
    base::Instant dead_at() const;
    // The time in which TCP delivers a PING and its PONG, even if it has to retransmit one.
    base::Duration answer_timeout() const;

    // True if nothing has come since a PING.
    bool is_waiting() const { return asked_at_ != base::never; }
    bool awaits_pong() const { return measured_from_ != base::never; }
    base::Instant last_heard() const { return last_heard_; }
    const RoundTrip& round_trip() const { return round_trip_; }

private:
    base::Instant answer_due() const;
    base::Instant rare_ping_at() const;
    base::Instant last_use() const { return std::max(used_at_, streamed_at_); }

    const Options* options_;
    bool peer_idles_ = false;  // a router needs no fast PINGs while the link is idle
    bool is_dialled_ = false;
    base::Duration peer_interval_{};
    int slowdown_ = 1;  // the link's own connection shows whether the neighbour is dead
    base::Instant last_heard_;
    base::Instant last_sent_;
    base::Instant pinged_at_;
    base::Instant peer_pinged_at_ = base::Instant::min();
    base::Instant used_at_ = base::Instant::min();
    base::Instant streamed_at_ = base::Instant::min();
    base::Instant streamed_since_ = base::Instant::min();  // without a pause
    base::Instant watched_until_ = base::Instant::min();
    base::Instant hurried_at_ = base::Instant::min();
    base::Instant asked_at_ = base::never;       // the first PING since last_heard_
    base::Instant measured_from_ = base::never;  // the PING that measures
    std::uint8_t measure_ = 0;                   // its value
    bool was_late_ = false;                      // the latest PONG missed answer_timeout()
    RoundTrip round_trip_;
};

}  // namespace jetway::terminal
