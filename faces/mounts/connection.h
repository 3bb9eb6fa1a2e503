// Connection: requests and answers on one connection to a 9P server, as a state machine: bytes in,
// bytes out, deadlines.
//
//     greeting --Rversion--> ready --> ended; why() tells the reason
//        |  if the server refuses 9P2000.L, 9P2000 is offered
//
//     a request:  sent --answer--> done
//                   |--cancelled or timed out--> flushed --Rflush, or no answer in time-->
//                                                          done: EINTR or ETIMEDOUT
//
// It promises that every request gets one answer, in time, and that the answer is valid: it has the
// type that belongs to the request, and no more data than was asked for. A server that breaks these
// rules, or doesn't react to requests and flushes, ends the connection. All queues are bounded.
//
// A request fails with what the server said (protocols/ninep/errors.h), EINTR or ETIMEDOUT. When the
// connection ends, it fails with `not-sent` if none of its bytes had left, and else with
// `unanswered`. A request that exceeds a bound fails with `not-sent` at once.
//
// It leaves the meaning of requests to client.h, and the socket to the caller. An Answer may send
// and cancel requests, but must not destroy the Connection.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/deadlines.h"
#include "base/result.h"
#include "base/time.h"
#include "protocols/ninep/message.h"

namespace jetway::mounts {

using namespace ninep;

// True if the connection failed, and the server has not answered the request.
inline bool is_of_connection(const base::Error& why) {
    return why.code == "not-sent" || why.code == "unanswered";
}

struct ConnectionOptions {
    std::uint32_t msize = 128U << 10U;                          // to offer; 256 to 1 MiB
    bool offer_linux = true;                                    // try 9P2000.L first
    base::Duration request_timeout = std::chrono::seconds(30);  // max(): none
    base::Duration flush_timeout = std::chrono::seconds(5);
    base::Duration greeting_timeout = std::chrono::seconds(5);  // for each Tversion
    std::size_t requests = 1024;                                // unanswered ones; at most 16,384
    std::size_t abandoned = 256;                                // tags that the server never freed
    std::size_t output = 4U << 20U;                             // bytes to be written
};

class Connection {
public:
    enum class State { greeting, ready, ended };

    // The message is valid during the call only.
    using Answer = std::function<void(base::Result<const Message*>)>;
    // Called before the Answer of a request that creates or ends a fid. `exists`: the server has
    // the fid now. `awaited`: somebody still waits for the Answer.
    using OnFid = std::function<void(Fid fid, bool exists, bool awaited)>;
    using RequestId = std::uint64_t;  // never 0

    // Offers a version at once.
    explicit Connection(const ConnectionOptions& options);
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;

    void on_ready(std::function<void()> callback) { on_ready_ = std::move(callback); }
    void on_fid(OnFid callback) { on_fid_ = std::move(callback); }

    // The tag is set here. The bounds don't apply if `necessary`, as for a clunk. The answer may
    // come before this returns; then the result is 0.
    RequestId send(Message request, Answer answer, bool necessary = false);
    // Does nothing if the request is already answered.
    void cancel(RequestId request);

    void on_bytes(base::ByteView bytes, base::Instant now);
    // Ends the connection: it broke, or the caller wants to close it.
    void end(base::Error why);
    void on_deadline(base::Instant now);
    // Call this at the end of every turn. The timeouts of the turn's requests start here.
    void end_turn(base::Instant now);
    base::Instant next_deadline() const;

    bool has_output() const { return !out_.empty(); }
    base::Bytes take_output();

    State state() const { return state_; }
    const base::Error& why() const { return why_; }
    Dialect dialect() const { return dialect_; }  // once ready, like msize()
    std::uint32_t msize() const { return msize_; }
    std::size_t unanswered() const { return unanswered_; }

private:
    // A request whose tag is in use.
    struct Sent {
        RequestId id = 0;  // 0: the tag is free
        Type type{};
        Fid fid = no_fid;         // the fid that the request creates or ends
        std::uint32_t most = 0;   // bytes or names that the answer may have
        std::uint64_t start = 0;  // bytes of output before this request
        base::Instant since{};
        base::Instant deadline = base::never;
        Answer answer;
        bool flushing = false;  // a Tflush was sent for it
        bool timed_out = false;
        bool abandoned = false;  // its answer was given up: only the tag is still in use
        RequestId flushed = 0;   // for a Tflush: the request that it flushes
    };

    void offer(std::string_view version);
    bool on_message(base::ByteView whole);
    void on_version(base::ByteView whole);
    void on_answer(Tag tag, const Message& message);
    void on_flushed(RequestId flushed);
    Sent& put(Message& request);
    void flush(Sent& sent);
    void abandon(RequestId flush);
    Sent* find(RequestId id);
    Sent release(Tag tag);
    void tell_fid(const Sent& sent, bool exists) const;

    ConnectionOptions options_;
    State state_ = State::greeting;
    base::Error why_;
    Dialect dialect_ = Dialect::linux;
    std::uint32_t msize_ = 0;
    bool offered_linux_ = false;
    MessageReader reader_;
    base::Bytes out_;
    std::uint64_t taken_ = 0;  // bytes of output so far
    std::vector<Sent> sent_;   // by tag
    std::vector<Tag> free_tags_;
    std::uint64_t requests_ = 0;  // so far
    std::size_t unanswered_ = 0;
    std::size_t abandoned_ = 0;
    std::vector<RequestId> new_requests_;  // of this turn
    base::Deadlines<RequestId> deadlines_;
    bool offered_now_ = true;  // a Tversion was sent in this turn
    base::Instant greeting_deadline_ = base::never;
    base::Instant last_heard_{};
    std::function<void()> on_ready_;
    OnFid on_fid_;
};

}  // namespace jetway::mounts
