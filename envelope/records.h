// RECORDS: what every router of a mesh keeps, whichever machine it came from: revocations, policies
// that were set by command, the mesh configuration, and missing members (docs/protocol.md, "RECORDS").
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace jetway::envelope {

// The CA's word that a machine's certificates no longer count.
struct Revocation {
    static constexpr std::size_t keys_max = 8;

    std::string machine{};
    // It covers all certificates with that name whose validity begins at or before this time, in
    // seconds since 1970, and all certificates with one of these keys.
    std::int64_t issued_until = 0;
    std::vector<std::string> keys{};  // SHA-256 of the SubjectPublicKeyInfo, in hexadecimal
    base::Bytes statement{};          // the fields above, as they are signed
    base::Bytes signature{};
};

base::Bytes revocation_statement(const Revocation& revocation);
// The statement with its signature, as one msgpack value.
base::Bytes pack_revocation(const Revocation& revocation);
// It doesn't check the signature. Errors have the code `bad-record`.
base::Result<Revocation> read_revocation(base::ByteView packed);

struct PolicyRecord {
    std::string service{};
    std::uint64_t revision = 0;
    std::string set_at{};  // a machine
    std::string policy{};  // empty if it was cleared
    base::Bytes proof{};   // the signature of `set_at`, with its certificate; may be empty

    static constexpr std::size_t proof_bytes_max = std::size_t{32} << 10U;

    bool is_well_formed() const;
    // A total order, so that all routers keep the same record.
    bool supersedes(const PolicyRecord& other) const;

    friend bool operator==(const PolicyRecord&, const PolicyRecord&) = default;
};

// The record without its proof.
base::Bytes pack_policy_record(const PolicyRecord& record);
// The bytes that the author of a record signs.
base::Bytes policy_statement(const PolicyRecord& record);

// A member of the mesh that a router doesn't reach.
struct MemberRecord {
    static constexpr std::size_t services_max = 64;

    std::string machine{};
    std::uint64_t incarnation = 0;  // of its last known router
    std::uint64_t missing_seconds = 0;
    std::vector<std::string> services{};  // that it had last

    bool is_well_formed() const;

    friend bool operator==(const MemberRecord&, const MemberRecord&) = default;
};

base::Bytes pack_member_record(const MemberRecord& record);

// Which mesh configuration a router has. Both numbers are 0 if it has none.
struct MeshVersion {
    std::uint64_t serial = 0;
    std::uint64_t digest = 0;  // of the statement and its signature

    friend bool operator==(const MeshVersion&, const MeshVersion&) = default;
};

// A part of a packed mesh configuration of `size` bytes.
struct MeshPart {
    std::uint64_t size = 0;
    std::uint64_t offset = 0;
    base::Bytes bytes{};
};

struct Records {
    std::optional<std::uint64_t> digest{};  // of all records that the sender has
    std::vector<Revocation> revocations{};
    std::vector<PolicyRecord> policies{};
    std::optional<MeshVersion> mesh_version{};
    base::Bytes mesh{};  // for read_mesh_document(); empty if there is none
    std::vector<MemberRecord> members{};
    std::optional<MeshPart> mesh_part{};
    std::size_t unreadable = 0;  // how many records or proofs read_records() has left out
};

void append_records(base::Bytes& to, const Records& records);
// It skips unknown keys and malformed records, and keeps those beside them. Only a body that isn't
// a msgpack map is an error, with the code `bad-record`.
base::Result<Records> read_records(base::ByteView body);

}  // namespace jetway::envelope
