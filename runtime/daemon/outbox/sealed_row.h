// A row as the outbox's file has it: a CRC-32 of the rest, the key, and the value. SQLite has no checksums,
// and would return a flipped bit without a word.
#pragma once

#include <zlib.h>

#include <optional>

#include "router/outbox/disk.h"

namespace jetway::daemon {

inline constexpr std::size_t seal_size = 12;

inline std::uint32_t checksum_of(base::ByteView sealed) {
    return static_cast<std::uint32_t>(::crc32_z(0, sealed.subspan(4).data(), sealed.size() - 4));
}

inline void seal(const router::outbox::Row& row, base::Bytes& sealed) {
    sealed.resize(seal_size);
    base::write_be(&sealed[4], row.key);
    base::append(sealed, row.value);
    base::write_be(sealed.data(), checksum_of(sealed) ^ (row.is_damaged ? 1U : 0U));
}

// A damaged row gets the key under which it was found.
inline router::outbox::Row unseal(router::outbox::Key found_at, base::ByteView sealed) {
    const bool is_whole = sealed.size() >= seal_size &&
                          base::read_be<std::uint32_t>(sealed.data()) == checksum_of(sealed);
    const base::ByteView value = sealed.subspan(std::min(seal_size, sealed.size()));
    return {is_whole ? base::read_be<router::outbox::Key>(&sealed[4]) : found_at,
            {value.begin(), value.end()},
            !is_whole};
}

}  // namespace jetway::daemon
