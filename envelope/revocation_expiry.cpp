#include "envelope/revocation_expiry.h"

#include <charconv>

#include "envelope/claims.h"

namespace jetway::envelope {

namespace {

constexpr std::string_view expiry_prefix = "00000000000000000000000000000000";
constexpr std::size_t expiry_digits = 16;  // of each number

std::string expiry_field(std::int64_t seconds) {
    const std::string digits = std::to_string(seconds);
    return std::string(expiry_digits - digits.size(), '0') + digits;
}

// Returns 0 if the field isn't a decimal number.
std::int64_t read_expiry_field(std::string_view field) {
    std::int64_t seconds = 0;
    const auto read = std::from_chars(field.data(), field.data() + field.size(), seconds);
    return read.ptr == field.data() + field.size() ? seconds : 0;
}

}  // namespace

std::string expiry_key(Expiry expiry) {
    return std::string(expiry_prefix) + expiry_field(expiry.at) + expiry_field(expiry.after);
}

std::optional<Expiry> expiry_of(const Revocation& revocation) {
    std::string_view key = revocation.keys.empty() ? std::string_view() : revocation.keys.back();
    if (!key.starts_with(expiry_prefix) || key.size() != expiry_prefix.size() + 2 * expiry_digits) {
        return std::nullopt;
    }
    key.remove_prefix(expiry_prefix.size());
    const Expiry expiry{.at = read_expiry_field(key.substr(0, expiry_digits)),
                        .after = read_expiry_field(key.substr(expiry_digits))};
    return expiry.at > 0 && expiry.after > 0 ? std::optional(expiry) : std::nullopt;
}

Revocation make_horizon(std::int64_t time) {
    Revocation horizon{
        .machine = std::string(claims_subject), .issued_until = time, .keys = {expiry_key({})}};
    horizon.statement = revocation_statement(horizon);
    return horizon;
}

bool is_horizon(const Revocation& revocation) {
    return revocation.machine == claims_subject && revocation.keys.size() == 1 &&
           revocation.keys.front() == expiry_key({});
}

bool has_expired(const Revocation& revocation, std::int64_t horizon) {
    const std::optional<Expiry> expiry = expiry_of(revocation);
    return expiry ? expiry->at <= horizon
                  : is_horizon(revocation) && revocation.issued_until < horizon;
}

}  // namespace jetway::envelope
