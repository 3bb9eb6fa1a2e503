// ANNOUNCE: tells a neighbour which machines the sender can reach, and which services they have.
// The keys are in docs/protocol.md, "ANNOUNCE"; gossip/ explains the numbers.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "envelope/hello.h"

namespace jetway::envelope {

inline constexpr std::uint16_t infinity = 65'535;  // the cost of a retraction

// [machineId, sequence number, cost, hops]
struct RouteEntry {
    std::string machine_id;
    std::uint64_t sequence = 0;
    std::uint16_t cost = infinity;
    std::uint16_t hops = 0;

    friend bool operator==(const RouteEntry&, const RouteEntry&) = default;
};

// [machineId, sequence number, hops left]
struct SequenceRequest {
    std::string machine_id;
    std::uint64_t sequence = 0;
    std::uint8_t hops_left = 0;

    friend bool operator==(const SequenceRequest&, const SequenceRequest&) = default;
};

// Routers refuse a catalog with an unknown health, so `standby` travels as a reason of `unhealthy`.
enum class Health : std::uint8_t { up, detached, unhealthy, draining, standby };

std::string_view health_name(Health health);

inline constexpr std::size_t max_farewell = 512;  // of printable ASCII

// `address`, `reason` and `policy` of a service are printable ASCII. The last two may contain blanks:
// single ones between words.
inline constexpr std::size_t max_policy = 2'048;
inline constexpr std::size_t max_reason = 128;
inline constexpr std::uint64_t max_policy_revision = std::uint64_t{1} << 53U;

// One instance of a service, as a catalog lists it.
struct CatalogService {
    ServiceEntry service;
    std::uint64_t instance = 0;
    Health health = Health::up;
    std::string address{};  // of a server (instance_address.h); empty for a program that attached
    std::string reason{};   // why it is unhealthy, if that is known
    std::string policy{};   // the service's policy, if it was set at this machine
    std::uint64_t policy_revision = 0;  // of `policy`, at most max_policy_revision

    friend bool operator==(const CatalogService&, const CatalogService&) = default;
};

inline constexpr std::size_t max_addresses = 8;  // of a machine
inline constexpr std::string_view topic_address = "topic://";

// Routers act on these values of `reason` (docs/protocol.md, "ANNOUNCE").
inline constexpr std::string_view reason_router_stops = "its router stops";
inline constexpr std::string_view reason_worker_restarts = "jobs wait for its next worker";
inline constexpr std::string_view reason_breaker_open = "its breaker is open";
inline constexpr std::string_view reason_jobs_fail = "its last jobs have failed";
inline constexpr std::string_view reason_standby = "it is a standby";

// All services of one machine. `raw` is the map as it was received, with its unknown keys. Routers
// pass `raw` on to their other neighbours.
struct Catalog {
    std::string machine_id;
    std::uint64_t incarnation = 0;
    std::uint64_t revision = 0;
    std::vector<CatalogService> services;
    std::vector<std::string> addresses{};  // where other routers can dial this machine
    bool stopping = false;                 // its router stops, and may start again at once
    // Only after its router has raised `incarnation`: the one in its HELLO, and how long it has run.
    std::uint64_t started = 0;
    std::uint64_t uptime_ms = 0;
    bool calls = false;  // its router knows streamed calls, worker pools and `service@**`
    bool jobs = false;   // its router knows the notices that return and watch jobs
    std::uint64_t continues = 0;  // the incarnation before it, whose jobs it has taken over
    bool direct = false;          // its router makes direct links
    bool owns_jobs = false;       // its router knows job tickets and the notice `pool-jobs`
    bool filters = false;         // its router has `announce` rules
    base::Bytes raw;
    bool ephemeral = false;    // its own word, so no permission may depend on it
    base::Bytes role_proof{};  // a signature with its certificate, if it has roles
    std::uint64_t wait_ms = 0;  // the issuer's `calls.wait`
    bool flows = false;         // its router takes messages in flows
    bool transfers = false;    // its router reports the jobs and answers that it carries
    std::string farewell{};    // why an agent leaves, in its own words
    bool confined = false;     // its neighbours set this by its certificate
    bool takes_feeds = false;  // its router knows topics
    bool hides_keys = false;   // its router adds `hideKeys` to a request for `topics` if need be
    // The names that it publishes. In `raw` they are services at topic_address, so that older routers
    // filter them and pass them on.
    std::vector<CatalogService> topics{};
};

// A part of a long catalog: some bytes of its `raw`. The parts of one catalog come in order. A part
// with offset 0 begins another catalog.
struct CatalogPart {
    std::uint64_t size = 0;    // of the whole `raw`
    std::uint64_t offset = 0;  // of these bytes
    base::Bytes bytes;
};

struct Announce {
    std::string machine_id;  // the sender
    std::uint64_t incarnation = 0;
    bool full = false;
    bool more = false;
    bool want_full = false;
    std::uint64_t digest = 0;
    std::vector<RouteEntry> routes;
    std::vector<Catalog> catalogs;
    std::optional<CatalogPart> part;
    std::vector<SequenceRequest> requests;
};

// Errors have the code `bad-announce`. Names are checked, but `address` and `policy` aren't
// parsed and may be wrong. Unknown keys are ignored, but stay in the `raw` of a catalog.
base::Result<Announce> read_announce(base::ByteView body);

// Makes such a text: with `?` for other characters, and cut after `most` bytes.
std::string as_printable(std::string_view text, std::size_t most);

// Reads the `raw` of a catalog.
base::Result<Catalog> read_catalog(base::ByteView raw);

// Appends one msgpack map. For each catalog, it writes only `raw`.
void append_announce(base::Bytes& to, const Announce& announce);

// Makes the `raw` of a catalog from its other fields.
base::Bytes make_catalog_raw(const Catalog& catalog);

// The most bytes that one attached instance of this service takes in a catalog. Its policy isn't
// counted.
std::size_t most_catalog_bytes(const ServiceEntry& service);

// The number that a route or a catalog adds to a link's digest: the first 8 bytes of the SHA-256 of
// the msgpack array [machineId, sequence, cost, hops], or [machineId, incarnation, revision].
std::uint64_t route_digest(const RouteEntry& route);
std::uint64_t catalog_digest(std::string_view machine_id, std::uint64_t incarnation,
                             std::uint64_t revision);

}  // namespace jetway::envelope
