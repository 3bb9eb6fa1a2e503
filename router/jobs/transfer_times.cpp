#include "router/jobs/transfer_times.h"

#include <algorithm>
#include <utility>

namespace jetway::router {

namespace {

constexpr base::Duration probe_lifetime = std::chrono::minutes(1);
// Traffic shapers let a burst of some ten kilobytes pass at any rate.
constexpr std::size_t probe_bytes_max = std::size_t{128} << 10U;
constexpr std::size_t open_probes_max = 8;
constexpr base::Duration slow_link_time_per_byte = std::chrono::microseconds(8);  // 1 Mbit/s

}  // namespace

bool TransferTimes::may_exceed(std::size_t bytes, base::Duration time) {
    return static_cast<std::int64_t>(bytes) * slow_link_time_per_byte > time;
}

const TransferTimes::Probe* TransferTimes::find(std::string_view machine, base::Instant now) const {
    const auto found = probes_.find(machine);
    return found != probes_.end() && now < found->second.sent_at + probe_lifetime ? &found->second
                                                                                  : nullptr;
}

std::size_t TransferTimes::probe_bytes(std::string_view machine, std::size_t bytes,
                                       base::Instant now) const {
    const auto is_open = [now](const auto& one) {
        return one.second.answered_at == base::never &&
               now < one.second.sent_at + std::chrono::seconds(1);
    };
    if (find(machine, now) != nullptr ||
        std::cmp_greater_equal(std::ranges::count_if(probes_, is_open), open_probes_max)) {
        return 0;
    }
    return std::min(bytes / 2, probe_bytes_max);
}

void TransferTimes::on_probe_sent(const std::string& machine, JobId id, std::size_t bytes,
                                  base::Instant now) {
    std::erase_if(probes_,
                  [now](const auto& one) { return now >= one.second.sent_at + probe_lifetime; });
    probes_[machine] = {.id = id, .bytes = bytes, .sent_at = now};
}

void TransferTimes::on_reply(std::string_view machine, JobId id, base::Instant now) {
    if (const auto found = probes_.find(machine);
        found != probes_.end() && found->second.id == id) {
        found->second.answered_at = std::min(found->second.answered_at, now);
    }
}

void TransferTimes::on_job_sent(std::string_view machine, std::size_t bytes, base::Instant now) {
    if (is_measured(machine, now)) {
        probes_.find(machine)->second.busy_until = now + estimate(machine, bytes, now);
    }
}

bool TransferTimes::is_measured(std::string_view machine, base::Instant now) const {
    const Probe* probe = find(machine, now);
    return probe != nullptr && probe->answered_at != base::never;
}

base::Duration TransferTimes::estimate(std::string_view machine, std::size_t bytes,
                                       base::Instant now) const {
    const Probe* probe = find(machine, now);
    if (probe == nullptr) {
        return {};
    }
    const double probes = static_cast<double>(bytes) / static_cast<double>(probe->bytes);
    return std::max(probe->busy_until, now) - now +
           std::chrono::duration_cast<base::Duration>(
               (std::min(probe->answered_at, now) - probe->sent_at) * probes);
}

}  // namespace jetway::router
