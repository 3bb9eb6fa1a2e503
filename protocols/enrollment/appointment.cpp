#include "protocols/enrollment/appointment.h"

#include <charconv>

#include "base/hex.h"
#include "envelope/claims.h"
#include "envelope/cursor.h"
#include "envelope/digest.h"
#include "envelope/packer.h"
#include "envelope/service_entry.h"

namespace jetway::enrollment {

namespace {
constexpr std::string_view appointment_tag = "jetway.issuer/1";
constexpr std::size_t record_key_bytes = 32;
}  // namespace

base::Result<envelope::Revocation> record_of(const Appointment& appointment) {
    base::Bytes bytes;
    envelope::Packer(bytes)
        .text(appointment_tag)
        .number(appointment.promotions)
        .number(appointment.serial)
        .text(appointment.issuer)
        .text(appointment.standby)
        .text(appointment.standby_key)
        .number(appointment.lifetime_seconds);
    const std::size_t keys = (bytes.size() + record_key_bytes - 1) / record_key_bytes;
    if (keys > envelope::Revocation::keys_max) {
        return base::Error{
            "usage", "the names of the issuer and its standby may have 190 characters together"};
    }
    bytes.resize(keys * record_key_bytes, 0xff);  // zeros would look like an expiry
    envelope::Revocation record{.machine = std::string(envelope::claims_subject)};
    for (std::size_t at = 0; at < bytes.size(); at += record_key_bytes) {
        record.keys.push_back(base::to_hex(base::ByteView(bytes).subspan(at, record_key_bytes)));
    }
    record.statement = envelope::revocation_statement(record);
    return record;
}

std::optional<Appointment> read_appointment(const envelope::Revocation& record) {
    if (record.machine != envelope::claims_subject || record.issued_until != 0) {
        return std::nullopt;
    }
    base::Bytes bytes;
    for (const std::string& key : record.keys) {
        for (std::size_t at = 0; at + 1 < key.size(); at += 2) {
            std::from_chars(&key[at], &key[at] + 2, bytes.emplace_back(), 16);
        }
    }
    envelope::Cursor cursor(bytes);
    std::string_view tag;
    Appointment read;
    const bool is_whole =
        cursor.read_text(tag) && tag == appointment_tag && cursor.read_unsigned(read.promotions) &&
        cursor.read_unsigned(read.serial) && envelope::read_short_text(cursor, read.issuer) &&
        envelope::read_short_text(cursor, read.standby) &&
        envelope::read_short_text(cursor, read.standby_key) &&
        cursor.read_unsigned(read.lifetime_seconds);
    return is_whole ? std::optional(read) : std::nullopt;
}

envelope::Revocation consent_notice(const Appointment& appointment, std::uint64_t number) {
    const std::string text =
        "jetway.consent/1 " + appointment.standby_key + " " + std::to_string(number);
    envelope::Revocation record{.machine = std::string(envelope::claims_subject),
                                .keys = {envelope::sha256_hex(base::as_bytes(text))}};
    record.statement = envelope::revocation_statement(record);
    return record;
}

}  // namespace jetway::enrollment
