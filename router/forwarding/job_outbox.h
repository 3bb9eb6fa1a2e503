// JobOutbox: this router's large jobs and answers that wait for room on their link. They leave room
// there for other traffic, and none is refused for its size. JobKeeper limits their number.
#pragma once

#include <list>

#include "router/backpressure/backpressure.h"

namespace jetway::router {

class JobOutbox {
public:
    // All of these must outlive this object.
    JobOutbox(const terminal::Options& options, const NeighbourTable& neighbours,
              const Backpressure& backpressure)
        : options_(options), neighbours_(neighbours), backpressure_(backpressure) {}

    // Returns false if the envelope can take that link now.
    bool keeps(const Transit& transit, const Neighbour& next, base::Instant now);
    // Passes the envelopes to `send` whose link has room by now, or has ended.
    void release(const std::function<void(Transit&)>& send, base::Instant now);
    std::deque<WaitingQueue::Entry> take_if(const WaitingQueue::Filter& is_wanted);
    std::size_t size() const { return waiting_.size(); }

private:
    struct Waiting {
        WaitingQueue::Entry entry;
        LinkId link = 0;
    };

    bool has_room(const Transit& transit, std::string_view machine, const Neighbour& next) const;

    const terminal::Options& options_;
    const NeighbourTable& neighbours_;
    const Backpressure& backpressure_;
    std::list<Waiting> waiting_;
};

}  // namespace jetway::router
