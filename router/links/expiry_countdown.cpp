#include "router/links/expiry_countdown.h"

#include <algorithm>
#include <bit>
#include <set>

#include "envelope/digest.h"

namespace jetway::router {

namespace {

constexpr std::chrono::seconds countdown_interval_max = std::chrono::minutes(1);
constexpr std::int64_t expiry_margin_min = 2;  // seconds; ages are counted in whole ones
constexpr std::int64_t expiry_steps_per_lifetime = 16;

}  // namespace

std::optional<envelope::Expiry> choose_expiry(const Coverage& coverage, std::int64_t unix_seconds) {
    if (coverage.lifetime <= 0 || unix_seconds < coverage.horizon) {
        return std::nullopt;
    }
    std::int64_t longest = coverage.lifetime;
    for (const PeerCertificate& certificate : coverage.known) {
        // Without a token, it is from `jetway certs` or an earlier release, which keep no history.
        if (certificate.claims.token.empty() || certificate.not_before > unix_seconds + 1) {
            return std::nullopt;
        }
        // The whole validity counts, because only a right clock could tell how much is left.
        longest = std::max(longest, certificate.not_after - certificate.not_before);
    }
    // The date is rounded up, so that many revocations share one horizon.
    const auto step = static_cast<std::int64_t>(std::bit_floor(static_cast<std::uint64_t>(
        std::max(expiry_margin_min, longest / expiry_steps_per_lifetime))));
    const std::int64_t after = longest + step;
    const std::int64_t at = std::max(unix_seconds + after, coverage.kept_until);
    return envelope::Expiry{.at = (at + step - 1) / step * step, .after = after};
}

// A leap, as in a virtual machine that was moved, counts as one interval.
std::uint64_t ExpiryCountdown::take_elapsed(base::Instant now) {
    const base::Instant from = counted_until_.value_or(now);
    const auto elapsed = std::chrono::floor<std::chrono::seconds>(now - from);
    counted_until_ = from + elapsed;
    return static_cast<std::uint64_t>(std::min(elapsed, countdown_interval_max).count());
}

std::optional<std::int64_t> ExpiryCountdown::review(const Revocations& revocations,
                                                    std::int64_t unix_seconds, base::Instant now) {
    const std::uint64_t elapsed = take_elapsed(now);
    const Ages before = std::exchange(ages_, {});
    std::set<std::int64_t> due;
    std::int64_t first_in_force = INT64_MAX;
    std::chrono::seconds pause = countdown_interval_max;
    for (const auto& [statement, revocation] : revocations.all()) {
        const std::optional<envelope::Expiry> expiry = envelope::expiry_of(revocation);
        if (!expiry) {
            continue;
        }
        const std::uint64_t digest = envelope::first_of_sha256(statement);
        const auto known = before.find(digest);
        const std::uint64_t age = std::min(known != before.end() ? known->second + elapsed : 0,
                                           static_cast<std::uint64_t>(expiry->after));
        ages_[digest] = age;
        const std::int64_t left =
            std::max(expiry->after - static_cast<std::int64_t>(age), expiry->at - unix_seconds);
        if (left > 0) {
            first_in_force = std::min(first_in_force, expiry->at);
            pause = std::min(pause, std::chrono::seconds(left));
        } else {
            due.insert(expiry->at);
        }
    }
    next_review_ = ages_.empty() ? base::never : now + pause;
    due.erase(due.lower_bound(first_in_force), due.end());
    return due.empty() ? std::nullopt : std::optional(*due.rbegin());
}

}  // namespace jetway::router
