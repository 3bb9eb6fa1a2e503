// Byte strings: views, owned and shared ones; and big-endian integers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace jetway::base {

using ByteView = std::span<const std::uint8_t>;
using Bytes = std::vector<std::uint8_t>;

// A view of bytes inside `*owner`. A receiver that wants to keep the bytes keeps the owner. Without
// an owner it must copy them.
struct SharedView {
    ByteView view;
    std::shared_ptr<const Bytes> owner;
};

// A part of a gathered write: `own` bytes or, if these are empty, a view. A view without an owner
// must stay valid until the write is done.
struct Chunk {
    Bytes own;
    SharedView shared;

    ByteView view() const { return own.empty() ? shared.view : ByteView(own); }
};

inline std::string_view as_text(ByteView bytes) {
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

inline ByteView as_bytes(std::string_view text) {
    return {reinterpret_cast<const std::uint8_t*>(text.data()), text.size()};
}

// Eight bytes, in this processor's order.
inline std::uint64_t word_at(const char* at) {
    std::uint64_t word = 0;
    std::memcpy(&word, at, sizeof(word));
    return word;
}

// Like ==, but without a call, which costs more than comparing an address.
inline bool is_same_text(std::string_view one, std::string_view other) {
    const std::size_t size = one.size();
    if (size != other.size()) {
        return false;
    }
    if (size < 8) {
        unsigned difference = 0;
        for (std::size_t at = 0; at < size; ++at) {
            difference |= static_cast<unsigned char>(one[at] ^ other[at]);
        }
        return difference == 0;
    }
    std::uint64_t difference = word_at(&one[size - 8]) ^ word_at(&other[size - 8]);
    for (std::size_t at = 0; at + 8 < size; at += 8) {
        difference |= word_at(&one[at]) ^ word_at(&other[at]);
    }
    return difference == 0;
}

// Reads a big-endian integer of sizeof(T) bytes.
template <typename T>
T read_be(const std::uint8_t* at) {
    if constexpr (sizeof(T) == 4) {  // compilers make one instruction of this, but not of the loop
        return static_cast<T>(std::uint32_t{at[0]} << 24U | std::uint32_t{at[1]} << 16U |
                              std::uint32_t{at[2]} << 8U | at[3]);
    }
    std::uint64_t value = 0;
    for (std::size_t i = 0; i < sizeof(T); ++i) {
        value = (value << 8U) | at[i];
    }
    return static_cast<T>(value);
}

// Writes a big-endian integer of sizeof(T) bytes.
template <typename T>
void write_be(std::uint8_t* at, T value) {
    auto rest = static_cast<std::uint64_t>(value);
    for (std::size_t i = sizeof(T); i > 0; --i) {
        at[i - 1] = static_cast<std::uint8_t>(rest & 0xffU);
        rest >>= 8U;
    }
}

inline void append(Bytes& to, ByteView bytes) {
    to.insert(to.end(), bytes.begin(), bytes.end());
}

}  // namespace jetway::base
