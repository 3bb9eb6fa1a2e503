// SentJobs: copies of the jobs that were sent to other machines a moment ago. If the worker has left
// while its job was in flight, its router returns the job, and the copy waits for another worker.
#pragma once

#include <deque>
#include <optional>
#include <string>

#include "envelope/request_key.h"
#include "router/forwarding/transit.h"

namespace jetway::router {

class SentJobs {
public:
    // A job and its return can each wait for a restarting relay.
    static constexpr base::Duration lifetime = std::chrono::seconds(15);

    // Tells jobs apart, also hairpins without an id. Routers don't change what it is made from.
    static std::uint64_t fingerprint_of(const envelope::EnvelopeView& job);

    // The oldest copies make room, so that all have at most `bytes_max`.
    void add(WaitingQueue::Entry job, const std::string& machine, std::size_t bytes_max,
             base::Instant now);
    std::optional<WaitingQueue::Entry> take(std::string_view machine,
                                            const envelope::RequestKey& request,
                                            std::uint64_t fingerprint, bool may_be_protected);
    void expire(base::Instant now);
    base::Instant next_deadline() const {
        return sent_.empty() ? base::never : sent_.back().expires;
    }

private:
    struct Sent {
        WaitingQueue::Entry job;
        std::string machine;
        base::Instant expires;

        std::size_t bytes() const { return sizeof(Sent) + job.body->size(); }
    };
    void drop_oldest();

    std::deque<Sent> sent_;
    std::size_t bytes_ = 0;
};

}  // namespace jetway::router
