// RingMemory: the reader's side of a ring of bytes in shared memory (docs/protocol.md, "RING").
//
// The writer can change every byte at any time. So the reader keeps its own position, checks the
// writer's, and only ever copies bytes out.
// Left to others: the mapping, and waking either side (ring.h).
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstring>
#include <optional>
#include <span>

namespace jetway::io {

class RingMemory {
public:
    static constexpr std::size_t header_bytes = 4096;

    // `memory` is zeroed and aligned. After the header, it has a power of two of bytes.
    explicit RingMemory(std::span<std::uint8_t> memory)
        : header_(memory.data()), data_(memory.subspan(header_bytes)) {
        ask_for_bell();
    }

    // The bytes that can be taken. Returns nothing if the writer's position is impossible.
    std::optional<std::size_t> available() const {
        const std::uint32_t count = word(written_at).load() - read_;
        return count <= data_.size() ? std::optional<std::size_t>(count) : std::nullopt;
    }

    // Fills `into`, which is no longer than available(). Returns true if the writer waits for room.
    bool take(std::span<std::uint8_t> into) {
        const std::size_t at = read_ & (data_.size() - 1);
        const std::size_t first = std::min(into.size(), data_.size() - at);
        std::memcpy(into.data(), data_.data() + at, first);
        std::memcpy(into.data() + first, data_.data(), into.size() - first);
        read_ += static_cast<std::uint32_t>(into.size());
        word(read_at).store(read_);
        return word(writer_waits_at).exchange(0) != 0;
    }

    // The writer rings for all bytes that the next available() doesn't count.
    void ask_for_bell() { word(reader_waits_at).store(1); }

private:
    // Each word has a cache line of its own.
    static constexpr std::size_t written_at = 0;
    static constexpr std::size_t read_at = 128;
    static constexpr std::size_t reader_waits_at = 256;
    static constexpr std::size_t writer_waits_at = 384;

    std::atomic_ref<std::uint32_t> word(std::size_t offset) const {
        return std::atomic_ref(*reinterpret_cast<std::uint32_t*>(header_ + offset));
    }

    std::uint8_t* header_;
    std::span<std::uint8_t> data_;
    std::uint32_t read_ = 0;
};

}  // namespace jetway::io
