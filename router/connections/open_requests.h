// OpenRequests: whether a client still waits for answers. A router that stops lets them pass first.
//
// It only counts, so a late answer can be taken for the answer to another request. It sees the
// requests that have `timeoutMs`. Those to routers don't count: some of them wait on purpose.
#pragma once

#include <algorithm>

#include "base/time.h"
#include "envelope/envelope.h"

namespace jetway::router {

class OpenRequests {
public:
    void on_sent(const envelope::EnvelopeView& view, base::Instant now) {
        if (view.timeout_ms > 0 && !view.destination.starts_with("router@")) {
            // Any number of machines can answer `@*`.
            count_ = (any(now) ? count_ : 0) + (view.destination.ends_with('*') ? 65'536 : 1);
            until_ = std::max(until_, now + std::chrono::milliseconds(view.timeout_ms));
        }
    }

    void on_delivered(const envelope::EnvelopeView& view) {
        if (count_ > 0 && !view.in_reply_to.empty() &&
            (!view.error.empty() || !view.source.starts_with("router@"))) {
            --count_;
        }
    }

    bool any(base::Instant now) const { return count_ > 0 && now < until_; }

private:
    std::uint64_t count_ = 0;
    base::Instant until_{};  // when the last of them times out
};

}  // namespace jetway::router
