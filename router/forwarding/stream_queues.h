// StreamQueues: fair queueing of STREAM frames in front of a slow connection.
//
// The budget of two machines keeps only their own queue short. When many pairs share a thin link,
// its queue can take a minute. The pairs then take turns here, so that a handshake or a keystroke
// doesn't wait behind the others' copies. While a connection is fast, its frames pass by.
//
// Promises: the frames of one pair keep their order. Frames end with their connection.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "router/connections/connection.h"

namespace jetway::router {

class StreamQueues {
public:
    static constexpr std::size_t batch_bytes_min = std::size_t{4} << 10U;

    // `connections` must outlive this object.
    explicit StreamQueues(ConnectionTable& connections) : connections_(connections) {}

    // Returns true if the next frame for this connection must go through push().
    bool is_slow(const terminal::Terminal& to, base::Instant now) {
        return (!queues_.empty() || to.output().size() > batch_bytes_min) && measure(to, now);
    }
    // Returns false if more than `most` bytes would wait. This router's own frames may exceed that
    // limit by one frame for each machine.
    bool push(const terminal::Terminal& to, const envelope::Header& header, base::ByteView head,
              base::ByteView data, std::size_t most);

    bool empty() const { return queues_.empty(); }
    std::size_t bytes(TerminalId terminal) const;
    // Returns true if send() would pass a frame on.
    bool has_due() const;
    void send(base::Instant now);

private:
    using Pair = std::pair<std::string, std::string>;  // from, to
    struct Frame {
        Pair pair;
        std::uint8_t flags = 0;
        std::uint8_t hops = 0;
        base::Bytes body;

        std::size_t size() const { return sizeof(Frame) + body.size(); }
    };
    // The frames leave in the order of their finish times, which count the bytes of their pair.
    struct Queue {
        std::multimap<std::uint64_t, Frame> frames;
        std::map<Pair, std::uint64_t> last_finish;
        std::uint64_t virtual_time = 0;
        std::size_t bytes = 0;
        std::size_t batch_bytes = batch_bytes_min;
        base::Instant sent_at{};
    };

    bool measure(const terminal::Terminal& to, base::Instant now);
    static void send_batch(Queue& queue, terminal::Terminal& to, base::Instant now);

    // The connection had `bytes_out` bytes at the time `at`.
    struct Mark {
        std::uint64_t bytes_out = 0;
        base::Instant at{};
    };

    ConnectionTable& connections_;
    std::map<TerminalId, Queue> queues_;  // none is empty
    std::map<TerminalId, Mark> marks_;
    base::Instant prune_at_{};
};

}  // namespace jetway::router
