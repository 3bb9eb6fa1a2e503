// The two loads of `jetway bench`: one-way messages, and requests with answers. Both ends are in
// this process.
#pragma once

#include <sys/epoll.h>

#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "cli/bench/socket.h"

namespace jetway::cli {

// Counts round-trip times in buckets, so it needs 0.5 MiB however many there are. Each nanosecond
// below 2,048 ns has its own bucket. Above, a bucket is 0.1 % wide.
class Latencies {
public:
    Latencies() : buckets_(std::size_t{55} << 10U) {}

    void add(base::Duration duration) {
        const auto value = static_cast<std::uint64_t>(std::max<std::int64_t>(0, duration.count()));
        const auto width = static_cast<unsigned>(std::bit_width(value));
        const unsigned shift = width > 11 ? width - 11 : 0;
        ++buckets_[(std::size_t{shift} << 10U) + (value >> shift)];
        ++count_;
        max_ = std::max(max_, duration);
    }

    std::uint64_t count() const { return count_; }
    base::Duration max() const { return max_; }

    // The time that `share` (0 to 1) of all round trips did not exceed. Zero if there are none.
    base::Duration percentile(double share) const {
        const auto wanted = static_cast<std::uint64_t>(share * static_cast<double>(count_));
        std::uint64_t seen = 0;
        for (std::size_t i = 0; i < buckets_.size(); ++i) {
            seen += buckets_[i];
            if (seen > 0 && seen >= wanted) {
                const std::size_t shift = i < 2048 ? 0 : (i >> 10U) - 1;
                return base::Duration(static_cast<std::int64_t>((i - (shift << 10U)) << shift));
            }
        }
        return max_;
    }

private:
    std::vector<std::uint64_t> buckets_;
    std::uint64_t count_ = 0;
    base::Duration max_{0};
};

struct LoadOptions {
    std::size_t size = 64;                              // bytes of data
    base::Duration duration = std::chrono::seconds(3);  // of sending; zero means until `count`
    std::uint64_t count = 0;  // frames or round trips; 0 means until `duration`
    std::size_t window_bytes = std::size_t{1} << 20U;  // bytes on their way, at most
    std::uint64_t window_frames = 65'536;              // frames on their way, at most
    std::uint64_t outstanding = 1;                     // requests without an answer, at most
    base::Duration timeout = std::chrono::seconds(5);  // give up if nothing arrives for so long
};

// The sender and the receiver. Both are in this process, so the sender knows what has arrived.
struct Ends {
    BenchSocket& from;
    BenchSocket& to;
    std::string destination;  // a service of `to`, with its machine or without
};

// The fate of all frames: sent = received + refused + lost, and `unexpected` should be 0.
struct Tally {
    std::uint64_t sent = 0;
    std::uint64_t received = 0;
    std::uint64_t refused = 0;     // answered with an error
    std::uint64_t unexpected = 0;  // envelopes that nobody sent
    std::uint64_t holds = 0;       // HOLDs, each obeyed until its RESUME
    std::string refusal;           // the first error code
    base::Duration elapsed{0};     // from the first byte sent to the last frame received

    std::uint64_t settled() const { return received + refused; }
    std::uint64_t lost() const { return sent > settled() ? sent - settled() : 0; }
};

// Reads the frames of a connection that are not measured: errors, HOLD and RESUME, GOODBYE.
class OtherFrames {
public:
    explicit OtherFrames(Tally& tally) : tally_(&tally) {}

    // Returns the raw `inReplyTo` if the frame is an error envelope. Ignores PING and unknown
    // kinds.
    base::ByteView take(const envelope::Frame& frame);

    bool held() const { return held_ > 0; }
    const base::Error& goodbye() const { return goodbye_; }  // without a code if none came

private:
    Tally* tally_;
    std::uint64_t held_ = 0;
    base::Error goodbye_;
};

// Waits on both ends of a load with one epoll.
class LoadPoll {
public:
    explicit LoadPoll(const Ends& ends);
    LoadPoll(const LoadPoll&) = delete;
    LoadPoll& operator=(const LoadPoll&) = delete;
    ~LoadPoll();

    // The ends that have something to read.
    struct Ready {
        bool from = false;
        bool to = false;
        bool any = false;
    };
    Ready wait(bool from_blocked, bool to_blocked, base::Instant deadline);

private:
    void watch(int fd, bool& now, bool wanted);

    int epoll_ = -1;
    int from_ = -1;
    int to_ = -1;
    bool from_out_ = false;
    bool to_out_ = false;
};

// The frame that a load sends again and again.
base::Bytes one_way_frame(const Ends& ends, std::size_t size);

// Sends frames until one arrives, so that the route is known before the measurement begins. Error
// after `timeout`: the last refusal, or `timeout`.
base::Result<void> await_way(const Ends& ends, base::Duration timeout);

struct Throughput {
    Tally tally;
    std::size_t frame_bytes = 0;  // of one frame, with its header
};

// Ends when every frame has arrived or was refused, or when none arrives for the timeout. Blocking.
base::Result<Throughput> run_throughput(const Ends& ends, const LoadOptions& options);

struct RoundTrips {
    Tally tally;  // counts requests; `received` are answers
    Latencies latencies;
    std::size_t frame_bytes = 0;  // of one request
};

// Ends when all answers have come, or when none comes for the timeout. Blocking.
base::Result<RoundTrips> run_requests(const Ends& ends, const LoadOptions& options);

}  // namespace jetway::cli
