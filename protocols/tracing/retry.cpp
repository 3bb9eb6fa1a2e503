#include "protocols/tracing/retry.h"

#include <algorithm>
#include <charconv>
#include <ctime>
#include <string>

#include "base/backoff.h"

namespace jetway::tracing {

namespace {

using std::chrono::seconds;

// The three forms of RFC 9110, section 5.6.7.
std::optional<seconds> parse_http_date(std::string_view field) {
    const std::string text(field);
    for (const char* format :
         {"%a, %d %b %Y %H:%M:%S GMT", "%a, %d-%b-%y %H:%M:%S GMT", "%a %b %d %H:%M:%S %Y"}) {
        std::tm utc{};
        if (const char* end = ::strptime(text.c_str(), format, &utc);
            end != nullptr && *end == '\0') {
            return seconds(::timegm(&utc));
        }
    }
    return std::nullopt;
}

}  // namespace

bool is_retryable(unsigned status) {
    return status == 429 || status == 502 || status == 503 || status == 504;
}

base::Duration parse_retry_after(std::string_view field, std::string_view date_field,
                                 base::Duration unix_time) {
    constexpr auto delay_max = std::chrono::floor<seconds>(RetrySchedule::retry_after_max);
    seconds delay{};
    if (const std::optional<seconds> until = parse_http_date(field)) {
        delay =
            *until - parse_http_date(date_field).value_or(std::chrono::floor<seconds>(unix_time));
    } else if (!field.empty() && field.find_first_not_of("0123456789") == std::string_view::npos) {
        seconds::rep count = delay_max.count();  // stays if the number is too large
        std::from_chars(field.data(), field.data() + field.size(), count);
        delay = seconds(count);
    }
    return std::clamp(delay, seconds(0), delay_max);
}

bool RetrySchedule::on_failure(base::Duration retry_after, base::Instant now) {
    backoff_ = base::next_backoff(backoff_, backoff_min, backoff_max);
    const base::Duration jitter(static_cast<base::Duration::rep>(
        random_.below(static_cast<std::uint64_t>(backoff_.count() / 2))));
    next_export_ = now + std::max(retry_after, backoff_) + jitter;
    const base::Instant first = first_failure_.value_or(now);
    const bool is_kept = now - first < batch_timeout;
    first_failure_ = is_kept ? std::optional(first) : std::nullopt;
    return is_kept;
}

void RetrySchedule::reset() {
    backoff_ = {};
    next_export_ = {};
    first_failure_.reset();
}

}  // namespace jetway::tracing
