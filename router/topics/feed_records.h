// The records of a feed (docs/protocol.md, "Feeds").
#pragma once

#include <vector>

#include "base/result.h"
#include "router/topics/message.h"

namespace jetway::router::topics {

inline constexpr std::size_t targets_max = 256;
inline constexpr std::size_t record_head_max = 8'192;  // all but a message's data

// Its views point into the frame that it was read from. Each verb uses only some of the fields.
struct Record {
    enum class Verb : std::uint8_t { want, cancel, message, horizon, dropped, refusal, unknown };
    struct Target {
        std::uint64_t want = 0;
        Missed missed = 0;
    };

    Verb verb = Verb::unknown;
    std::uint64_t want = 0;
    std::uint64_t number = 0;  // `after`, the horizon, or the drops
    std::string_view source{};
    std::uint64_t incarnation = 0;
    std::uint64_t age_ms = 0;
    std::uint64_t max_frame = UINT64_MAX;  // of the router that wants
    std::string_view topic{};              // or the filter
    std::string_view code{};
    std::string_view why{};
    std::vector<Target> targets{};
    Stamp stamp{};
    std::optional<base::ByteView> data{};
};

// Returns false if the body is malformed. Reuse `record`, so that nothing is allocated.
bool read_record(base::ByteView body, Record& record);
// Appends a frame, but not the bytes of `data`, which must follow.
void append_record(base::Bytes& to, const Record& record);
// Appends a message of the clients' `messages`, again without the bytes of its data.
void append_for_client(base::Bytes& to, std::string_view topic, Missed missed,
                       std::optional<base::ByteView> data);

// The time that was `age_ms` ago.
base::Instant time_before(base::Instant now, std::uint64_t age_ms);

}  // namespace jetway::router::topics
