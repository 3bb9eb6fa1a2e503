// Counters: what happened to every envelope at this router. Passage: how long envelopes took, and
// how many hops they had made. Histogram: counts values by their size, for Passage.
// StreamCounters: what happened to the frames of byte streams.
//
// At the end of every turn:
//   received + originated + returned = forwarded + delivered + sum(refused) + handed_over + waiting
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <numeric>
#include <string_view>

#include "base/time.h"

namespace jetway::router {

// Why an envelope was refused. docs/protocol.md, "Undeliverable", explains the codes.
enum class Refusal : std::uint8_t {
    no_route,
    no_instance,
    hop_limit,
    overloaded,
    forbidden_source,
    forbidden,
    too_large,
    bad_envelope,
    link_lost,
    timeout,
    unsupported,
};

inline constexpr std::array<std::string_view, 11> refusal_codes = {
    "no-route",  "no-instance",  "hop-limit", "overloaded", "forbidden-source", "forbidden",
    "too-large", "bad-envelope", "link-lost", "timeout",    "unsupported"};

inline std::string_view refusal_code(Refusal refusal) {
    return refusal_codes[static_cast<std::size_t>(refusal)];
}

// An unknown code becomes `link-lost`, which promises nothing.
inline Refusal refusal_of(std::string_view code) {
    const auto* found = std::ranges::find(refusal_codes, code);
    return found != refusal_codes.end() ? static_cast<Refusal>(found - refusal_codes.begin())
                                        : Refusal::link_lost;
}

// The error goes to the sender, because `replyTo` may be part of the fault.
inline bool ignores_reply_to(Refusal refusal) {
    return refusal == Refusal::bad_envelope || refusal == Refusal::forbidden_source ||
           refusal == Refusal::forbidden;
}

using Refusals = std::array<std::uint64_t, refusal_codes.size()>;

struct Counters {
    std::uint64_t received = 0;    // ENVELOPE frames from services and routers
    std::uint64_t originated = 0;  // made here: answers, errors, trace reports, copies for `@*`
    std::uint64_t returned = 0;    // forwarded, but the link died before the neighbour's ACK
    std::uint64_t forwarded = 0;   // to a neighbour
    std::uint64_t delivered = 0;   // to a service, to this router itself, or to `echo`
    std::uint64_t handed_over = 0;  // at a stop: back to its sender, or on to the successor
    std::uint64_t holds_sent = 0;  // HOLD frames to services and neighbours
    std::uint64_t errors_suppressed =
        0;  // error envelopes and reports that the rate limit suppressed
    Refusals refused{};
    std::uint64_t missed_events = 0;  // the part of `refused` that stalled listeners have lost
    std::uint64_t dropped_own =
        0;  // the part that were answers and one-way envelopes of programs here
    std::uint64_t discarded = 0;    // by programs, after they were delivered; also their answers
    std::uint64_t resent = 0;       // the part of `returned` that flows have repeated after a loss
    std::uint64_t released = 0;     // the part that flows have given back, for another instance
    std::uint64_t failed = 0;       // messages from here whose flow has reported an error
    std::uint64_t by_router = 0;    // the part of `delivered` that was for this router
    std::uint64_t by_loopback = 0;  // the part of `delivered` that was for `echo`

    // The counts of links and terminals that are gone.
    struct Gone {
        std::uint64_t received = 0;
        std::uint64_t sent = 0;       // to neighbours
        std::uint64_t delivered = 0;  // to services
    } gone;

    // Envelopes that this router had to handle, and those that it has handled.
    std::uint64_t taken() const { return received + originated + returned; }
    std::uint64_t done() const { return forwarded + delivered + refused_in_all() + handed_over; }

    std::uint64_t refused_in_all() const {
        return std::accumulate(refused.begin(), refused.end(), std::uint64_t{0});
    }
};

// What happened to the frames of byte streams, at this router or on one of its links.
struct StreamCounters {
    struct Sum {
        std::uint64_t frames = 0;
        std::uint64_t bytes = 0;

        void add(std::size_t size) {
            ++frames;
            bytes += size;
        }
    };
    Sum sent;            // to a neighbour, by streams that end here
    Sum delivered;       // from a neighbour, to streams that end here
    Sum forwarded;       // from one neighbour to another; counted on the link to the latter
    Refusals dropped{};  // could not be forwarded
};

// Counts values by their size, and adds the values up.
template <std::size_t Bounds>
class Histogram {
public:
    // The bounds must ascend. Values above the last bound have a count of their own.
    explicit constexpr Histogram(const std::array<std::uint64_t, Bounds>& bounds)
        : bounds_(bounds) {}

    void add(std::uint64_t value, std::uint64_t times) {
        const auto at = std::lower_bound(bounds_.begin(), bounds_.end(), value);
        counts_[static_cast<std::size_t>(at - bounds_.begin())] += times;
        sum_ += value * times;
    }

    const std::array<std::uint64_t, Bounds>& bounds() const { return bounds_; }
    // For each bound, how many values were above the bound before it, but not above this one. The
    // last count is for the values above all bounds.
    const std::array<std::uint64_t, Bounds + 1>& counts() const { return counts_; }
    std::uint64_t sum() const { return sum_; }

private:
    std::array<std::uint64_t, Bounds> bounds_;
    std::array<std::uint64_t, Bounds + 1> counts_{};
    std::uint64_t sum_ = 0;
};

// The router reads no clock while it handles envelopes. The daemon measures each turn, from reading
// the first bytes to handing the last ones to the system. Every envelope of the turn counts with
// that time, which is an upper bound. Envelopes that waited for a route or a held destination are
// counted separately, with the time that they waited.
struct Passage {
    static constexpr std::size_t most_hops = 63;  // more are counted as 63

    // Counts the hops of a delivered envelope: it began with `limit` hops and has `left` ones. If
    // its sender chose another limit, the count is wrong by the difference.
    void count_hops(std::uint8_t limit, std::uint8_t left) {
        ++hops[limit > left ? std::min<std::size_t>(limit - left, most_hops) : 0];
    }

    // Counts the time that an envelope has waited. `done` is how many envelopes it has finished:
    // none if it still waits, and with a refusal also the error envelope.
    void count_waited(base::Duration time, std::uint64_t done) {
        waiting.add(whole_microseconds(time), done > 0 ? 1 : 0);
        late += done;
    }
    // The number of envelopes that didn't wait, and whose time count_turn() hasn't counted yet.
    std::uint64_t unmeasured(const Counters& counters) const {
        return counters.done() - late - counted;
    }
    void count_turn(base::Duration time, const Counters& counters) {
        const std::uint64_t handled = unmeasured(counters);
        forwarding.add(whole_microseconds(time), handled);
        counted += handled;
    }
    static std::uint64_t whole_microseconds(base::Duration time) {
        return static_cast<std::uint64_t>(std::max<std::int64_t>(0, base::to_microseconds(time)));
    }

    Histogram<14> forwarding{{5, 10, 25, 50, 100, 250, 500, 1'000, 2'500, 5'000, 10'000, 25'000,
                              100'000, 1'000'000}};  // microseconds
    Histogram<8> waiting{{1'000, 5'000, 25'000, 100'000, 250'000, 1'000'000, 5'000'000,
                          30'000'000}};  // microseconds
    std::array<std::uint64_t, most_hops + 1> hops{};
    std::uint64_t late = 0;        // envelopes in `waiting`
    std::uint64_t counted = 0;     // envelopes in `forwarding`
    base::Instant last_transit{};  // when an envelope last went from one neighbour to another
};

}  // namespace jetway::router
