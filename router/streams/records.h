// What Streams remembers of each stream, and of each machine at the other end of some.
//
// The streams to one machine share a Budget, and take turns. Those that have only a few bytes to
// send go first, whatever the budget says: a key press doesn't wait for the copies of large files.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>

#include "base/result.h"
#include "router/streams/budget.h"
#include "router/streams/end.h"
#include "router/streams/window_growth.h"

namespace jetway::streams {

class Handler;

struct Peer {
    std::string machine;
    std::set<std::uint64_t> streams{};  // the numbers of our ends
    // Streams that this machine has opened: its number for each, and ours.
    std::unordered_map<std::uint64_t, std::uint64_t> asked{};

    Budget budget{};
    std::size_t under_way = 0;

    // Streams that have something to send: a few bytes, or more. Each is in one of them at most.
    std::deque<std::uint64_t> few{};
    std::deque<std::uint64_t> many{};
    bool is_listed = false;       // it has its turn among the machines
    std::uint64_t full_turn = 0;  // the last turn in which the carrier was full
    bool may_send() const {
        return !few.empty() || (!many.empty() && budget.allows_more(under_way));
    }

    // When we sent the first message after the last one that came, or `never`. Its stream may be
    // gone, so this alone proves nothing: see Streams::give_up_at().
    base::Instant silent_since = base::never;
    bool no_way = false;  // the carrier knew no way for the last message
    base::Instant sound_since{};
    bool has_sound_route = false;  // at the last deadline of one of its streams

    // Measures a round trip: it ends when all bytes before `place` have arrived.
    struct Measure {
        std::uint64_t stream = 0;  // 0 if nothing is being measured
        std::uint64_t place = 0;
    } measure{};
    void cancel_measure() {
        measure = {};
        budget.cancel_round();
    }

    bool is_leaving = false;  // it had no more streams, and is removed if that is still so
};

struct Stream {
    End end;
    Peer* peer;
    bool opened_here;
    base::Instant since;

    Handler* handler = nullptr;  // null before accept(), and when the program needs no more calls
    std::optional<base::Error> broken{};  // why the stream broke. The program will be told
    bool is_gone = false;                 // it is removed at the end of the turn
    bool has_answer = false;              // a data message has come
    bool had_no_room = false;             // the program waits for on_room()

    base::Duration outage_timeout{};  // zero: Options::patience
    bool has_outage_timeout() const {
        return outage_timeout > base::Duration{} && end.state() == End::State::open;
    }

    // When it sent the first message that is still unanswered, or `never`.
    base::Instant unanswered_since = base::never;

    // A program has reset its connection, and the bytes that it sent before are still on their way:
    // to the other end, or, if the stream is `broken`, to our program.
    struct PendingReset {
        base::Error why;
        base::Instant checked_at{};
        base::Instant progress_at{};
        std::size_t undelivered = SIZE_MAX;  // at the last check
        bool reader_sends = false;  // bytes of the program that gets the reset were discarded
    };
    std::unique_ptr<PendingReset> pending_reset{};

    // `jetway streams` shows this service and owner after the program has left.
    struct Label {
        std::string service;
        std::string owner;
    };
    std::unique_ptr<Label> label{};

    WindowGrowth window_growth{};

    // Its part of Peer::under_way, and of the memory of all streams.
    std::size_t under_way = 0;
    std::size_t held = 0;
    // The other end answers, but acknowledges nothing, because its program has reset the connection.
    // These bytes are in no queue, so they must not hold the other streams up.
    bool is_discarded = false;
    base::Instant acknowledged_at{};  // or when nothing was last under way

    // True if it is in the list of this name.
    bool in_answers = false;
    bool in_turns = false;  // Peer::few or Peer::many
    bool in_news = false;
    base::Instant deadline = base::never;
};

}  // namespace jetway::streams
