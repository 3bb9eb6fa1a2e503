// KeptAnswers: the outcomes of jobs that this router sends again until their receiver's router has
// confirmed them. They are the answers of its workers, and its own errors.
//
// Only the receiver's router can drop a second outcome. So if a hairpin's receiver runs on several
// machines, the job's owner first learns which of them gets the answer, and *releases* it. A
// hairpin may outlive its owner, so the wait for a release has a deadline.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "router/jobs/byte_counts.h"
#include "router/jobs/outcome_gate.h"

namespace jetway::router {

struct KeptAnswer {  // NOLINT(clang-analyzer-optin.performance.Padding): grouped by purpose
    enum class Release : std::uint8_t {
        not_needed,
        if_several,  // if this router sees several machines that could take it
        needed,
        never,  // it leaves only if no owner speaks up
    };

    OutcomeTag tag{};
    std::string service{};
    bool is_protected = false;
    base::Duration loss_timeout{};
    Release release = Release::not_needed;
    base::Duration release_timeout = Availability::reunion_timeout;
    std::string machine{};  // of the receiver, once it is chosen
    bool may_have_arrived = false;
    bool has_known_receiver = false;

    std::shared_ptr<base::Bytes> body{};
    std::uint8_t flags = 0;
    std::uint8_t hops = 0;
    TerminalId from = 0;
    TerminalId terminal = 0;  // of the receiver, if that is on this machine
    tracing::SpanIds span{};
    bool is_released = false;
    bool is_counted = false;  // Counters has it as done
    std::uint32_t tries = 0;
    std::uint64_t sent_to = 0;  // the incarnation of the receiver's router, at the last try
    base::Instant kept_at{};
    base::Instant send_at{};  // never while it is on its way
    Transfer transfer{};
    base::Instant query_at{};  // then the receiver's router is asked for it
    bool is_parked = false;    // at that router
    bool is_caller_absent = false;
    base::Instant release_deadline = base::never;
    base::Instant cut_off_since = base::never;  // from `machine`
    base::Instant refused_since = base::never;
};

class KeptAnswers {
public:
    // An answer has been delivered, or given up for a reason.
    using OnEnded = std::function<void(JobId answer, std::string_view failure,
                                       std::string_view receiver, base::Instant now)>;

    // All of these must outlive this object.
    KeptAnswers(JobPeers& peers, OutcomeGate& gate, Counters& counters, OnEnded on_ended)
        : peers_(peers), gate_(gate), counters_(counters), on_ended_(std::move(on_ended)) {}

    // Both send at once if they can.
    void keep(KeptAnswer answer, const Transit& transit, base::Instant now);
    void keep_error(KeptAnswer answer, std::string_view to, base::ByteView id,
                    const envelope::ErrorFields& error, base::Instant now);
    // Takes an answer back from take(), or from the router before this one.
    void put(KeptAnswer answer);
    std::optional<KeptAnswer> take(JobId answer);
    void drop(JobId answer, base::Instant now);
    const KeptAnswer* find(JobId answer) const;

    // An empty `machine` releases the answer for all machines.
    void release(JobId answer, std::string_view machine, base::Instant now);
    void on_note(const JobPeer& from, const JobNote& note, base::Instant now);
    // This router could not pass the answer on.
    void on_bounced(JobId answer, base::Instant now);
    void review(base::Instant now);
    // For a router that stops. Returns copies for its successor.
    void stop();
    std::vector<KeptAnswer> store() const;

    // False if this machine shall get no further slots of this pool. Without an owner, it is about all machines.
    bool has_room_for(std::string_view owner, std::string_view service) const;
    // False if no answer shall be kept that has had no slot here.
    bool has_spare_room() const;
    void on_caller_absent(JobId answer) { answers_.at(answer).is_caller_absent = true; }
    // True if an answer is on its way, or waits for a route. A drain waits for these answers.
    bool has_one_under_way() const;

    // True while a large answer travels on a sound route.
    bool is_sending_large() const;
    bool empty() const { return answers_.empty(); }
    std::size_t uncounted() const { return uncounted_; }
    const std::map<JobId, KeptAnswer>& all() const { return answers_; }

private:
    static Transit transit_of(const KeptAnswer& answer, base::Instant now);
    void advance(KeptAnswer& answer, base::Instant now);
    bool has_receiver(KeptAnswer& answer, Transit& transit, base::Instant now);
    bool is_released(KeptAnswer& answer, const Transit& transit, base::Instant now);
    void send(KeptAnswer& answer, Transit& transit, base::Instant now);
    void count_use(KeptAnswer& answer);
    bool has_unknown_receiver(const KeptAnswer& answer, base::Instant now) const;
    void give_up(KeptAnswer& answer, base::Instant now);

    JobPeers& peers_;
    OutcomeGate& gate_;
    Counters& counters_;
    OnEnded on_ended_;
    std::map<JobId, KeptAnswer> answers_;
    ByteCounts bytes_by_pool_;
    ByteCounts bytes_by_caller_;  // `pool@owner`
    std::size_t bytes_ = 0;
    std::size_t uncounted_ = 0;
};

}  // namespace jetway::router
