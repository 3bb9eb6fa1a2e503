// JobKeeper: gives every job of a pool exactly one outcome. A router has up to three roles for a job:
//
//   the caller's router         the worker's router          the receiver's router
//   OwnedJobs ── job, queries ─► JobAttempts
//             ◄─ states ───────  KeptAnswers ── answer ────► OutcomeGate
//             ◄───────────────────────────────◄─ receipts ──
//
// The caller's router owns a job, and sends one *attempt* at a time:
//
//              grant            arrives        slot           answer           receipt
//   waiting ──────► in transit ──────► queued ──────► running ──────► finished ──────► delivered
//    ▲   ▲              │                │              │                │
//    │   └── returned ◄─┴────────────────┘              │                └─► undeliverable ─► error
//    │       (it has not begun)                         ▼
//    └────────────── if `reruns` are left ──────────── lost ──► otherwise an error
//
// If the worker's router falls silent in any state, the attempt is *presumed lost*. It goes on if that
// router returns before the job has run again. A worker can outlive its router. Its job is then
// *unclaimed*, until the owner describes it to the next router.
//
// This class passes envelopes, refusals and notes to these parts, and keeps their time.
// Left to WorkerPools: the jobs that wait for a slot.
#pragma once

#include "router/jobs/job_attempts.h"
#include "router/jobs/owned_jobs.h"

namespace jetway::router {

// A router that stops hands this state to its successor.
struct KeptJobs {
    std::vector<std::uint64_t> incarnations{};
    OwnedJobs::Stored owned{};
    JobAttempts::Stored attempts{};
    std::vector<KeptAnswer> answers{};
    std::vector<JobId> concluded{};
    OutcomeFates::Stored fates{};
};

class JobKeeper {
public:
    // All references, also those in `peers`, must outlive this object.
    JobKeeper(JobPeers peers, const ConnectionTable& connections, PoolJobs& running,
              Counters& counters, JobAttempts::Cancel cancel, base::Instant now);
    JobKeeper(const JobKeeper&) = delete;
    JobKeeper& operator=(const JobKeeper&) = delete;

    // For an envelope with a tag that has come to this machine. Returns true if it is a job that
    // shall go on to its pool. `body` then holds it without the tag.
    bool on_tagged(Transit& transit, std::shared_ptr<base::Bytes>& body, base::Instant now);
    // Returns false if it has ignored a search, as it does when the sender has its share of attempts.
    bool on_notes(const Transit& notice, base::Instant now);
    // An envelope waits in a queue here. Returns false if it is a job or an answer of this router
    // that nobody wants any more.
    bool on_carried(base::ByteView body, base::Instant now);
    // An owner has spoken of an attempt that has not arrived.
    struct Announced {
        std::string machine;
        JobId attempt = 0;
        std::string service;
        bool is_coming = false;
        GrantNumber grant = 0;
    };
    std::vector<Announced> take_announced() { return std::exchange(announced_, {}); }
    // A worker's router sends an answer without a tag if it is very large, or if that router has lost
    // the ticket. This ends the request, so that it gets no second outcome.
    void on_untagged_answer(const Transit& answer, base::Instant now);
    // The owner of a watched job has stopped, and has not come back.
    void fail_for_owner(const PoolJob& job, const envelope::ErrorFields& error, base::Instant now);
    // The policy's timeout of a job is over, and its receiver gets that error.
    void on_timed_out(const envelope::RequestKey& request);

    // Refuser calls these two for a parsed envelope with a role or a tag. If absorbs() returns true,
    // the envelope will be sent again, and nobody gets an error. take_error() returns false if
    // Refuser has to send the error itself. `to` is empty if no error may be sent.
    bool absorbs(const Transit& transit, Refusal refusal, std::string_view why, base::Instant now);
    bool take_error(const Transit& transit, std::string_view to, envelope::ErrorFields& error,
                    base::Instant now);

    // The routes or the clients have changed.
    void on_change() { has_changed_ = !is_empty(); }
    // Returns true if a job may have ended. The route table must be up to date.
    bool turn(base::Instant now);
    base::Instant next_deadline() const;
    // True if answers need the general path, and not the shortcut.
    bool is_busy() const { return !owned_.jobs().empty() || !answers_.empty() || gate_.size() > 0; }

    // True if nothing has happened that the end of a turn must see.
    bool is_idle() const {
        return !has_heard_ && !peers_.has_own() && peers_.flush_at() == base::never;
    }

    void stop(base::Instant now);
    KeptJobs store();
    void restore(KeptJobs kept, base::Duration shift, base::Instant now);

    JobPeers& peers() { return peers_; }
    const JobPeers& peers() const { return peers_; }
    OwnedJobs& owned() { return owned_; }
    const OwnedJobs& owned() const { return owned_; }
    JobAttempts& attempts() { return attempts_; }
    const JobAttempts& attempts() const { return attempts_; }
    const KeptAnswers& answers() const { return answers_; }
    OutcomeGate& gate() { return gate_; }
    const OutcomeGate& gate() const { return gate_; }

private:
    bool is_empty() const {
        return owned_.attempts().empty() && attempts_.all().empty() && answers_.empty() &&
               gate_.size() == 0 && !gate_.fates().awaits_any();
    }
    void on_note(const JobPeer& from, const JobNote& note, base::Instant now);
    void review(base::Instant now);

    JobPeers peers_;
    OutcomeGate gate_{peers_};
    KeptAnswers answers_;
    OwnedJobs owned_;
    JobAttempts attempts_;
    std::vector<Announced> announced_;
    base::Instant beat_at_ = base::never;
    base::Instant loss_at_ = base::never;
    bool has_changed_ = false;
    bool has_heard_ = false;  // since the last turn
    bool is_stopped_ = false;
};

}  // namespace jetway::router
