// ClientWork: the jobs that a client has in progress (docs/protocol.md, "Work in progress").
//
// A client with a session reports them. For all clients, the router also counts requests and
// answers. That is a guess, but it needs no help from a client that is too busy to talk.
#pragma once

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/time.h"
#include "envelope/work.h"

namespace jetway::router {

class ClientWork {
public:
    // A request without a timeout counts for so long.
    static constexpr base::Duration open_ended_timeout = std::chrono::hours(1);

    // Call it for each envelope that one of the client's services gets.
    void on_delivered(const envelope::EnvelopeView& view, base::Instant now) {
        ++delivered_;
        if (view.id.empty() || view.is_answer()) {
            return;
        }
        if (owed(now) == 0) {
            owed_ = 0;
            owed_since_ = now;
            owed_until_ = {};
        }
        ++owed_;
        if (view.timeout_ms > 0) {
            owed_until_ = std::max(owed_until_, now + std::chrono::milliseconds(view.timeout_ms));
        } else if (answers_requests_) {
            owed_until_ = std::max(owed_until_, now + open_ended_timeout);
        }
    }
    void on_answer() {
        owed_ -= owed_ > 0 ? 1 : 0;
        answers_requests_ = true;
    }
    // A listener may ignore requests. This says that the client is none.
    void expect_answers() { answers_requests_ = true; }

    // The guess: how many answers it owes, since when it has owed some, and until when they are due.
    std::uint64_t owed(base::Instant now) const { return now < owed_until_ ? owed_ : 0; }
    base::Instant owed_since() const { return owed_since_; }
    base::Instant owed_until() const { return owed_ > 0 ? owed_until_ : base::Instant{}; }

    // Returns true if the router shall send WORK now.
    bool begin_asking(bool even_if_idle = false) {
        if (delivered_when_asked_ || (!even_if_idle && is_report_current() && reported_.empty())) {
            return false;
        }
        delivered_when_asked_ = delivered_;
        return true;
    }
    // Returns true for the report that a client sends when it connects again.
    bool on_report(const envelope::WorkReport& report, base::Instant now) {
        const bool is_first = reported_at_ == base::never && !report.is_asked && delivered_ == 0;
        if (report.is_asked && delivered_when_asked_) {
            delivered_when_reported_ = *std::exchange(delivered_when_asked_, std::nullopt);
        }
        finished_ = report.finished;
        reported_ = report.services;
        unsent_ = report.unsent;
        reported_at_ = now;
        return is_first;
    }
    // False if the client has got a job that its last report doesn't know.
    bool is_report_current() const { return delivered_when_reported_ == delivered_; }
    const std::vector<envelope::WorkReport::Service>& reported() const { return reported_; }
    base::Instant reported_at() const { return reported_at_; }
    std::uint64_t finished() const { return finished_; }
    const std::vector<envelope::WorkReport::Service>& unsent() const { return unsent_; }
    bool is_asked() const { return delivered_when_asked_.has_value(); }
    std::uint64_t delivered() const { return delivered_; }
    // Returns nothing unless the last report knows the first `delivered` jobs.
    std::optional<std::uint64_t> jobs_of(std::string_view service, std::uint64_t delivered) const {
        const auto found =
            std::ranges::find(reported_, service, &envelope::WorkReport::Service::name);
        return delivered_when_reported_ < delivered
                   ? std::nullopt
                   : std::optional(found != reported_.end() ? found->count : 0);
    }

private:
    std::uint64_t delivered_ = 0;
    std::uint64_t owed_ = 0;
    base::Instant owed_since_{};
    base::Instant owed_until_{};
    bool answers_requests_ = false;

    std::optional<std::uint64_t> delivered_when_asked_;
    std::uint64_t delivered_when_reported_ = 0;
    std::vector<envelope::WorkReport::Service> reported_;
    std::vector<envelope::WorkReport::Service> unsent_;
    base::Instant reported_at_ = base::never;
    std::uint64_t finished_ = 0;
};

}  // namespace jetway::router
