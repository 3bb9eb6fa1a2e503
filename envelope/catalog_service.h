// One entry of a catalog, and its msgpack map (docs/protocol.md, "ANNOUNCE").
#pragma once

#include <string>
#include <string_view>

#include "envelope/cursor.h"
#include "envelope/hello.h"

namespace jetway::envelope {

// Routers refuse a catalog with an unknown health, so `standby` travels as a reason of `unhealthy`.
enum class Health : std::uint8_t { up, detached, unhealthy, draining, standby };

std::string_view health_name(Health health);

// `address`, `reason` and `policy` of a service are printable ASCII. The last two may contain blanks:
// single ones between words.
inline constexpr std::size_t max_policy = 2'048;
inline constexpr std::size_t max_reason = 128;
inline constexpr std::uint64_t max_policy_revision = std::uint64_t{1} << 53U;

// When a server has become the primary of its service (docs/protocol.md, "Primaries").
struct PrimaryTerm {
    static constexpr std::uint64_t most = std::uint64_t{1} << 53U;

    std::uint64_t term = 0;   // 0 if it doesn't claim to be one
    std::uint64_t after = 0;  // it was promoted later than all primaries up to this term

    friend bool operator==(const PrimaryTerm&, const PrimaryTerm&) = default;
};

// One instance of a service, as a catalog lists it.
struct CatalogService {
    ServiceEntry service;
    std::uint64_t instance = 0;
    Health health = Health::up;
    std::string address{};  // of a server (instance_address.h); empty for a program that attached
    std::string reason{};   // why it is unhealthy, if that is known
    std::string policy{};   // the service's policy, if it was set at this machine
    std::uint64_t policy_revision = 0;  // of `policy`, at most max_policy_revision
    PrimaryTerm primary{};

    // The entry is no instance. It tells of the promotion of a server that is away.
    bool is_testimony() const { return address.empty() && primary.term != 0; }

    friend bool operator==(const CatalogService&, const CatalogService&) = default;
};

inline constexpr std::string_view topic_address = "topic://";

// Routers act on these values of `reason` (docs/protocol.md, "ANNOUNCE").
inline constexpr std::string_view reason_router_stops = "its router stops";
inline constexpr std::string_view reason_worker_restarts = "jobs wait for its next worker";
inline constexpr std::string_view reason_breaker_open = "its breaker is open";
inline constexpr std::string_view reason_jobs_fail = "its last jobs have failed";
inline constexpr std::string_view reason_standby = "it is a standby";

bool read_catalog_service(Cursor& cursor, CatalogService& entry);
void append_catalog_service(base::Bytes& to, const CatalogService& entry);

// Reads printable ASCII that isn't empty. `blanks` allows single blanks between words.
bool read_printable(Cursor& cursor, std::string& to, std::size_t most, bool blanks);

}  // namespace jetway::envelope
