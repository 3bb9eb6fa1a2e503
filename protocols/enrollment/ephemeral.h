// The names and lifetimes of ephemeral members (docs/joining.md, "Ephemeral members").
//
// In a name, the pattern's `*` becomes 9 characters of a keyed hash of the member's key, and 5 of a
// checksum. By the checksum, the issuer recognises these names without storing them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/time.h"
#include "protocols/enrollment/invitation.h"

namespace jetway::enrollment {

inline constexpr base::Duration ephemeral_lifetime_max = std::chrono::hours(24);
// For this long after its certificate has expired, an ephemeral member can get a new one.
inline constexpr std::int64_t return_seconds_max = std::int64_t{7} * 24 * 3'600;

// Fails with `usage` unless the pattern has one `*`, and its names are DNS labels.
base::Result<void> check_ephemeral_pattern(std::string_view pattern);
// The invitation's pattern must have passed that check.
std::string ephemeral_name(const Invitation& invitation, std::string_view key);
// Letter case doesn't matter.
bool is_ephemeral_name(std::string_view name);
// Returns the pattern of such a name, and any other name as it is.
std::string ephemeral_pattern(std::string_view name);

// True if a token that was made to last is in its last tenth of time or uses, or has ended. A token
// for less than a day counts as one for a single batch. The warning begins at most 14 days ahead.
bool ends_soon(const Invitation& invitation, std::int64_t now);

}  // namespace jetway::enrollment
