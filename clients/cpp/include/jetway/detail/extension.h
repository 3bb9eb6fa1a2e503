// The extension types of msgpack. Programs know them as Value::Extension and Value::Timestamp.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "jetway/error.h"

namespace jetway::detail {

// Bytes whose meaning sender and receiver have agreed on. Negative types belong to msgpack itself.
struct Extension {
    std::int8_t type = 0;
    std::vector<std::uint8_t> data;

    friend bool operator==(const Extension& left, const Extension& right) {
        return left.type == right.type && left.data == right.data;
    }
};

struct Timestamp {
    std::int64_t seconds = 0;       // since 1970-01-01 00:00 UTC
    std::uint32_t nanoseconds = 0;  // after that second
};

// A timestamp has one of three forms, all big-endian:
//      4 bytes: seconds
//      8 bytes: nanoseconds in 30 bits, seconds in 34
//     12 bytes: nanoseconds in 32 bits, signed seconds in 64
inline constexpr std::int8_t timestamp_type = -1;
inline constexpr unsigned timestamp_seconds_bits = 34;

inline std::uint32_t checked_nanoseconds(std::uint64_t nanoseconds) {
    if (nanoseconds > 999'999'999) {
        throw JetwayError("bad-data", "a timestamp has more than 999999999 nanoseconds");
    }
    return static_cast<std::uint32_t>(nanoseconds);
}

inline Extension pack_timestamp(Timestamp time) {
    Extension packed{timestamp_type, {}};
    const auto append = [&packed](std::uint64_t number, unsigned size) {
        while (size-- > 0) {
            packed.data.push_back(static_cast<std::uint8_t>(number >> (8 * size)));
        }
    };
    const auto seconds = static_cast<std::uint64_t>(time.seconds);
    const std::uint64_t nanoseconds = checked_nanoseconds(time.nanoseconds);
    if (seconds >> timestamp_seconds_bits == 0) {
        const std::uint64_t both = nanoseconds << timestamp_seconds_bits | seconds;
        append(both, both <= UINT32_MAX ? 4 : 8);
    } else {
        append(nanoseconds, 4);
        append(seconds, 8);
    }
    return packed;
}

inline Timestamp unpack_timestamp(const Extension& packed) {
    const std::size_t size = packed.data.size();
    if (packed.type != timestamp_type || (size != 4 && size != 8 && size != 12)) {
        throw JetwayError("bad-data", "the data has an extension that is no timestamp");
    }
    const auto read = [&packed](std::size_t begin, std::size_t end) {
        std::uint64_t number = 0;
        for (std::size_t i = begin; i < end; ++i) {
            number = number << 8U | packed.data[i];
        }
        return number;
    };
    if (size == 12) {
        return {static_cast<std::int64_t>(read(4, 12)), checked_nanoseconds(read(0, 4))};
    }
    const std::uint64_t both = read(0, size);
    return {static_cast<std::int64_t>(both % (std::uint64_t{1} << timestamp_seconds_bits)),
            checked_nanoseconds(both >> timestamp_seconds_bits)};
}

}  // namespace jetway::detail
