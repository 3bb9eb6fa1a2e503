#include "terminal/liveness.h"

#include <utility>

namespace jetway::terminal {

namespace {

constexpr base::Duration in_use_time = std::chrono::seconds(2);
constexpr base::Duration in_use_measure_interval = std::chrono::seconds(1);
constexpr base::Duration answer_timeout_min = std::chrono::milliseconds(400);
// A busy host can be silent for a moment. A link that was idle is judged sooner, because the answer
// to a rerouted request may have to find the same failure from the other end.
constexpr base::Duration suspect_silence_min = std::chrono::milliseconds(800);
// While nobody waits, a short stall isn't worth new routes and new handshakes.
constexpr base::Duration idle_answer_timeout = std::chrono::seconds(3);
constexpr base::Duration unmeasured_answer_timeout = std::chrono::seconds(3);
constexpr base::Duration retransmission_timeout_min = std::chrono::milliseconds(200);  // Linux's
constexpr int streams_slowdown = 4;
// Reverse proxies commonly end a connection after 60 s of silence.
constexpr base::Duration rare_interval_max = std::chrono::seconds(50);
constexpr base::Duration rare_ping_lag = std::chrono::seconds(5);
constexpr base::Duration watched_interval = std::chrono::seconds(10);
constexpr base::Duration watched_time = std::chrono::seconds(75);  // idle streams ask once a minute
// A stream repeats an unanswered message after 300 ms. So a shorter exchange needs no PING.
constexpr base::Duration lone_exchange_time = std::chrono::milliseconds(250);
constexpr std::uint8_t ping_nil = 0xc0;
constexpr std::uint8_t ping_value_max = 127;  // msgpack writes it as one byte

}  // namespace

void Liveness::on_hello(bool is_router, bool for_streams, base::Instant now) {
    peer_idles_ = is_router;
    slowdown_ = for_streams ? streams_slowdown : 1;
    if (is_router) {  // a new connection is measured at once, and a few times more
        used_at_ = now;
        pinged_at_ = now - std::max(in_use_measure_interval, options_->hello);
    }
}

void Liveness::on_idle_proposal(std::uint64_t interval_ms, bool is_dialled) {
    constexpr std::uint64_t most_ms = rare_interval_max / std::chrono::milliseconds(1);
    peer_interval_ = std::chrono::milliseconds(peer_idles_ ? std::min(interval_ms, most_ms) : 0);
    is_dialled_ = is_dialled;
}

// A message that the watch might miss never counts as a lone exchange: its PING begins the watch.
void Liveness::on_streamed(base::Instant now) {
    if (now > streamed_at_ + in_use_time) {
        const bool is_watched = now < streamed_at_ + watched_time - watched_interval;
        streamed_since_ = is_watched ? now : now - lone_exchange_time;
    }
    streamed_at_ = now;
}

void Liveness::watch_streams_of(const Liveness& connection) {
    watched_until_ = std::max(watched_until_, connection.streamed_at_ + watched_time);
}

// One PING is enough for both ends. On the second connection, the end that has dialled sends it. On
// the link's own connection the ends take turns, so that both measure the round trip: the end that
// has answered the last PING sends the next one a little early.
base::Instant Liveness::rare_ping_at() const {
    if (slowdown_ != 1) {
        return std::max(pinged_at_, last_heard_) + rare_interval_max +
               (is_dialled_ ? base::Duration{} : rare_ping_lag);
    }
    const bool is_watched = pinged_at_ < watched_until_;
    const base::Duration interval =
        is_watched ? std::min(rare_interval(), watched_interval) : rare_interval();
    if (peer_pinged_at_ < pinged_at_ || 2 * interval > rare_interval_max) {
        // A tunnel is never watched, and the questions of its idle streams replace its PINGs.
        return std::max(pinged_at_ + interval,
                        is_watched ? pinged_at_ : streamed_at_ + watched_time);
    }
    const base::Duration lead = interval / (is_dialled_ ? 20 : 40);
    return std::min(peer_pinged_at_ - lead, pinged_at_ + interval) + interval;
}

// With rare PINGs, the peer has as long for its answer as it has with the usual ones. A watched link
// is dead as soon as one with the usual PINGs would be.
base::Instant Liveness::dead_at() const {
    const base::Duration dead_after = slowdown_ * options_->dead_after;
    if (peer_interval_ == base::Duration{}) {
        return last_heard_ + dead_after;
    }
    const bool is_watched = rare_interval() > base::Duration{} && asked_at_ < watched_until_;
    const base::Duration wait = is_watched ? dead_after - watched_interval : dead_after * 2 / 3;
    return is_waiting() ? std::max(last_heard_ + dead_after, asked_at_ + wait) : base::never;
}

std::uint8_t Liveness::on_ping_sent(base::Instant now) {
    pinged_at_ = now;
    asked_at_ = std::min(asked_at_, now);
    if (measured_from_ != base::never) {
        return ping_nil;
    }
    measure_ = static_cast<std::uint8_t>(measure_ % ping_value_max + 1);
    measured_from_ = now;
    return measure_;
}

void Liveness::on_pong(base::ByteView value, base::Instant now) {
    if (measured_from_ == base::never || value.size() != 1 || value[0] != measure_) {
        return;
    }
    // One late answer is a stall, which must not slow down the next failover. Two are a slower path.
    const base::Duration sample = now - std::exchange(measured_from_, base::never);
    const bool is_late = sample > answer_timeout();
    if (std::exchange(was_late_, is_late) || !is_late) {
        round_trip_.add(sample);
    }
}

base::Instant Liveness::ping_at() const {
    const Options& options = *options_;
    const base::Duration idle_interval =
        std::max(options.hello, std::min(options.measure, options.dead_after / 3));
    const bool is_rare = rare_interval() > base::Duration{} && !is_waiting() &&
                         pinged_at_ > std::max(used_at_, hurried_at_) + in_use_time;
    const base::Instant idle =
        is_rare ? rare_ping_at()
        : peer_idles_ && !options.fixed.hello
            ? pinged_at_ + slowdown_ * idle_interval
            : std::min(last_sent_ + slowdown_ * options.hello, pinged_at_ + options.measure);
    base::Instant in_use = is_waiting() ? base::never : last_heard_ + options.hello;
    if (peer_idles_) {
        // The peer's own PINGs may wait behind its data, so it needs to hear from us.
        in_use = std::min({in_use, last_sent_ + options.hello,
                           pinged_at_ + std::max(in_use_measure_interval, options.hello)});
    }
    const base::Duration run = streamed_at_ - streamed_since_;
    const base::Instant use_ends_at =
        std::max(used_at_ + in_use_time, run < lone_exchange_time
                                             ? base::Instant::min()
                                             : streamed_at_ + std::min(run, in_use_time));
    // A deadline before the use began would look as if this process had been paused, and then all its
    // connections would get a PING.
    const base::Instant crossed_at =
        pinged_at_ < watched_until_ ? watched_until_ - watched_time : base::Instant::min();
    return std::max(
        {in_use <= use_ends_at ? std::min(in_use, idle) : idle, last_use(), crossed_at});
}

bool Liveness::is_in_use(base::Instant now) const {
    return now <= last_use() + in_use_time;
}

base::Instant Liveness::answer_due() const {
    const base::Instant due =
        std::max(std::max(asked_at_, last_heard_ + options_->hello) + answer_timeout(),
                 last_heard_ + suspect_silence_min);
    const base::Instant wanted_at = std::max(last_use(), hurried_at_);
    const bool is_idle =
        peer_idles_ && !options_->fixed.hello && wanted_at + in_use_time < asked_at_;
    return std::max(due, is_idle ? asked_at_ + idle_answer_timeout : wanted_at);
}

base::Duration Liveness::answer_timeout() const {
    if (round_trip_.samples() == 0) {
        return unmeasured_answer_timeout;
    }
    // TCP probes for a lost last segment after two round trips (RFC 8985, 7.2).
    return std::max(answer_timeout_min, 3 * round_trip_.smoothed() + 4 * round_trip_.variation() +
                                            retransmission_timeout_min);
}

}  // namespace jetway::terminal
