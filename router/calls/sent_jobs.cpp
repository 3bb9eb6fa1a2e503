#include "router/calls/sent_jobs.h"

#include "envelope/digest.h"

namespace jetway::router {

std::uint64_t SentJobs::fingerprint_of(const envelope::EnvelopeView& job) {
    return envelope::first_of_sha256(job.data) +
           envelope::first_of_sha256(base::as_bytes(job.source));
}

void SentJobs::add(WaitingQueue::Entry job, const std::string& machine, std::size_t bytes_max,
                   base::Instant now) {
    expire(now);
    bytes_ += sent_.emplace_back(Sent{std::move(job), machine, now + lifetime}).bytes();
    while (bytes_ > bytes_max && sent_.size() > 1) {
        drop_oldest();
    }
}

std::optional<WaitingQueue::Entry> SentJobs::take(std::string_view machine,
                                                  const envelope::RequestKey& request,
                                                  std::uint64_t fingerprint,
                                                  bool may_be_protected) {
    for (auto one = sent_.end(); one != sent_.begin();) {
        const envelope::EnvelopeView view = (--one)->job.view();
        if (one->machine == machine && envelope::RequestKey(view.answer_to(), view.id) == request &&
            (may_be_protected || !one->job.transit.is_protected) &&
            fingerprint_of(view) == fingerprint) {
            bytes_ -= one->bytes();
            WaitingQueue::Entry job = std::move(one->job);
            sent_.erase(one);
            return job;
        }
    }
    return std::nullopt;
}

void SentJobs::expire(base::Instant now) {
    while (!sent_.empty() && sent_.front().expires <= now) {
        drop_oldest();
    }
}

void SentJobs::drop_oldest() {
    bytes_ -= sent_.front().bytes();
    sent_.pop_front();
}

}  // namespace jetway::router
