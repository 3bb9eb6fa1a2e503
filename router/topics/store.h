// A router keeps each topic's newest value, and a log, for readers that come later.
#pragma once

#include <algorithm>
#include <deque>
#include <set>
#include <vector>

#include "router/topics/message.h"

namespace jetway::router::topics {

class Values {
public:
    struct Value {
        mutable MessagePtr message;
        base::Instant began_at;            // of its first message; min() if that isn't known
        mutable bool is_confirmed = true;  // by the present feed
    };
    struct ByTopic {
        using is_transparent = void;  // NOLINT(readability-identifier-naming)
        static std::string_view of(const Value& value) { return value.message->topic(); }
        static std::string_view of(std::string_view topic) { return topic; }
        bool operator()(const auto& a, const auto& b) const { return of(a) < of(b); }
    };

    Values() = default;
    Values(const Values&) = delete;
    Values& operator=(const Values&) = delete;
    ~Values() {
        for (const Value& value : all_) {
            value.message->release_as_current(true);
        }
    }

    const std::set<Value, ByTopic>& all() const { return all_; }
    const Value* find(std::string_view topic) const {
        const auto found = all_.find(topic);
        return found != all_.end() ? &*found : nullptr;
    }
    // `known` is the result of find().
    void set(const Value* known, const MessagePtr& message, base::Instant began_at) {
        message->hold_as_current();
        if (known != nullptr) {
            std::exchange(known->message, message)->release_as_current(false);
        } else {
            all_.insert({message, began_at});
        }
    }
    MessagePtr take(const Value& value) {
        value.message->release_as_current(true);
        return all_.extract(value).value().message;
    }
    template <typename Predicate>
    std::vector<MessagePtr> take_if(const Predicate& is_taken) {
        std::vector<MessagePtr> taken;
        for (auto at = all_.begin(); at != all_.end();) {
            if (const Value& value = *at++; is_taken(value)) {
                taken.push_back(take(value));
            }
        }
        return taken;
    }

private:
    std::set<Value, ByTopic> all_;
};

class Log {
public:
    // It outlasts the timeouts of links and streams, so that the next feed can fill the gap.
    static constexpr base::Duration age_max = std::chrono::seconds(60);

    struct Entry {
        MessagePtr message;
        Missed missed = 0;
        base::Instant at;
    };

    Log() = default;
    Log(const Log&) = delete;
    Log& operator=(const Log&) = delete;
    ~Log() { trim(0, base::never); }

    const std::deque<Entry>& entries() const { return entries_; }
    void add(Entry entry, std::size_t bytes_max) {
        largest_ = std::max(entries_.empty() ? 0 : largest_, entry.message->size());
        trim(widened_for(largest_, bytes_max) - entry.message->size(), entry.at);
        entry.message->hold(sizeof(Entry));
        bytes_ += entry.message->size();
        entries_.push_back(std::move(entry));
    }
    void trim(std::size_t bytes_max, base::Instant now) {
        while (!entries_.empty() && (bytes_ > bytes_max || entries_.front().at + age_max < now)) {
            lose(entries_.front());
            entries_.pop_front();
            // The oldest messages have left the processor's cache, and new ones will reuse their memory.
            if (entries_.size() > 3 * prefetch_distance) {
                __builtin_prefetch(&entries_[3 * prefetch_distance]);
                entries_[2 * prefetch_distance].message->prefetch_fields();
                entries_[prefetch_distance].message->prefetch_bytes();
            }
        }
    }
    void remove_evicted() {
        std::erase_if(entries_, [this](const Entry& entry) {
            if (entry.message->is_evicted()) {
                lose(entry);
            }
            return entry.message->is_evicted();
        });
    }

    // It has all messages after this serial, and after this time.
    std::uint64_t lost_serial = 0;
    base::Instant lost_at = base::Instant::min();

private:
    static constexpr std::size_t prefetch_distance = 8;

    void lose(const Entry& entry) {
        lost_serial = std::max(lost_serial, entry.message->stamp.serial);
        lost_at = std::max(lost_at, entry.at + base::Duration(1));
        bytes_ -= entry.message->size();
        entry.message->release(sizeof(Entry));
    }

    std::deque<Entry> entries_;
    std::size_t bytes_ = 0;
    std::size_t largest_ = 0;  // since it was last empty
};

struct Store {
    Values values;
    Log log;
    base::Instant began_at = base::Instant::min();  // of its first message, at the source
    std::uint64_t inherited_serial = 0;             // the last one of the source's predecessor
    std::uint64_t ended_serial = 0;                 // of the newest value that has ended there
};

}  // namespace jetway::router::topics
