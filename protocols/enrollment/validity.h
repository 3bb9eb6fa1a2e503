// Validity: when a certificate is valid, and when it is renewed. Times are seconds since 1970.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/spelling.h"
#include "base/time.h"
#include "envelope/records.h"

namespace jetway::enrollment {

struct Validity {
    std::int64_t from = 0;
    std::int64_t until = 0;

    // A machine has two thirds of the lifetime to reach its issuer.
    std::int64_t renew_at() const { return from + (until - from + 2) / 3; }
    std::int64_t overdue_at() const { return until - (until - from) / 3; }
    // Replacing a CA takes work at every machine, so its end is announced up to half a year ahead.
    std::int64_t ca_warning_at() const {
        constexpr std::int64_t notice_max = std::int64_t{180} * 24 * 3'600;
        return until - std::min(notice_max, (until - from) / 10);
    }
    bool includes(std::int64_t now) const { return from <= now && now <= until; }
    base::Duration retry_delay() const {
        constexpr std::int64_t delay_max = 60;
        return std::chrono::seconds(std::clamp<std::int64_t>((until - from) / 30, 1, delay_max));
    }
};

// A new certificate begins a little earlier than now, since clocks differ.
inline Validity new_validity(std::int64_t now, base::Duration lifetime) {
    constexpr std::int64_t backdating_max = 3'600;
    const std::int64_t seconds = std::chrono::duration_cast<std::chrono::seconds>(lifetime).count();
    return {.from = now - std::clamp<std::int64_t>(seconds / 10, 1, backdating_max),
            .until = now + seconds};
}

// A CA can't be renewed, so it must be valid even if the clock was wrong when it was made. Its begin
// protects nothing: each certificate has its own.
inline Validity new_ca_validity(std::int64_t now, std::int64_t lifetime_seconds) {
    constexpr std::int64_t year_2000 = 946'684'800;
    constexpr std::int64_t year_2026 = 1'767'225'600;  // a clock that says less is behind
    return {.from = std::min(new_validity(now, std::chrono::hours(24)).from, year_2000),
            .until = std::max(now, year_2026) + lifetime_seconds};
}

// A time that is further in the future than this many seconds comes from a wrong clock.
inline constexpr std::int64_t clock_skew_max = 60;

// The earliest begin of a certificate for this machine that no revocation covers.
inline std::int64_t after_revocations(const std::vector<envelope::Revocation>& revocations,
                                      std::string_view machine, std::int64_t from) {
    for (const envelope::Revocation& revocation : revocations) {
        if (base::lower_case(revocation.machine) == base::lower_case(machine)) {
            from = std::max(from, revocation.issued_until + 1);
        }
    }
    return from;
}

}  // namespace jetway::enrollment
