// Queue: the messages that wait for one subscriber or one feed.
//
// With `latest`, a new value takes its predecessor's place, so no topic starves. Otherwise the
// publishers and topics with the most bytes lose their oldest messages beyond limits.queue. Either
// way, the topic's next message says how many were skipped.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <unordered_map>
#include <vector>

#include "router/topics/turns.h"

namespace jetway::router::topics {

class Queue {
public:
    using Entry = QueueEntry;
    using Outcome = std::uint64_t QueueCounts::*;

    Queue(Context& context, bool is_latest)
        : context_(context), is_latest_(is_latest), skipped_(context) {}
    ~Queue();

    void push(const MessagePtr& message, ReaderId reader, Missed missed);
    void push_marker(ReaderId reader, std::uint64_t horizon) {
        entries_.push_back({nullptr, reader, horizon, context_.now});
        turns_.reset();
    }
    // Without `latest`: if the queue is congested, this brings the reader whose turn it is to the front.
    void take_turns();

    std::size_t size() const { return entries_.size(); }
    const Entry* front() const { return entries_.empty() ? nullptr : &entries_.front(); }
    Entry pop(Outcome outcome) { return remove(entries_.begin(), outcome); }
    // Takes another reader's entry of the message that was just popped, so that it is sent once.
    std::optional<Entry> pop_copy(const Message& message);

    // With `latest`: removes values that their reader will fetch from the store again.
    void withdraw_if(const std::function<bool(const Entry&)>& is_withdrawn);
    void cancel_if(const std::function<bool(ReaderId)>& has_ended);
    void remove_evicted();

    // The drops that each reader has not been told of, here or before this router.
    std::map<ReaderId, std::uint64_t> untold_drops;
    Report::Receiver report() const;

private:
    using Place = std::list<Entry>::iterator;

    void count(Outcome outcome) {
        ++(counts_.*outcome);
        ++(context_.counters.queues.*outcome);
    }
    Place find(const Message& like, ReaderId reader, bool is_gone);
    bool replace(const MessagePtr& message, ReaderId reader, Missed missed);
    Entry remove(Place place, Outcome outcome);
    void drop_if(const std::function<bool(const Entry&)>& is_dropped);
    void shorten();

    Context& context_;
    bool is_latest_;
    std::list<Entry> entries_;
    std::multimap<std::uint64_t, Place> by_key_;  // with `latest`
    std::optional<Turns> turns_;                  // from a congestion until the queue is empty
    std::size_t bytes_ = 0;
    std::size_t largest_ = 0;  // since it was last empty
    Tallies<Missed> skipped_;  // of the topics that have no later message here
    // By source: the last serial whose drop found no room there.
    std::map<ReaderId, std::uint64_t> untallied_until_;
    QueueCounts counts_;
    base::Instant dropped_at_ = base::Instant::min();
};

}  // namespace jetway::router::topics
