// RequestQueue: control requests that wait for their answers, and the time that answers may take.
//
//   peers take turns ──► the sources of one peer take turns ──► its requests, in order
//
// A peer is a user of this machine, an address, or a neighbour. A source is one of its connections,
// or one address behind the neighbour. So somebody who asks a lot, over many connections, delays
// only their own requests.
//
// Promises: over any longer time, answers take at most a twentieth of the router's time. After a
// quiet time they may take up to 100 ms more, but never much more than 5 ms in one turn. So
// envelopes and PINGs don't wait for them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "base/time.h"
#include "router/connections/time_share.h"

namespace jetway::router {

class RequestQueue {
public:
    static constexpr std::size_t most_of_source = 64;  // requests that wait
    static constexpr std::size_t most_of_peer = 256;
    static constexpr std::size_t most = 4'096;

    static constexpr int share = 20;  // answers take at most one part in `share` of the time
    // The time to send one byte of an answer, here and at the routers on the way.
    static constexpr base::Duration per_byte = std::chrono::nanoseconds(10);

    struct Asker {
        std::string peer;
        std::string source;
    };
    // Makes and sends the answer. Returns its size in bytes.
    using Work = std::function<std::size_t()>;

    // Returns nothing if the work waits now, or why there is no room for it. To make room, it does
    // the work of others first, if there is time.
    std::optional<std::string> add(const Asker& asker, Work work, base::Instant now);
    // Does the work that is due, as long as there is time for it.
    void run(base::Instant now);
    // Does one piece of work at once, and returns what it has cost.
    base::Duration carry_out(const Work& work);
    // When run() can go on; `never` if nothing waits.
    base::Instant next_deadline() const;

    // A clock that runs while answers are made. Without one, only the size of an answer counts.
    void set_clock(std::function<base::Instant()> clock) { clock_ = std::move(clock); }

    std::size_t waiting() const { return waiting_; }
    struct Counters {
        std::uint64_t answered = 0;
        std::uint64_t refused = 0;
        base::Duration time{};  // that the answers have taken
    };
    const Counters& counters() const { return counters_; }

private:
    struct Peer {
        std::size_t waiting = 0;
        std::deque<std::string> turns;  // the sources, the next one first
        std::map<std::string, std::deque<Work>> sources;
    };

    std::string over_limit(const Asker& asker) const;
    Work take();

    std::deque<std::string> turns_;  // the peers, the next one first
    std::map<std::string, Peer> peers_;
    std::size_t waiting_ = 0;
    std::function<base::Instant()> clock_;
    TimeShare share_{share};
    Counters counters_;
};

}  // namespace jetway::router
