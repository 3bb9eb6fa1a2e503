// Requests: answers control requests, with the table in control_requests.h.
//
//   envelope to router@here ──► it reads ─────► RequestQueue ──► the row's function ──► the answer
//                               it changes ───► allowed? ──► the row's function ──────► the answer
//                               events, `waitMs` ──► waits for an event, then RequestQueue
//
// `ping` and `trace` take their turn too, but the routers on the way answer.
//
// RequestQueue shares out the time for answers. On a router that isn't asked much, they are made at
// once. Requests that change the router don't wait, so whoever asks later sees the change. Only
// their answers wait, until Storage has the change.
//
// It checks permissions (docs/security.md). The functions that answer are in answers.h.
#pragma once

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "router/control/answers.h"
#include "router/control/followers.h"
#include "router/control/request_queue.h"
#include "router/control/storage.h"

namespace jetway::router {

class Requests {
public:
    // Other routers answer `ping` and `trace`. Such a request costs as much as an answer of this many
    // bytes.
    static constexpr std::size_t answered_elsewhere = 4'096;

    // `forwarder` sends the answers. It must outlive this object.
    Requests(RouterState state, Forwarding& forwarding)
        : state_(std::move(state)), forwarding_(forwarding) {
        state_.requests = &queue_;
    }

    // Handles an envelope to `router@` this machine. Returns why it isn't taken, if it isn't.
    std::optional<OwnServices::NotTaken> on_envelope(const envelope::EnvelopeView& request,
                                                     const Transit& transit, base::Instant now);
    // Answers a request from this program at once. `who` needs the same rights as for an envelope.
    // Fails with `bad-envelope` if the answers come from other routers: such a request must be sent
    // as an envelope. The caller limits how often it asks.
    base::Result<base::Bytes> ask(const ControlRequest& request, const Arrival& who,
                                  base::Instant now);
    // The same for a request that changes nothing, but it takes its turn like an envelope. `then`
    // is called by a later end_turn() or answer_waiting(), or at once with `overloaded`. `source`
    // names the connection that asks.
    void ask_in_turn(const ControlRequest& request, const Arrival& who, const std::string& source,
                     base::Instant now, std::function<void(const Answer&)> then);

    // `storage` is borrowed. Without one, changes are confirmed at once.
    void set_storage(Storage* storage) { storage_ = storage; }
    // Passes the answer to a change on when the change is stored, or else an error. Callers of ask()
    // use one of these before they confirm a change.
    void commit(const ControlRequest& request, const Answer& answer,
                const std::function<void(const Answer&)>& then) const;
    base::Result<void> commit_now(const std::vector<ControlRequest>& requests) const;

    // Answers the requests that wait, as far as there is time for it. Call it after each envelope.
    void answer_waiting(base::Instant now) {
        if (queue_.waiting() > 0) {
            state_.now = now;
            queue_.run(now);
        }
    }
    // The same, and answers the followers whose answer is due.
    void end_turn(base::Instant now);
    // For a router that stops. Its clients would otherwise expect these answers from the next one.
    void dismiss_own_followers(base::Instant now);
    base::Instant next_deadline() const {
        return std::min(queue_.next_deadline(), followers_.next_deadline());
    }
    const RequestQueue& queue() const { return queue_; }
    void set_clock(std::function<base::Instant()> clock) { queue_.set_clock(std::move(clock)); }

private:
    struct AnswerTo {
        std::string address;
        base::Bytes id;           // of the request, raw
        std::string destination;  // of the request
    };
    // Makes the answer when its turn comes, or nothing if somebody else answers.
    using Make = std::function<std::optional<Answer>(const AnswerTo& to)>;
    // Returns nullptr if the request has been carried out.
    Make begin(const envelope::EnvelopeView& envelope, const Transit& transit,
               const RequestQueue::Asker& asker);
    RequestQueue::Asker asker_of(const envelope::EnvelopeView& envelope,
                                 const Transit& transit) const;
    Answer respond(const ControlRequest& request);
    Refused why_not_change(const envelope::EnvelopeView& envelope, const Transit& transit) const;
    base::Result<Make> trace(const envelope::EnvelopeView& envelope, const ControlRequest& request,
                             const Transit& transit);
    bool wait(const envelope::EnvelopeView& envelope, const ControlRequest& request,
              const RequestQueue::Asker& asker);
    std::function<bool()> awaited(const ControlRequest& request);
    void answer_followers();
    void answer_committed();
    std::size_t send(const AnswerTo& to, const Answer& answer);

    RouterState state_;
    Forwarding& forwarding_;
    Followers followers_;
    RequestQueue queue_;
    Storage* storage_ = nullptr;
    std::vector<std::pair<AnswerTo, Answer>> committed_;
};

}  // namespace jetway::router
