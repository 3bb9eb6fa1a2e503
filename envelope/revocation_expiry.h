// The expiry of revocations on the wire (docs/protocol.md, "RECORDS"). An expiry and a horizon are
// both special entries of Revocation::keys.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "envelope/records.h"

namespace jetway::envelope {

// Says in two ways when all certificates that a revocation covers have expired.
struct Expiry {
    std::int64_t at = 0;     // seconds since 1970
    std::int64_t after = 0;  // seconds since the signature; it holds even if the clock was wrong

    friend bool operator==(const Expiry&, const Expiry&) = default;
};

std::string expiry_key(Expiry expiry);
// Returns nothing for a revocation that never expires.
std::optional<Expiry> expiry_of(const Revocation& revocation);

// A horizon is the CA's statement that all revocations with an expiry up to `time` have expired.
// The result lacks its signature.
Revocation make_horizon(std::int64_t time);
bool is_horizon(const Revocation& revocation);
// Returns true if the horizon of that time ends this revocation, or replaces this horizon.
bool has_expired(const Revocation& revocation, std::int64_t horizon);

}  // namespace jetway::envelope
