// Reassembly: puts together the ENVELOPE frames that a neighbour sends in pieces (docs/protocol.md,
// "PIECE"). Each lane has one unfinished frame at most. It belongs to the link, so a frame can begin
// on one connection and end on the next.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>

#include "base/result.h"
#include "envelope/frame.h"

namespace jetway::terminal {

// We use this lane only for frames that fit into one piece, so it is always free.
inline constexpr std::uint8_t whole_lane = 0;
inline constexpr std::array<std::uint8_t, 1> cancel_body{0xc0};

constexpr envelope::Header piece_header(std::uint8_t lane, std::uint8_t flags = 0) {
    return {.kind = envelope::Kind::piece, .flags = flags, .hops = lane, .pin = {}};
}

class Reassembly {
public:
    // The limit for the unfinished frames of all lanes together.
    static constexpr std::size_t bytes_max(std::uint32_t max_frame) {
        return 2 * std::size_t{max_frame};
    }

    // The frame's views lie in `owner`, or in the piece if that held the whole frame.
    struct Whole {
        envelope::Frame frame;
        std::shared_ptr<base::Bytes> owner;
    };
    // Returns the frame that this piece completes, if any. An error has the code for GOODBYE.
    base::Result<std::optional<Whole>> add(const envelope::Frame& piece, std::uint32_t max_frame);

    std::size_t bytes() const { return bytes_; }

private:
    std::map<std::uint8_t, envelope::FrameReader> lanes_;
    std::size_t bytes_ = 0;
};

}  // namespace jetway::terminal
