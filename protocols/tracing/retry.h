// When an export of spans is tried again, as OTLP/HTTP prescribes.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/random.h"
#include "base/time.h"

namespace jetway::tracing {

// True if a collector that answers with this HTTP status may take the same request later.
bool is_retryable(unsigned status);

// The delay that a Retry-After field asks for; zero if it is malformed. A date in it is compared
// with the answer's field Date, because the clocks may differ, and else with `unix_time`.
base::Duration parse_retry_after(std::string_view field, std::string_view date_field,
                                 base::Duration unix_time);

// Exponential backoff with jitter. It lasts until the collector gives a final answer, so a new
// batch doesn't start it again.
class RetrySchedule {
public:
    static constexpr base::Duration backoff_min = std::chrono::seconds(1);
    static constexpr base::Duration backoff_max = std::chrono::seconds(16);
    static constexpr base::Duration retry_after_max = std::chrono::hours(1);
    // A batch that still fails so long after its first failure is dropped.
    static constexpr base::Duration batch_timeout = std::chrono::minutes(1);

    explicit RetrySchedule(std::uint64_t seed) : random_(seed) {}

    // No export may start before this.
    base::Instant next_export() const { return next_export_; }
    // An export has failed in a way that may pass. Returns true if its batch is to be kept.
    bool on_failure(base::Duration retry_after, base::Instant now);
    // The collector has given a final answer, or there is another collector.
    void reset();

private:
    base::Random random_;
    base::Duration backoff_{};
    base::Instant next_export_{};
    std::optional<base::Instant> first_failure_;  // of the present batch
};

}  // namespace jetway::tracing
