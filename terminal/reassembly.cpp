#include "terminal/reassembly.h"

namespace jetway::terminal {

base::Result<std::optional<Reassembly::Whole>> Reassembly::add(const envelope::Frame& piece,
                                                               std::uint32_t max_frame) {
    const auto lane = lanes_.try_emplace(piece.hops, max_frame).first;
    const std::size_t size = lane->second.held() + piece.body.size();
    bytes_ -= lane->second.held();
    std::optional<Whole> whole;
    if ((piece.flags & envelope::piece_cancel) != 0) {
        lanes_.erase(lane);
        return whole;
    }
    const envelope::FrameFault fault =
        lane->second.feed(piece.body, piece.owner, [&whole](const envelope::Frame& frame) {
            whole = Whole{.frame = frame, .owner = frame.owner != nullptr ? *frame.owner : nullptr};
            whole->frame.owner = nullptr;
            return false;
        });
    if (!whole && fault == envelope::FrameFault::none && bytes_ + size <= bytes_max(max_frame)) {
        bytes_ += size;
        return whole;
    }
    lanes_.erase(lane);
    if (!whole && fault != envelope::FrameFault::broken) {
        return base::Error{"too-large",
                           "a frame in pieces is longer than limits.max_frame, or all unfinished "
                           "ones are twice as long"};
    }
    if (!whole || whole->frame.kind != envelope::Kind::envelope ||
        envelope::header_size + whole->frame.pin.size() + whole->frame.body.size() != size) {
        return base::Error{"bad-frame", "the pieces of a lane must add up to one ENVELOPE"};
    }
    return whole;
}

}  // namespace jetway::terminal
