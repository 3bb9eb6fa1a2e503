#include "router/forwarding/job_outbox.h"

#include <algorithm>

namespace jetway::router {

// As in Transmitter, the largest envelope doesn't count.
bool JobOutbox::has_room(const Transit& transit, std::string_view machine,
                         const Neighbour& next) const {
    const std::size_t others = next.kept_bytes() - next.fair_queue.largest() +
                               std::min(next.fair_queue.largest(), transit.body.size());
    return others <= std::min(options_.queue, options_.unacknowledged / 2) * 3 / 4 &&
           backpressure_.held().find(
               machine, envelope::split_address(transit.view.destination).service) == nullptr;
}

bool JobOutbox::keeps(const Transit& transit, const Neighbour& next, base::Instant now) {
    if (transit.body.size() < FairQueue::large || transit.hold.was_held ||
        has_room(transit, transit.pin, next)) {
        return false;
    }
    waiting_.push_back({WaitingQueue::Entry::sharing(transit, now), next.id});
    return true;
}

void JobOutbox::release(const std::function<void(Transit&)>& send, base::Instant now) {
    auto one = waiting_.begin();
    for (std::size_t left = waiting_.size(); left > 0; --left) {
        const Neighbour* next = neighbours_.find(one->link);
        if (next != nullptr && !has_room(one->entry.transit, one->entry.pin, *next)) {
            ++one;
            continue;
        }
        WaitingQueue::Entry entry = std::move(one->entry);
        one = waiting_.erase(one);
        send(entry.ready(now));
    }
}

std::deque<WaitingQueue::Entry> JobOutbox::take_if(const WaitingQueue::Filter& is_wanted) {
    std::deque<WaitingQueue::Entry> taken;
    for (auto one = waiting_.begin(); one != waiting_.end();) {
        if (is_wanted(one->entry)) {
            taken.push_back(std::move(one->entry));
            one = waiting_.erase(one);
        } else {
            ++one;
        }
    }
    return taken;
}

}  // namespace jetway::router
