// RecentDigests: a set whose entries expire. When it is full, the oldest one makes room.
#pragma once

#include <cstdint>
#include <deque>
#include <unordered_set>

#include "base/time.h"

namespace jetway::router {

class RecentDigests {
public:
    static constexpr std::size_t entries_max = 262'144;

    void add(std::uint64_t digest, base::Duration lifetime, base::Instant now) {
        expire(now);
        digests_.insert(digest);
        entries_.push_back({.digest = digest, .expires = now + lifetime});
    }
    bool contains(std::uint64_t digest, base::Instant now) {
        expire(now);
        return digests_.contains(digest);
    }
    bool empty() const { return entries_.empty(); }

private:
    struct Entry {
        std::uint64_t digest = 0;
        base::Instant expires{};
    };

    void expire(base::Instant now) {
        while (!entries_.empty() &&
               (entries_.front().expires <= now || entries_.size() >= entries_max)) {
            digests_.erase(digests_.find(entries_.front().digest));
            entries_.pop_front();
        }
    }

    std::deque<Entry> entries_;
    std::unordered_multiset<std::uint64_t> digests_;
};

}  // namespace jetway::router
