#include "envelope/records.h"

#include <algorithm>
#include <tuple>

#include "envelope/address.h"
#include "envelope/announce.h"
#include "envelope/cursor.h"
#include "envelope/digest.h"
#include "envelope/packer.h"

namespace jetway::envelope {

namespace {

// The CA's key signs certificates, too. No certificate begins with this.
constexpr std::string_view statement_tag = "jetway.revocation/1";
constexpr std::size_t signature_bytes_max = 2'048;

bool read_statement(Revocation& revocation) {
    Cursor cursor(revocation.statement);
    std::uint32_t fields = 0;
    std::uint32_t keys = 0;
    std::string_view tag;
    std::string_view machine;
    std::uint64_t issued_until = 0;
    if (!cursor.read_array(fields) || fields != 4 || !cursor.read_text(tag) ||
        tag != statement_tag || !cursor.read_text(machine) || !valid_name(machine) ||
        !cursor.read_unsigned(issued_until) || issued_until > UINT32_MAX * std::uint64_t{16} ||
        !cursor.read_array(keys) || keys > Revocation::keys_max) {
        return false;
    }
    revocation.machine = machine;
    revocation.issued_until = static_cast<std::int64_t>(issued_until);
    for (std::uint32_t i = 0; i < keys; ++i) {
        std::string_view key;
        if (!cursor.read_text(key) || !is_sha256_hex(key)) {
            return false;
        }
        revocation.keys.emplace_back(key);
    }
    return cursor.at_end();
}

bool read_record(Cursor& cursor, Revocation& revocation) {
    std::uint32_t fields = 0;
    base::ByteView statement;
    base::ByteView signature;
    if (!cursor.read_array(fields) || fields != 2 || !cursor.read_binary(statement) ||
        !cursor.read_binary(signature) || signature.size() > signature_bytes_max) {
        return false;
    }
    revocation.statement.assign(statement.begin(), statement.end());
    revocation.signature.assign(signature.begin(), signature.end());
    return read_statement(revocation);
}

bool read_record(Cursor& cursor, PolicyRecord& record) {
    std::uint32_t fields = 0;
    std::string_view service;
    std::string_view set_at;
    std::string_view policy;
    if (!cursor.read_array(fields) || fields != 4 || !cursor.read_text(service) ||
        !cursor.read_unsigned(record.revision) || !cursor.read_text(set_at) ||
        !cursor.read_text(policy)) {
        return false;
    }
    record.service = service;
    record.set_at = set_at;
    record.policy = policy;
    return record.is_well_formed();
}

template <typename Record>
bool read_record_list(Cursor& cursor, std::vector<Record>& records) {
    std::uint32_t count = 0;
    bool is_whole = cursor.read_array(count);
    for (std::uint32_t i = 0; is_whole && i < count; ++i) {
        is_whole = read_record(cursor, records.emplace_back());
    }
    return is_whole;
}

}  // namespace

base::Bytes revocation_statement(const Revocation& revocation) {
    base::Bytes bytes;
    Packer packer(bytes);
    packer.array(4).text(statement_tag).text(revocation.machine).integer(revocation.issued_until);
    packer.array(revocation.keys.size());
    for (const std::string& key : revocation.keys) {
        packer.text(key);
    }
    return bytes;
}

base::Bytes pack_revocation(const Revocation& revocation) {
    base::Bytes bytes;
    Packer(bytes).array(2).binary(revocation.statement).binary(revocation.signature);
    return bytes;
}

base::Result<Revocation> read_revocation(base::ByteView packed) {
    Cursor cursor(packed);
    Revocation revocation;
    if (!read_record(cursor, revocation) || !cursor.at_end()) {
        return base::Error{"bad-record", "that is not a revocation"};
    }
    return revocation;
}

bool PolicyRecord::is_well_formed() const {
    return valid_name(service) && !reserved_name(service) && valid_name(set_at) && revision > 0 &&
           revision <= max_policy_revision && as_printable(policy, max_policy) == policy;
}

bool PolicyRecord::supersedes(const PolicyRecord& other) const {
    return std::tie(revision, other.set_at, policy) >
           std::tie(other.revision, set_at, other.policy);
}

base::Bytes pack_policy_record(const PolicyRecord& record) {
    base::Bytes bytes;
    Packer packer(bytes);
    packer.array(4).text(record.service).number(record.revision);
    packer.text(record.set_at).text(record.policy);
    return bytes;
}

void append_records(base::Bytes& to, const Records& records) {
    Packer packer(to);
    packer.map(records.digest ? 3 : 2);
    if (records.digest) {
        packer.text("digest").number(*records.digest);
    }
    packer.text("revocations").array(records.revocations.size());
    for (const Revocation& revocation : records.revocations) {
        packer.raw(pack_revocation(revocation));
    }
    packer.text("policies").array(records.policies.size());
    for (const PolicyRecord& record : records.policies) {
        packer.raw(pack_policy_record(record));
    }
}

base::Result<Records> read_records(base::ByteView body) {
    Cursor cursor(body);
    Records records;
    std::uint32_t keys = 0;
    bool is_whole = cursor.read_map(keys);
    for (std::uint32_t i = 0; is_whole && i < keys; ++i) {
        std::string_view key;
        if (!cursor.read_text(key)) {
            is_whole = false;
        } else if (key == "digest") {
            is_whole = cursor.read_unsigned(records.digest.emplace());
        } else if (key == "revocations") {
            is_whole = read_record_list(cursor, records.revocations);
        } else if (key == "policies") {
            is_whole = read_record_list(cursor, records.policies);
        } else {
            is_whole = cursor.skip();
        }
    }
    if (!is_whole || !cursor.at_end()) {
        return base::Error{"bad-record", "RECORDS must be a map of well-formed records"};
    }
    return records;
}

}  // namespace jetway::envelope
