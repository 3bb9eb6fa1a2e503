// The messages of one send_many(). They wait and are written together, so they are one Call.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "jetway/detail/call.h"

namespace jetway::detail {

// A HOLD can't stop a batch that is being written.
constexpr std::size_t batch_bytes_max = std::size_t{1} << 20U;

// Turns a call whose data is nil into a batch, with one frame for each item. Throws `too-large`.
inline void pack_batch(Call& call, const std::vector<Value>& items) {
    Bytes head;
    write_header(head, FrameKind::envelope, 0);
    Packer(head).map(1 + call.fields).text("destination").text(call.destination);
    head.insert(head.end(), call.rest.begin(), call.rest.end() - 1);  // without the nil
    Bytes& frames = call.rest;
    frames.clear();
    for (const Value& item : items) {
        const std::size_t begin = frames.size();
        frames.insert(frames.end(), head.begin(), head.end());
        Packer(frames).value(item);
        if (frames.size() > batch_bytes_max) {
            throw not_run(JetwayError(
                "too-large", "send_many() takes at most " + std::to_string(batch_bytes_max) +
                                 " bytes, and only " + std::to_string(call.batched) + " of the " +
                                 std::to_string(items.size()) +
                                 " messages fit. Send fewer at once"));
        }
        set_frame_size(&frames[begin], frames.size() - begin);
        if (++call.batched == 1) {
            frames.reserve(std::min(frames.size() * items.size(), batch_bytes_max));
        }
    }
    if (frames.capacity() > 2 * frames.size()) {
        frames.shrink_to_fit();
    }
}

inline std::size_t largest_envelope(const Call& batch) {
    std::size_t largest = 0;
    for (std::size_t at = 0; at < batch.rest.size(); at += frame_size(&batch.rest[at])) {
        largest = std::max(largest, frame_size(&batch.rest[at]) - header_size);
    }
    return largest;
}

inline void set_flags(Call& batch, std::uint8_t flags) {
    for (std::size_t at = 0; at < batch.rest.size() && batch.rest[at + 5] != flags;
         at += frame_size(&batch.rest[at])) {
        batch.rest[at + 5] = flags;
    }
}

// Removes all but the last `count` messages of a batch.
inline void keep_last(Call& batch, std::uint64_t count) {
    auto first = batch.rest.begin();
    for (; batch.batched > count; --batch.batched) {
        first += static_cast<std::ptrdiff_t>(frame_size(&*first));
    }
    batch.rest.erase(batch.rest.begin(), first);
}

}  // namespace jetway::detail
