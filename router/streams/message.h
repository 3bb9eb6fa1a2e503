// Message: what the two ends of a stream send each other. It is the body of a STREAM frame.
//
//  0      8      16     17     18
// +------+------+------+------+---------------+------------------------------------------
// | to   | from | kind | size | machine bytes | data:   sequence[8] received[8] window[4]
// | u64  | u64  | u8   | u8   | 1..255        |         flags[1] bytes…
// +------+------+------+------+---------------+ open:   a request
//                                             | reset:  {code, message} in msgpack
//                                             | wait:   nothing
//
// Each end chooses a number for itself. `to` is the number of the end that gets the message, or 0
// if the sender doesn't know it yet. `from` and `machine` say who the sender is. All integers are
// big-endian (docs/protocol.md, "Messages of a stream").
#pragma once

#include <memory>
#include <optional>
#include <string_view>

#include "base/bytes.h"

namespace jetway::streams {

struct Message {
    enum class Kind : std::uint8_t { data = 0, open = 1, reset = 2, wait = 3 };

    // Bits of `flags`.
    static constexpr std::uint8_t end = 1;  // nothing follows `bytes` in this direction
    static constexpr std::uint8_t gap = 2;  // bytes are missing: send again from `received` on
    static constexpr std::uint8_t ask = 4;  // answer this at once
    static constexpr std::uint8_t done =
        8;  // the sender needs nothing more, and forgets the stream

    std::uint64_t to = 0;
    std::uint64_t from = 0;
    Kind kind = Kind::data;
    std::string_view machine{};

    // The end of a direction counts like one more byte, in `sequence` and in `received`.
    std::uint64_t sequence = 0;  // bytes sent before these
    std::uint64_t received = 0;  // bytes of the other direction that have arrived in order
    std::uint32_t window = 0;    // how many more the sender of this message will take
    std::uint8_t flags = 0;

    base::ByteView bytes{};  // everything after the fields above
    // Owns `bytes`, or is null. See envelope::Frame::owner.
    const std::shared_ptr<base::Bytes>* owner = nullptr;

    bool has(std::uint8_t flag) const { return (flags & flag) != 0; }
};

// The views of the result point into `body`. Returns nothing for an unknown kind and for a body
// that is too short.
std::optional<Message> read_message(base::ByteView body, const std::shared_ptr<base::Bytes>* owner);

// Appends everything that stands before `bytes`.
void append_head(base::Bytes& to, const Message& message);

}  // namespace jetway::streams
