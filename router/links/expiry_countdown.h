// The issuer's two decisions about the expiry of revocations (docs/joining.md): which expiry a
// new revocation gets, and when the issuer signs the horizon that ends it.
//
// Promise: a horizon ends a revocation only when the issuer's clock has passed Expiry::at, and the
// issuer's router has run with that revocation for Expiry::after. Setting a clock can't hasten that.
// Left to others: signatures and storage.
#pragma once

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/time.h"
#include "envelope/revocation_expiry.h"
#include "router/links/revocations.h"

namespace jetway::router {

// The issuer describes the certificates that a revocation covers here. Times are in seconds.
struct Coverage {
    std::vector<PeerCertificate> known{};
    std::int64_t lifetime = 0;    // of those that a restored issuer doesn't know; 0 if unknown
    std::int64_t kept_until = 0;  // the earliest expiry
    std::int64_t horizon = 0;     // the latest one so far
};

// Returns nothing if it is in doubt how long the certificates last.
std::optional<envelope::Expiry> choose_expiry(const Coverage& coverage, std::int64_t unix_seconds);

class ExpiryCountdown {
public:
    // The seconds that the router has run with each revocation, by the digest of its statement.
    using Ages = std::map<std::uint64_t, std::uint64_t>;

    explicit ExpiryCountdown(Ages stored = {}) : ages_(std::move(stored)) {}

    // Returns the time of the horizon to sign, if one is due. Call it at next_review(), and when
    // the revocations have changed.
    std::optional<std::int64_t> review(const Revocations& revocations, std::int64_t unix_seconds,
                                       base::Instant now);
    base::Instant next_review() const { return next_review_; }
    const Ages& ages() const { return ages_; }

private:
    std::uint64_t take_elapsed(base::Instant now);

    Ages ages_;
    std::optional<base::Instant> counted_until_;
    base::Instant next_review_ = base::never;
};

}  // namespace jetway::router
