// DirectNotice: what two routers tell each other to make, use and end a direct link
// (docs/protocol.md, "Direct links").
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "envelope/envelope.h"
#include "envelope/notice.h"

namespace jetway::envelope {

struct DirectNotice {
    // `arrived`, `stop` and `stopped` are DIRECT frames on the link. The others take the routed path, as the
    // data of error envelopes with this code.
    static constexpr std::string_view error_code = notice::direct;
    static constexpr std::size_t addresses_max = 5;

    enum class Kind : std::uint8_t {
        want,
        offer,
        answer,
        punch,
        ready,
        sync,
        failed,
        probe,
        echo,
        marker,
        arrived,
        stop,
        stopped,
    };

    Kind kind = Kind::want;
    std::uint64_t number = 0;  // of the attempt, the probe or the link
    std::vector<std::string> addresses{};
    std::string why{};
    std::uint64_t wait_ms = 0;  // `failed`: until the next attempt. `ready`: since `punch` came
    bool can_punch = false;
    bool changes_ports = false;  // the sender's NAT gave its connection another port
    bool is_doubtful = false;    // the marker may have overtaken envelopes
    bool is_useless = false;     // `stop`: the link is worse than the routed path

    friend bool operator==(const DirectNotice&, const DirectNotice&) = default;
};

// Returns nothing for a damaged notice, and for an unknown kind. Unknown keys are ignored.
std::optional<DirectNotice> read_direct_notice(base::ByteView body);
base::Bytes write_direct_notice(const DirectNotice& notice);

bool is_direct_notice(const EnvelopeView& view);

}  // namespace jetway::envelope
