// StartedJobs: the jobs from other machines that workers here have begun lately. A link that ends
// can repeat an envelope, and a job is too costly to run twice.
#pragma once

#include <deque>
#include <functional>
#include <unordered_map>

#include "envelope/request_key.h"
#include "router/transit/transit.h"

namespace jetway::router {

class StartedJobs {
public:
    static constexpr base::Duration lifetime = std::chrono::minutes(1);
    static constexpr std::size_t size_max = 65'536;

    // Returns false if the job has begun before, and it or that one is marked as a possible
    // duplicate. Jobs without an id can't be told apart, so they always begin.
    bool begin(const Transit& job, base::Instant now) {
        const envelope::EnvelopeView& view = job.view;
        const envelope::RequestKey key(view.source, view.id);
        if (key == envelope::RequestKey(view.source, envelope::EnvelopeView::no_id())) {
            return true;
        }
        while (!order_.empty() && (order_.front().second <= now || order_.size() >= size_max)) {
            was_marked_.erase(order_.front().first);
            order_.pop_front();
        }
        const bool is_marked = (job.flags & envelope::flag::possible_duplicate) != 0;
        const std::uint64_t digest =
            key.hash() ^ std::hash<std::string_view>{}(base::as_text(view.data));
        const auto [before, is_new] = was_marked_.try_emplace(digest, is_marked);
        if (is_new) {
            order_.emplace_back(digest, now + lifetime);
        }
        return is_new || !(is_marked || before->second);
    }

private:
    std::unordered_map<std::uint64_t, bool> was_marked_;
    std::deque<std::pair<std::uint64_t, base::Instant>> order_;  // with when each one expires
};

}  // namespace jetway::router
