// The settings of a terminal in deployment.yml: `limits:`, and the liveness times of `gossip:`.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "base/time.h"

namespace jetway::terminal {

struct Options {
    std::size_t queue = 8U << 20U;            // limits.queue: bytes
    std::size_t unacknowledged = 16U << 20U;  // limits.unacknowledged: bytes per link
    std::uint32_t max_frame = 16U << 20U;     // limits.max_frame: bytes
    std::size_t services = 4096;              // limits.services: names per connection
    // limits.held: bytes of all envelopes that wait for held destinations.
    std::size_t held = 64U << 20U;
    // limits.hold_timeout: a HOLD ends after this time.
    base::Duration hold_timeout = std::chrono::seconds(30);
    // gossip.hello: a link in use that has sent or heard nothing for this time sends a PING.
    base::Duration hello = std::chrono::milliseconds(300);
    // gossip.dead_after: a link that has received nothing for this time is closed.
    base::Duration dead_after = std::chrono::seconds(15);
    // gossip.interval: every link sends a PING at this interval, to measure the round trip.
    base::Duration measure = std::chrono::seconds(5);
    // limits.hello_timeout: the time for the peer's HELLO.
    base::Duration hello_timeout = std::chrono::seconds(5);
    // limits.frame_timeout: the time for the rest of a frame that has begun.
    base::Duration frame_timeout = std::chrono::seconds(60);

    // A time that the deployment file gives is fixed. A default adapts to the link.
    struct Fixed {
        bool hello = false;          // else an idle link pings rarely
        bool hello_timeout = false;  // else it grows with the round trip
        bool frame_timeout = false;  // else progress restarts it
        bool hold_timeout = false;   // else progress on a link restarts it
    } fixed{};
    // This router's proposal for the time between two PINGs of an idle link; 0 for `measure`.
    base::Duration idle_interval{};
    // limits.backlog: bytes that may wait in a program for the handler of one name.
    std::size_t backlog = 10U << 20U;

    // When a queue grows above the high mark, its senders get a HOLD. When it falls below the low
    // mark, they get a RESUME. The space above the high mark is for frames that are already on
    // their way.
    std::size_t high_mark() const { return queue / 4; }
    std::size_t low_mark() const { return queue / 8; }
    static bool is_large(std::size_t size) { return size >= (256U << 10U); }
    // Each sender has one or two frames in flight, however large they are. So a queue that relies on
    // HOLD has this much more room for a large frame.
    std::size_t large_frame_room(std::size_t size) const {
        return is_large(size) ? std::min(8 * size, 6 * queue) : 0;
    }
};

}  // namespace jetway::terminal
