#include "router/transit/transit.h"

#include <algorithm>
#include <utility>

namespace jetway::router {

namespace {

std::size_t cost_of(std::size_t body) {
    return WaitingQueue::entry_overhead + body;
}

}  // namespace

base::ByteView Transit::join_in_place(base::ByteView head, base::ByteView rest) const {
    if (!has_headroom || owner == nullptr || owner->use_count() != 1) {
        return {};
    }
    const std::span<std::uint8_t> buffer(**owner);
    if (head.size() + rest.size() > buffer.size() ||
        buffer.last(rest.size()).data() != rest.data()) {
        return {};
    }
    const std::span<std::uint8_t> joined = buffer.last(head.size() + rest.size());
    std::ranges::copy(head, joined.begin());
    return joined;
}

void WaitingQueue::count(std::size_t body) {
    bytes_ += cost_of(body);
    large_bytes_ += terminal::Options::is_large(body) ? cost_of(body) : 0;
}

void WaitingQueue::uncount(std::size_t body) {
    bytes_ -= cost_of(body);
    large_bytes_ -= terminal::Options::is_large(body) ? cost_of(body) : 0;
}

bool WaitingQueue::add(const Transit& transit, std::size_t most, base::Instant now) {
    const std::size_t size = transit.body.size();
    if (bytes_ - uncounted_for(size) + cost_of(size) > most) {
        return false;
    }
    count(size);
    if (next_expiry_) {
        next_expiry_ = std::min(*next_expiry_, transit.expires);
    }
    Entry& entry = entries_.emplace_back();
    entry.transit = transit;
    entry.pin = transit.pin;
    entry.body = std::make_shared<base::Bytes>(transit.body.begin(), transit.body.end());
    entry.since = now;
    entry.transit.parsed = false;
    entry.transit.view = {};
    entry.transit.body = *entry.body;
    entry.transit.pin = {};
    if (transit.job.role == JobRole::outcome) {  // it has passed OutcomeGate
        entry.transit.job.role = JobRole::none;
    }
    entry.transit.owner = nullptr;
    return true;
}

void WaitingQueue::put_back(Entry entry) {
    count(entry.body->size());
    next_expiry_.reset();
    const auto place = std::ranges::upper_bound(
        entries_, entry.transit.arrived, {}, [](const Entry& one) { return one.transit.arrived; });
    entries_.insert(place, std::move(entry));
}

void WaitingQueue::move_to_front(std::size_t index) {
    if (index < entries_.size()) {
        std::rotate(entries_.begin(), entries_.begin() + static_cast<std::ptrdiff_t>(index),
                    entries_.end());
    }
}

std::deque<WaitingQueue::Entry> WaitingQueue::take_all() {
    bytes_ = large_bytes_ = 0;
    next_expiry_.reset();
    return std::exchange(entries_, {});
}

std::deque<WaitingQueue::Entry> WaitingQueue::take_some(std::size_t bytes) {
    std::deque<Entry> taken;
    std::size_t size = 0;
    while (!entries_.empty() && size < bytes) {
        size += cost_of(entries_.front().body->size());
        taken.push_back(take_at(0));
    }
    return taken;
}

std::deque<WaitingQueue::Entry> WaitingQueue::take_expired(base::Instant now) {
    if (now < next_expiry()) {
        return {};
    }
    return take_if([now](const Entry& entry) { return entry.transit.expires <= now; });
}

std::deque<WaitingQueue::Entry> WaitingQueue::take_if(const Filter& is_wanted) {
    next_expiry_.reset();
    std::deque<Entry> taken;
    std::deque<Entry> rest;
    for (Entry& entry : entries_) {
        const bool wanted = is_wanted(entry);
        if (wanted) {
            uncount(entry.body->size());
        }
        (wanted ? taken : rest).push_back(std::move(entry));
    }
    entries_ = std::move(rest);
    return taken;
}

base::Instant WaitingQueue::next_expiry() const {
    if (!next_expiry_) {
        next_expiry_ = base::never;
        for (const Entry& entry : entries_) {
            next_expiry_ = std::min(*next_expiry_, entry.transit.expires);
        }
    }
    return *next_expiry_;
}

Transit returned_transit(const envelope::Frame& frame, base::Instant now) {
    Transit transit;
    transit.origin = Origin::router;
    transit.has_left = true;
    // Only this router's own envelopes leave with that flag.
    transit.is_protected = (frame.flags & envelope::flag::is_protected) != 0;
    transit.trust = transit.is_protected ? Trust::local : Trust::link;
    transit.flags = frame.flags & envelope::flag::all;
    transit.hops = static_cast<std::uint8_t>(frame.hops + 1);  // as before it was sent
    transit.pin = frame.pin;
    transit.body = frame.body;
    transit.owner = frame.owner;
    transit.arrived = now;
    return transit;
}

WaitingQueue::Entry WaitingQueue::take_at(std::size_t index) {
    const auto wanted = entries_.begin() + static_cast<std::ptrdiff_t>(index);
    std::rotate(entries_.begin(), wanted, wanted + 1);
    Entry taken = std::move(entries_.front());
    entries_.pop_front();
    uncount(taken.body->size());
    if (entries_.empty()) {  // until then, an early expiry costs less than a search
        next_expiry_.reset();
    }
    return taken;
}

}  // namespace jetway::router
