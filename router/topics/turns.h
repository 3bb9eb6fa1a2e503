// Turns: shares a congested feed among its readers, so that each gets the same number of bytes
// (start-time fair queueing). A reader's own messages stay in order.
#pragma once

#include <deque>
#include <list>
#include <map>
#include <set>

#include "router/topics/context.h"

namespace jetway::router::topics {

class Turns {
public:
    using Place = std::list<QueueEntry>::iterator;

    explicit Turns(std::list<QueueEntry>& entries);

    void on_added(Place place);
    // Returns false if it wasn't its reader's oldest entry. This object is then of no more use.
    bool on_removed(Place place);
    // Moves the entries of the next message to the front. A message that has several readers waits
    // until it is the oldest of each, so that it is sent once, unless it has at most `light` bytes.
    void choose(std::size_t light);

private:
    struct Lane {
        std::deque<Place> places;
        std::uint64_t served = 0;  // bytes
    };
    bool is_oldest(Place place) const { return lanes_.at(place->reader).places.front() == place; }
    bool move_to_front(Place place, std::size_t light);

    std::list<QueueEntry>& entries_;
    std::map<ReaderId, Lane> lanes_;
    std::set<std::pair<std::uint64_t, ReaderId>> waiting_;  // by Lane::served
    std::uint64_t served_now_ = 0;                          // an idle reader saves up no turns
};

}  // namespace jetway::router::topics
