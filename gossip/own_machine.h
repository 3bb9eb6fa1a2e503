// OwnMachine: the sequence number of this machine's own route, and when its catalog gets a new
// incarnation because of what others say about us.
//
// Only the machine itself may raise its numbers. It does so in two cases:
//   - A neighbour asks for a newer sequence number (RFC 8966, 3.8.1.2); at most once in 100 ms.
//   - The mesh knows a higher number than ours: see Overtaker.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/time.h"

namespace jetway::gossip {

inline constexpr std::uint64_t max_jump = std::uint64_t{1} << 32U;
inline constexpr base::Duration raise_interval = std::chrono::milliseconds(100);

// True if the jump from `from` to `to` is too large to be real.
inline bool jumps(std::uint64_t from, std::uint64_t to) {
    return to > from && to - from > max_jump;
}

// Overtaker: decides when to continue above a higher number that the mesh knows. Until we do, the
// mesh ignores what we say.
//
// After a restart this happens once, and we continue at once. If it happens again, another machine
// has our name, or a neighbour lies. Then we wait longer each time, from 100 ms to 10 s. So two
// machines with one name don't keep the mesh busy, and when only one is left, it is soon known.
class Overtaker {
public:
    // A higher number than ours came. Returns true if we have overtaken another one lately.
    bool hear(std::uint64_t number, base::Instant now);
    // The number to continue above, if it is time for that.
    std::optional<std::uint64_t> take(base::Instant now);
    // Leaves the number that was heard to the other machine.
    void concede() { heard_.reset(); }
    base::Instant due() const { return heard_ ? next_ : base::never; }

    // True once in 60 s: report now that another machine has our name.
    bool may_report(base::Instant now);

private:
    std::optional<std::uint64_t> heard_;  // the highest number since take()
    base::Instant heard_at_ = base::Instant::min();
    base::Duration wait_{};
    base::Instant next_ = base::Instant::min();
    std::optional<base::Instant> reported_;
};

class OwnMachine {
public:
    std::uint64_t sequence() const { return sequence_; }

    // A neighbour asks for at least `sequence`. Returns true if the number grew at once; otherwise
    // it grows at due(). A new number reaches every router, so it is rarer with Pace's `pause`.
    bool request(std::uint64_t sequence, base::Instant now, base::Duration pause = {});
    // Returns true if the number grew.
    bool on_deadline(base::Instant now, base::Duration pause = {});
    base::Instant due() const;

    void jump_past(std::uint64_t sequence) { sequence_ = std::max(sequence_, sequence + 1); }

    Overtaker sequences;
    Overtaker incarnations;

private:
    std::uint64_t sequence_ = 1;
    std::uint64_t wanted_ = 0;
    base::Instant raise_at_ = base::Instant::min();  // the earliest time to raise it again
};

}  // namespace jetway::gossip
