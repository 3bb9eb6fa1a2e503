// DuplicateWatch: keeps the promise that an envelope without POSSIBLE_DUPLICATE is no duplicate.
//
// The marked copy from a suspect link can overtake its original, which arrives when the link
// recovers. So the last router remembers the marked envelopes, and marks their originals, too.
// The original can also be refused after its copy has run. So the caller's router remembers the
// requests that it has copied, and corrects an error which says that they haven't arrived.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <unordered_set>

#include "base/time.h"
#include "envelope/request_key.h"
#include "router/forwarding/transit.h"

namespace jetway::router {

class DuplicateWatch {
public:
    static constexpr std::size_t entries_max = 262'144;

    // Call it for each envelope to a service. A marked one is remembered for `lifetime`.
    void check(Transit& transit, base::Duration lifetime, base::Instant now) {
        const bool is_marked = (transit.flags & envelope::flag::possible_duplicate) != 0;
        if (!is_marked && entries_.empty()) {
            return;
        }
        expire(now);
        const std::size_t digest = digest_of(transit.view);
        if (is_marked) {
            add(digest, now + lifetime);
        } else if (digests_.contains(digest)) {
            transit.flags |= envelope::flag::possible_duplicate;
        }
    }

    void on_copied(const envelope::RequestKey& request, base::Duration lifetime,
                   base::Instant now) {
        expire(now);
        add(request.hash(), now + lifetime);
    }
    bool was_copied(const envelope::RequestKey& request, base::Instant now) {
        expire(now);
        return digests_.contains(request.hash());
    }

    bool empty() const { return entries_.empty(); }

private:
    struct Entry {
        std::size_t digest = 0;
        base::Instant expires{};
    };

    void add(std::size_t digest, base::Instant expires) {
        digests_.insert(digest);
        entries_.push_back({.digest = digest, .expires = expires});
    }
    void expire(base::Instant now) {
        while (!entries_.empty() &&
               (entries_.front().expires <= now || entries_.size() >= entries_max)) {
            digests_.erase(digests_.find(entries_.front().digest));
            entries_.pop_front();
        }
    }

    // Routers change none of these parts. A collision only marks one envelope too many.
    static std::size_t digest_of(const envelope::EnvelopeView& view) {
        constexpr std::size_t sample_bytes = 256;
        const std::string_view data = base::as_text(view.data);
        std::size_t digest = data.size();
        for (const std::string_view part :
             {view.source, view.destination, base::as_text(view.id),
              base::as_text(view.in_reply_to), data.substr(0, sample_bytes),
              data.substr(data.size() - std::min(data.size(), sample_bytes))}) {
            digest = digest * 31 + std::hash<std::string_view>{}(part);
        }
        return digest;
    }

    std::deque<Entry> entries_;
    std::unordered_multiset<std::size_t> digests_;
};

}  // namespace jetway::router
