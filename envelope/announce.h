// ANNOUNCE: tells a neighbour which machines the sender can reach, and which services they have.
// The keys are in docs/protocol.md, "ANNOUNCE"; gossip/ explains the numbers.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "envelope/catalog_entries.h"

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

inline constexpr std::size_t max_farewell = 512;  // of printable ASCII

inline constexpr std::size_t max_addresses = 8;  // of a machine
// All services of one machine. It keeps the bytes of its map as they were received, with their unknown
// keys, and routers pass those on.
struct Catalog {
    std::string machine_id;
    std::uint64_t incarnation = 0;
    std::uint64_t revision = 0;
    CatalogEntries services;
    std::vector<std::string> addresses{};  // where other routers can dial this machine
    bool stopping = false;                 // its router stops, and may start again at once
    // Only after its router has raised `incarnation`: the one in its HELLO, and how long it has run.
    std::uint64_t started = 0;
    std::uint64_t uptime_ms = 0;
    std::uint64_t continues = 0;  // the incarnation before it, whose jobs it has taken over
    bool direct = false;          // its router makes direct links
    bool filters = false;         // its router has `announce` rules
    bool ephemeral = false;    // its own word, so no permission may depend on it
    base::Bytes role_proof{};  // a signature with its certificate, if it has roles
    std::uint64_t wait_ms = 0;  // the issuer's `calls.wait`
    std::string farewell{};    // why an agent leaves, in its own words
    bool confined = false;     // its neighbours set this by its certificate
    std::string release =
        JETWAY_VERSION;  // of its router; empty if that is older than oldest_release
    // The names that it publishes. In the map they are services at topic_address.
    CatalogEntries topics{};

    // The bytes of the map before its array of services. If that array isn't laid out as pack() does
    // it, `head` is the whole map, and the catalog has no patches.
    base::Bytes head{};
    bool is_irregular = false;
    std::uint64_t content = 0;  // a hash of all its bytes

    std::uint64_t hello_incarnation() const { return started != 0 ? started : incarnation; }
    // Call it after a change of the other fields. Unknown keys outside the entries are lost.
    void pack();
    void hash();  // sets only `content`
    std::size_t size() const;
    // Appends the bytes of the map, or a part of them.
    void append_to(base::Bytes& to, std::size_t offset = 0, std::size_t count = SIZE_MAX) const;
    base::Bytes bytes() const;
};

// Turns the catalog with the content `base` into another one: see catalog_patch.h.
struct CatalogPatch {
    std::uint64_t base = 0;
    base::Bytes edits;

    friend bool operator==(const CatalogPatch&, const CatalogPatch&) = default;
};

inline constexpr std::size_t max_patches = 64;  // of one update

// Says which catalog the sender has. The patches, if there are any, lead to it one after the other.
struct CatalogUpdate {
    std::string machine_id;
    std::uint64_t incarnation = 0;
    std::uint64_t revision = 0;
    std::uint64_t content = 0;
    std::vector<CatalogPatch> patches{};

    friend bool operator==(const CatalogUpdate&, const CatalogUpdate&) = default;
};

// Asks for the catalog of an update. `content` is that of the asker's copy, or 0 for the whole one.
struct CatalogWant {
    std::string machine_id;
    std::uint64_t content = 0;

    friend bool operator==(const CatalogWant&, const CatalogWant&) = default;
};

// A part of a long catalog: some bytes of its map. The parts of one catalog come in order. A part
// with offset 0 begins another catalog.
struct CatalogPart {
    std::uint64_t size = 0;    // of the whole map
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
    std::vector<CatalogUpdate> updates{};
    std::vector<CatalogWant> wants{};
};

// Errors have the code `bad-announce`. Names are checked, but `address` and `policy` aren't
// parsed and may be wrong. Unknown keys are ignored, but stay in the bytes of a catalog.
base::Result<Announce> read_announce(base::ByteView body);

// Makes such a text: with `?` for other characters, and cut after `most` bytes.
std::string as_printable(std::string_view text, std::size_t most);

// Reads the map of a catalog.
base::Result<Catalog> read_catalog(base::ByteView raw);

// Appends one msgpack map. Each catalog must have been read or packed.
void append_announce(base::Bytes& to, const Announce& announce);

// The most bytes that one attached instance of this service takes in a catalog. Its policy isn't
// counted.
std::size_t most_catalog_bytes(const ServiceEntry& service);

// The number that a route or a catalog adds to a link's digest: the first 8 bytes of the SHA-256 of
// the msgpack array [machineId, sequence, cost, hops], or [machineId, incarnation, revision].
std::uint64_t route_digest(const RouteEntry& route);
std::uint64_t catalog_digest(std::string_view machine_id, std::uint64_t incarnation,
                             std::uint64_t revision);

}  // namespace jetway::envelope
