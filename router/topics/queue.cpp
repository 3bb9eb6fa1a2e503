#include "router/topics/queue.h"

namespace jetway::router::topics {

namespace {

constexpr std::size_t queue_entry_bytes = 128;
constexpr std::size_t spare_entries_max = 4'096;
constexpr base::Duration congested_after = std::chrono::milliseconds(100);
// A message is worth a second copy if it can overtake one that is so many times larger.
constexpr std::size_t heavy_factor = 8;
// The front of a longer queue has left the processor's cache.
constexpr std::size_t cached_entries_max = 256;

// Each step reads only what the call for the previous entry has fetched.
void prefetch_after(std::list<QueueEntry>::iterator at, std::list<QueueEntry>::iterator end) {
    for (const auto step : {&Message::prefetch_bytes, &Message::prefetch_fields}) {
        ++at;
        if (at == end || !at->message) {
            return;
        }
        std::invoke(step, *at->message);
    }
    if (++at != end) {
        __builtin_prefetch(&*at);
    }
}

}  // namespace

Queue::~Queue() {
    turns_.reset();
    while (!entries_.empty()) {
        pop(&QueueCounts::cancelled);
    }
}

void Queue::push(const MessagePtr& message, ReaderId reader, Missed missed) {
    count(&QueueCounts::entered);
    message->hold(queue_entry_bytes);
    if (!skipped_.empty()) {
        missed = add_missed(missed, skipped_.take(message->key() + reader).value_or(0));
    }
    if (const auto lost = untallied_until_.find(reader); lost != untallied_until_.end() &&
                                                         message->stamp.count > 1 &&
                                                         message->stamp.previous <= lost->second) {
        missed = missed_unknown;
    }
    if (is_latest_ && replace(message, reader, missed)) {
        return;
    }
    const bool is_free = is_latest_ || (!entries_.empty() && entries_.back().message == message);
    std::list<Entry>& spare = context_.spare_entries;
    if (spare.empty()) {
        entries_.emplace_back();
    } else {
        entries_.splice(entries_.end(), spare, spare.begin());
        if (spare.size() > 1) {
            __builtin_prefetch(&*std::next(spare.begin()), 1);
        }
    }
    entries_.back() = {message, reader, missed, context_.now, is_free ? 0 : message->size()};
    largest_ = std::max(bytes_ == 0 ? 0 : largest_, entries_.back().bytes);
    bytes_ += entries_.back().bytes;
    if (turns_) {
        turns_->on_added(std::prev(entries_.end()));
    }
    if (is_latest_) {
        by_key_.emplace(message->key(), std::prev(entries_.end()));
    } else if (bytes_ > widened_for(largest_, context_.options.terminal.queue)) {
        shorten();
    }
}

void Queue::take_turns() {
    if (!turns_ && entries_.front().since + congested_after <= context_.now) {
        turns_.emplace(entries_);
    }
    if (turns_) {
        turns_->choose(largest_ / heavy_factor);
    }
}

Queue::Place Queue::find(const Message& like, ReaderId reader, bool is_gone) {
    for (auto [at, end] = by_key_.equal_range(like.key()); at != end; ++at) {
        const Entry& entry = *at->second;
        if (entry.reader == reader && entry.message->is_gone() == is_gone &&
            entry.message->topic() == like.topic()) {
            return at->second;
        }
    }
    return entries_.end();
}

// `gone` never replaces a value, because the final value must arrive.
[[gnu::noinline]] bool Queue::replace(const MessagePtr& message, ReaderId reader, Missed missed) {
    const auto gone = find(*message, reader, true);
    const auto value = message->is_gone() ? entries_.end() : find(*message, reader, false);
    const auto place = value != entries_.end() ? value : gone;
    if (place == entries_.end()) {
        return false;
    }
    if (gone != entries_.end() && !message->is_gone()) {
        missed = missed_unknown;  // nobody has counted while the value was gone
    }
    if (gone != place && gone != entries_.end()) {
        remove(gone, &QueueCounts::replaced);
    }
    const bool was_published = place == value && !place->message->is_repeat;
    const Stamp& waiting = place->message->stamp;
    const bool is_same = was_published && message->is_repeat &&
                         waiting.first == message->stamp.first &&
                         waiting.count == message->stamp.count;
    place->missed =
        add_missed(add_missed(place->missed, was_published && !is_same ? 1 : 0), missed);
    (is_same ? message : std::exchange(place->message, message))->release(queue_entry_bytes);
    count(&QueueCounts::replaced);
    return true;
}

Queue::Entry Queue::remove(Place place, Outcome outcome) {
    if (entries_.size() > cached_entries_max) {
        prefetch_after(place, entries_.end());
    }
    if (turns_ &&
        (outcome != &QueueCounts::sent || entries_.size() == 1 || !turns_->on_removed(place))) {
        turns_.reset();
    }
    Entry entry = std::move(*place);
    if (entry.message) {
        count(outcome);
        entry.message->release(queue_entry_bytes);
        bytes_ -= entry.bytes;
        if (is_latest_) {
            by_key_.erase(std::find_if(by_key_.lower_bound(entry.message->key()), by_key_.end(),
                                       [place](const auto& one) { return one.second == place; }));
        }
    }
    if (std::list<Entry>& spare = context_.spare_entries; spare.size() < spare_entries_max) {
        spare.splice(spare.begin(), entries_, place);
    } else {
        entries_.erase(place);
    }
    return entry;
}

std::optional<Queue::Entry> Queue::pop_copy(const Message& message) {
    if (!entries_.empty() && entries_.front().message.get() == &message) {
        return pop(&QueueCounts::sent);
    }
    if (is_latest_ && !message.is_gone()) {
        for (auto [at, end] = by_key_.equal_range(message.key()); at != end; ++at) {
            if (at->second->message.get() == &message) {
                return remove(at->second, &QueueCounts::sent);
            }
        }
    }
    return std::nullopt;
}

void Queue::withdraw_if(const std::function<bool(const Entry&)>& is_withdrawn) {
    for (auto next = entries_.begin(); next != entries_.end();) {
        if (const auto at = next++; at->message && is_withdrawn(*at)) {
            remove(at, &QueueCounts::replaced);
        }
    }
}

void Queue::cancel_if(const std::function<bool(ReaderId)>& has_ended) {
    for (auto next = entries_.begin(); next != entries_.end();) {
        if (const auto at = next++; has_ended(at->reader)) {
            if (next != entries_.end() && next->message == at->message) {
                next->bytes += std::exchange(at->bytes, 0);
            }
            remove(at, &QueueCounts::cancelled);
        }
    }
    for (auto* by_reader : {&untold_drops, &untallied_until_}) {
        std::erase_if(*by_reader, [&](const auto& one) { return has_ended(one.first); });
    }
}

void Queue::drop_if(const std::function<bool(const Entry&)>& is_dropped) {
    struct Skipped {
        Missed missed = 0;
        ReaderId reader = 0;
        std::uint64_t serial = 0;
    };
    std::map<std::uint64_t, Skipped> skipped;
    for (auto next = entries_.begin(); next != entries_.end();) {
        const auto at = next++;
        if (at->message && is_dropped(*at)) {
            const Entry entry = remove(at, &QueueCounts::dropped);
            Skipped& one = skipped[entry.message->key() + entry.reader];
            one = {
                add_missed(add_missed(one.missed, entry.message->is_gone() ? 0 : 1), entry.missed),
                entry.reader, entry.message->stamp.serial};
            ++untold_drops[entry.reader];
            dropped_at_ = context_.now;
        } else if (at->message && !skipped.empty()) {
            if (const auto node = skipped.extract(at->message->key() + at->reader)) {
                at->missed = add_missed(at->missed, node.mapped().missed);
            }
        }
    }
    for (const auto& [key, one] : skipped) {
        if (Missed* tally = skipped_.at(key)) {
            *tally = add_missed(*tally, one.missed);
        } else {
            untallied_until_[one.reader] = std::max(untallied_until_[one.reader], one.serial);
        }
    }
}

void Queue::remove_evicted() {
    drop_if([](const Entry& entry) { return entry.message->is_evicted(); });
}

// It makes room for many messages at once, because it visits all of them. The newest one stays.
[[gnu::noinline]] void Queue::shorten() {
    Shares shares;
    for (const Entry& entry : entries_) {
        if (entry.bytes > 0) {
            shares.add(*entry.message, entry.bytes);
        }
    }
    shares.limit_to(widened_for(largest_, context_.options.terminal.queue) / 4 * 3);
    const Message* newest = entries_.back().message.get();
    bool is_dropped = false;
    drop_if([&](const Entry& entry) {
        if (entry.bytes > 0) {
            is_dropped =
                entry.message.get() != newest && shares.gives_up(*entry.message, entry.bytes);
        }
        return is_dropped;
    });
}

Report::Receiver Queue::report() const {
    return {
        .who = {},
        .filter = {},
        .is_latest = is_latest_,
        .counts = counts_,
        .oldest_wait = entries_.empty() ? base::Duration{} : context_.now - entries_.front().since,
        .dropped_at = dropped_at_};
}

}  // namespace jetway::router::topics
