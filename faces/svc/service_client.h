// ServiceClient: sends the requests of files under /svc to services, as envelopes, and matches the
// answers. Each request ends with its answer, with a timeout, or when it is cancelled.
//
// The number of pending requests is bounded. It leaves sending envelopes to the caller.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/pending_requests.h"
#include "base/result.h"
#include "base/time.h"
#include "envelope/envelope.h"
#include "faces/svc/held_writes.h"
#include "faces/svc/owner.h"

namespace jetway::svc {

using RequestId = std::uint64_t;

struct ServiceRequest {
    std::string destination;
    base::Bytes data;  // sent as msgpack bin
    std::map<std::string, std::string> headers;
    std::string reply_to;  // if it is set, the answer goes there and not to us
    base::Duration timeout = std::chrono::seconds(30);
    std::shared_ptr<Owner> owner;  // who asks
    bool has_reader = false;       // a read waits for its answer
    // Asked when the request ends without an answer: true if the service shall still work on it.
    std::function<bool()> is_detached{};
    const Client* client = nullptr;  // whose rules apply
    bool is_json = false;            // then `data` is JSON text, and so is the answer
};

class ServiceClient {
public:
    static constexpr std::size_t most = 65'536;  // pending requests

    // Gets the bytes of a str or bin, and the JSON text of any other data. An error has the code
    // and message of the error envelope as its detail, for example "no-route: …", or is ETIMEDOUT.
    using OnAnswer = std::function<void(base::Result<base::Bytes>)>;
    using Send = std::function<base::Result<void>(const envelope::EnvelopeFields&)>;

    // A request whose answer nobody will read.
    struct Abandoned {
        std::string destination;
        RequestId id = 0;
        bool had_reader = false;
    };

    // `send` adds the source and passes the envelope to the router.
    explicit ServiceClient(Send send) : send_(std::move(send)) {}

    // `on_answer` is called once, after this has returned. Fails with EAGAIN if too many requests
    // are pending, in all or for the owner, or like `send`.
    base::Result<RequestId> request(const ServiceRequest& request, base::Instant now,
                                    OnAnswer on_answer);
    // Sends it without waiting for an answer.
    base::Result<void> send(const ServiceRequest& request) { return send(request, std::nullopt); }
    // The answer is dropped when it comes.
    void cancel(RequestId id);
    std::vector<Abandoned> take_abandoned() { return std::exchange(abandoned_, {}); }
    bool has_abandoned() const { return !abandoned_.empty(); }

    HeldWrites& held_writes() { return held_writes_; }

    // Returns false if no request waits for it.
    bool on_envelope(const envelope::EnvelopeView& envelope);
    void on_deadline(base::Instant now);
    base::Instant next_deadline() const {
        return std::min(pending_.next_deadline(), held_writes_.next_deadline());
    }

    std::size_t pending() const { return pending_.size(); }
    // Envelopes that came without a pending request.
    std::uint64_t dropped() const { return dropped_; }

private:
    base::Result<void> send(const ServiceRequest& request, std::optional<RequestId> id);
    void answer(RequestId id, base::Result<base::Bytes> answer);
    OnAnswer take(RequestId id);

    Send send_;
    HeldWrites held_writes_;
    struct Pending {
        OnAnswer on_answer;
        std::shared_ptr<Owner> owner;
        std::string destination;
        bool has_reader = false;
        std::function<bool()> is_detached{};
        bool is_json = false;
    };
    void abandon(RequestId id);
    std::vector<Abandoned> abandoned_;
    base::PendingRequests<Pending> pending_;
    std::uint64_t dropped_ = 0;
};

}  // namespace jetway::svc
