// DuplicateWatch: keeps the promise that an envelope without POSSIBLE_DUPLICATE is new to this machine.
//
// The marked copy from a suspect link can overtake its original, which arrives when the link
// recovers. So the last router remembers the marked envelopes, and marks their originals, too.
#pragma once

#include <algorithm>
#include <functional>

#include "router/connections/options.h"
#include "router/forwarding/recent_digests.h"
#include "router/forwarding/transit.h"

namespace jetway::router {

// An original can wait on its suspect link for `dead_after`, and then in queues.
inline base::Duration original_lifetime(const Options& options) {
    return options.terminal.dead_after + std::chrono::seconds(60);
}

class DuplicateWatch {
public:
    // Call it for each envelope to a service.
    void check(Transit& transit, const Options& options, base::Instant now) {
        if (transit.is_possible_duplicate()) {
            marked_.add(digest_of(transit.view), original_lifetime(options), now);
        } else if (has_seen_copy(transit.view, now)) {
            transit.flags |= envelope::flag::possible_duplicate;
        }
    }
    bool has_seen_copy(const envelope::EnvelopeView& view, base::Instant now) {
        return !empty() && marked_.contains(digest_of(view), now);
    }
    bool empty() const { return marked_.empty(); }

private:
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

    RecentDigests marked_;
};

}  // namespace jetway::router
