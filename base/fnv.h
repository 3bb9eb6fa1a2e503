// FNV-1a, a short hash that is the same on every machine. It isn't safe against an attacker.
#pragma once

#include <cstdint>

namespace jetway::base {

inline constexpr std::uint64_t fnv64_basis = 0xcbf29ce484222325U;

// `bytes` is a range of characters or bytes.
constexpr std::uint32_t fnv32(const auto& bytes) {
    std::uint32_t hash = 0x811c9dc5U;
    for (const auto byte : bytes) {
        hash = (hash ^ static_cast<std::uint8_t>(byte)) * 0x01000193U;
    }
    return hash;
}

// Continues `hash`, which begins as fnv64_basis.
constexpr std::uint64_t fnv64(std::uint64_t hash, const auto& bytes) {
    for (const auto byte : bytes) {
        hash = (hash ^ static_cast<std::uint8_t>(byte)) * 0x100000001b3U;
    }
    return hash;
}

}  // namespace jetway::base
