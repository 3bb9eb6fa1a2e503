// DNS over TCP: each message has its length before it, in two bytes (RFC 1035, 4.2.2).
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "base/bytes.h"

namespace jetway::names {

inline constexpr std::size_t length_prefix = sizeof(std::uint16_t);

inline void append_framed(base::Bytes& stream, base::ByteView message) {
    std::array<std::uint8_t, length_prefix> length{};
    base::write_be(length.data(), static_cast<std::uint16_t>(message.size()));
    base::append(stream, length);
    base::append(stream, message);
}

// The first message in `stream`. Nothing if it is incomplete.
inline std::optional<base::ByteView> first_framed(base::ByteView stream) {
    if (stream.size() < length_prefix) {
        return std::nullopt;
    }
    const std::size_t size = base::read_be<std::uint16_t>(stream.data());
    if (stream.size() < length_prefix + size) {
        return std::nullopt;
    }
    return stream.subspan(length_prefix, size);
}

}  // namespace jetway::names
