// The frames of published messages that a client has written, until the router confirms them. They
// are written again after a reconnect, and the router takes each message once by its number.
#pragma once

#include <deque>

#include "jetway/detail/frame.h"

namespace jetway::detail {

inline void write_pairs(Bytes& output, std::string_view verb, const Bytes& pairs,
                        std::size_t count) {
    Bytes head;
    Packer(head).array(1 + 2 * count).text(verb);
    write_header(output, FrameKind::topic, head.size() + pairs.size());
    output.insert(output.end(), head.begin(), head.end());
    output.insert(output.end(), pairs.begin(), pairs.end());
}

class UnconfirmedTopics {
public:
    void begin_connection(Bytes& output, std::size_t pairs_bytes_max) {
        is_announced_ = false;
        for (const Kept& one : kept_) {
            if (one.pairs.size() <= pairs_bytes_max) {
                write_frame(output, FrameKind::topic, pack(Value::Array{"from", one.first, true}));
                write_pairs(output, "publish", one.pairs, one.count);
            }
        }
    }

    // Call it before each frame of messages or restored values.
    void announce(Bytes& output) {
        if (!std::exchange(is_announced_, true)) {
            write_frame(output, FrameKind::topic, pack(Value::Array{"from", next_, false}));
        }
    }
    // It may take the memory of `pairs`.
    void keep(Bytes& pairs, std::size_t count) {
        bytes_ += pairs.size() + frame_overhead;
        const bool is_full = pairs.size() >= pairs.capacity() / 2;
        kept_.push_back({is_full ? std::exchange(pairs, std::move(spare_)) : pairs, next_, count});
        next_ += count;
        while (bytes_ > bytes_max && kept_.size() > 1) {
            forget_oldest();
        }
    }
    // The gap in the numbers tells the router that messages were dropped.
    void skip(std::uint64_t count) {
        next_ += count;
        is_announced_ = is_announced_ && count == 0;
    }
    void confirm(std::uint64_t number) {
        while (!kept_.empty() && kept_.front().first + kept_.front().count <= number + 1) {
            forget_oldest();
        }
    }

private:
    static constexpr std::size_t bytes_max = std::size_t{8} << 20U;
    static constexpr std::size_t frame_overhead = 64;

    struct Kept {
        Bytes pairs;
        std::uint64_t first = 0;
        std::size_t count = 0;
    };

    void forget_oldest() {
        bytes_ -= kept_.front().pairs.size() + frame_overhead;
        spare_ = std::move(kept_.front().pairs);
        kept_.pop_front();
    }

    std::deque<Kept> kept_;
    Bytes spare_;
    std::size_t bytes_ = 0;
    std::uint64_t next_ = 1;
    bool is_announced_ = false;
};

}  // namespace jetway::detail
