// RECORDS: what every router of a mesh keeps, whichever machine it came from: revocations, and
// policies that were set by command (docs/protocol.md, "RECORDS").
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

    bool is_well_formed() const;
    // A total order, so that all routers keep the same record.
    bool supersedes(const PolicyRecord& other) const;

    friend bool operator==(const PolicyRecord&, const PolicyRecord&) = default;
};

base::Bytes pack_policy_record(const PolicyRecord& record);

struct Records {
    std::optional<std::uint64_t> digest{};  // of all records that the sender has
    std::vector<Revocation> revocations{};
    std::vector<PolicyRecord> policies{};
};

void append_records(base::Bytes& to, const Records& records);
// Errors have the code `bad-record`. Unknown keys are ignored.
base::Result<Records> read_records(base::ByteView body);

}  // namespace jetway::envelope
