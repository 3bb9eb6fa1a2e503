// JobAttempts: the attempts that owners have sent to this machine's workers. It tells each owner
// their states, until the owner says that they can be forgotten.
//
// Promises: no attempt starts twice, or after this router has said that it never arrived.
//
// A worker outlives a router that is killed, and the next router knows no tickets. The answers of
// such a worker are *unclaimed*. They wait a moment for an owner to describe their job in a `search`.
#pragma once

#include <deque>

#include "router/jobs/kept_answers.h"
#include "router/jobs/pool_jobs.h"

namespace jetway::router {

struct JobAttempt {
    JobTicket ticket{};
    JobRequest request{};
    // The reply to a query. It is `absent` while the job's worker may still connect again.
    JobNote::Verb state = JobNote::Verb::queued;
    std::string text{};  // the worker while it runs, or why it has failed
    bool has_alias = false;
    bool is_cancelled = false;
    bool is_disowned = false;
    base::Instant asked_at{};

    base::Bytes worker_id() const { return has_alias ? alias_of(ticket.attempt) : request.id; }
};

class JobAttempts {
public:
    static constexpr std::size_t size_max = 2 * PoolJobs::size_max;
    // Tells a worker of this machine that no answer is wanted.
    using Cancel = std::function<void(const PoolJob& job, base::Instant now)>;

    // An answer without a ticket, or a ticket whose worker has vanished and may yet answer.
    struct Unmatched {
        std::uint64_t request = 0;  // the hash of its key
        std::string service;
        JobId id = 0;
        base::Instant since{};
    };
    struct Stored {
        std::map<JobId, JobAttempt> attempts;
        std::vector<JobId> seen;
        std::deque<Unmatched> unclaimed;
        std::deque<Unmatched> late_answers;
    };

    // All of these must outlive this object.
    JobAttempts(JobPeers& peers, KeptAnswers& answers, PoolJobs& running, Cancel cancel,
                base::Instant now)
        : peers_(peers),
          answers_(answers),
          running_(running),
          cancel_(std::move(cancel)),
          started_at_(now) {}

    // Returns false if the job must be dropped. `job` has no tag any more.
    bool admit(Transit& job, const JobTicket& ticket, base::Instant now);
    // The same before a worker gets it. If the job's body has to change, `body` holds the new one.
    bool start(Transit& job, std::shared_ptr<base::Bytes>& body, const std::string& service,
               const Connection& worker, base::Instant now);
    void on_returned(JobId attempt, base::Instant now);
    // This router refuses the job. Returns how to keep the error, if an owner waits for it.
    std::optional<KeptAnswer> on_refused(JobId attempt);
    void on_answer(Transit& answer, base::Instant now);
    void on_unclaimed(Transit& answer, base::Instant now);
    // Every process of this machine has got a signal to stop. Jobs that fail of it count as given up.
    void on_all_signalled(base::Instant now);
    // Returns false if the job has no owner. `error` goes to the receiver if the owner is gone.
    bool on_lost(const PoolJob& job, const envelope::ErrorFields& error, base::Instant now);
    // The attempt's answer has been delivered or given up, or its time is long over.
    void on_ended(JobId attempt, std::string_view failure, std::string_view receiver,
                  base::Instant now);

    void on_note(const JobPeer& from, const JobNote& note, base::Instant now);
    void review(bool is_beat, base::Instant now);

    Stored store() const { return {attempts_, seen_.all(), unclaimed_, late_answers_}; }
    void restore(Stored stored, base::Duration shift, base::Instant now);
    const std::map<JobId, JobAttempt>& all() const { return attempts_; }

private:
    static void add_to(std::deque<Unmatched>& list, Unmatched one);
    static JobId take_from(std::deque<Unmatched>& list, const envelope::RequestKey& request,
                           std::string_view service, base::Instant now);

    JobAttempt* find(JobId attempt);
    KeptAnswer outcome_of(const JobAttempt& attempt) const;
    KeptAnswer unclaimed_answer(const envelope::RequestKey& request, std::string_view service,
                                base::Instant now);
    void set_state(JobAttempt& attempt, JobNote::Verb state, std::string_view text,
                   base::Instant now);
    void report(const JobAttempt& attempt, base::Instant now);
    void cancel(JobAttempt& attempt, base::Instant now);
    void on_caller_absent(JobAttempt& attempt, base::Instant now);
    bool take_place(std::string_view owner, std::size_t places);
    void on_search(const JobPeer& from, const JobNote& note, base::Instant now);
    bool adopts(JobAttempt& attempt, base::Instant now);
    void expect_late_answer(const JobAttempt& attempt, base::Instant now);
    void drop(Transit& answer, base::Instant now);

    JobPeers& peers_;
    KeptAnswers& answers_;
    PoolJobs& running_;
    Cancel cancel_;
    base::Instant started_at_;
    base::Instant signal_fails_until_ = base::Instant::min();

    std::map<JobId, JobAttempt> attempts_;
    // The attempts of each owner. They are counted only in a crowded table, and anew at each beat.
    std::map<std::string, std::size_t> owner_counts_;
    RecentIds seen_;
    std::deque<Unmatched> unclaimed_;
    std::deque<Unmatched> late_answers_;
};

}  // namespace jetway::router
