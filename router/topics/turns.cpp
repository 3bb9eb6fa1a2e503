#include "router/topics/turns.h"

namespace jetway::router::topics {

namespace {

// If so many readers wait for others, the oldest entry goes.
constexpr int tried_readers_max = 16;

}  // namespace

Turns::Turns(std::list<QueueEntry>& entries) : entries_(entries) {
    for (auto at = entries.begin(); at != entries.end(); ++at) {
        on_added(at);
    }
}

void Turns::on_added(Place place) {
    Lane& lane = lanes_[place->reader];
    if (lane.places.empty()) {
        lane.served = std::max(lane.served, served_now_);
        waiting_.emplace(lane.served, place->reader);
    }
    lane.places.push_back(place);
}

bool Turns::on_removed(Place place) {
    if (!is_oldest(place)) {
        return false;
    }
    Lane& lane = lanes_.at(place->reader);
    waiting_.erase({lane.served, place->reader});
    lane.served += place->message ? place->message->size() : 0;
    lane.places.pop_front();
    if (!lane.places.empty()) {
        waiting_.emplace(lane.served, place->reader);
    }
    return true;
}

void Turns::choose(std::size_t light) {
    int tried = 0;
    for (auto at = waiting_.begin(); at != waiting_.end() && tried++ < tried_readers_max; ++at) {
        if (move_to_front(lanes_.at(at->second).places.front(), light)) {
            served_now_ = std::max(served_now_, at->first);
            return;
        }
    }
}

// The entries of one message are neighbours, and the first of them has its bytes.
bool Turns::move_to_front(Place place, std::size_t light) {
    const Message* message = place->message.get();
    auto begin = place;
    auto end = std::next(place);
    while (message != nullptr && begin != entries_.begin() &&
           std::prev(begin)->message.get() == message) {
        --begin;
    }
    while (message != nullptr && end != entries_.end() && end->message.get() == message) {
        ++end;
    }
    std::vector<Place> ready;
    auto left_behind = end;
    for (auto at = begin; at != end; ++at) {
        if (is_oldest(at)) {
            ready.push_back(at);
        } else if (left_behind == end) {
            left_behind = at;
        }
    }
    if (left_behind != end) {
        if (message->size() > light) {
            return false;
        }
        std::swap(begin->bytes, left_behind->bytes);
    }
    for (auto at = ready.rbegin(); at != ready.rend(); ++at) {
        entries_.splice(entries_.begin(), entries_, *at);
    }
    return true;
}

}  // namespace jetway::router::topics
