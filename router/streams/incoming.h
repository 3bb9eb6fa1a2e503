// Incoming: one direction of a stream, at the end that receives it. It finds the bytes that come
// next, and says how many more the sender may send.
//
//     0 ─────── passed on ─────── received ─────── promised
//       the program has them │ unread │  the window  │  refused
//
// Promises: take() returns every byte once and in order, whatever was lost, repeated or late.
// Left to others: the bytes themselves. They go to the program at once, and are not kept here.
#pragma once

#include <algorithm>
#include <optional>

#include "router/streams/outgoing.h"

namespace jetway::streams {

class Incoming {
public:
    struct Fresh {
        base::ByteView bytes;
        bool end = false;         // the direction ends after them
        std::size_t dropped = 0;  // bytes for which there was no room
    };
    // Returns the part of the message that comes next, but at most `room` bytes. The sender will
    // send the rest again.
    Fresh take(const Message& message, std::size_t room);

    // The program has taken so many of the bytes.
    void passed_on(std::size_t bytes) { unread_ -= std::min(bytes, unread_); }

    // Sets `received`, `window` and the flag `gap` of the next message. `limit` is how many unread
    // bytes this end may have at the moment. After sending the message, call on_sent().
    void next(Message& message, std::size_t limit) const;
    void on_sent(const Message& message);

    // True if the sender should know that the window has become larger.
    bool has_news(std::size_t limit) const {
        return !ended_ && received_ + window(limit) >= told_ + limit / 2;
    }
    bool has_gap() const { return gap_; }
    // True if the other program has ended its side, and all bytes from it were returned.
    bool is_done() const { return ended_; }

    std::size_t unread() const { return unread_; }
    std::uint64_t size() const { return received_ - (ended_ ? 1 : 0); }

private:
    std::size_t window(std::size_t limit) const { return limit > unread_ ? limit - unread_ : 0; }

    std::uint64_t received_ = 0;  // the end of the direction counts like one more byte
    std::size_t unread_ = 0;
    std::uint64_t told_ = least_window;      // where the window ends, as we said last
    std::uint64_t promised_ = least_window;  // the highest `told_` so far
    std::optional<std::uint64_t> early_;     // the latest message that came after a gap
    bool gap_ = false;                       // the other end must be told about a gap
    bool ended_ = false;
};

}  // namespace jetway::streams
