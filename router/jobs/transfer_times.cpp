#include "router/jobs/transfer_times.h"

#include <algorithm>
#include <utility>

namespace jetway::router {

namespace {

constexpr base::Duration probe_lifetime = std::chrono::minutes(1);
constexpr std::size_t probe_bytes_min = std::size_t{8} << 10U;
// Traffic shapers let a burst of some ten kilobytes pass at any rate.
constexpr std::size_t probe_bytes_max = std::size_t{128} << 10U;
// A probe whose bytes take so long shows the rate of its link.
constexpr base::Duration telling_probe_time = std::chrono::milliseconds(50);
constexpr std::size_t open_probes_max = 8;
constexpr base::Duration slow_link_time_per_byte = std::chrono::microseconds(8);  // 1 Mbit/s

std::size_t probe_bytes_after(std::size_t bytes) {
    return std::max(probe_bytes_min, 4 * bytes);
}

}  // namespace

base::Duration TransferTimes::Probe::transfer_time(base::Instant now) const {
    const base::Duration elapsed = std::min(answered_at, now) - sent_at;
    return elapsed - std::min(elapsed, round_trip);
}

bool TransferTimes::may_exceed(std::size_t bytes, base::Duration time) {
    return bytes >= 2 * probe_bytes_min &&
           static_cast<std::int64_t>(bytes) * slow_link_time_per_byte > time;
}

const TransferTimes::Probe* TransferTimes::find(std::string_view machine, base::Instant now) const {
    const auto found = probes_.find(machine);
    return found != probes_.end() && now < found->second.expires ? &found->second : nullptr;
}

std::optional<std::size_t> TransferTimes::next_probe(std::string_view machine, std::size_t bytes,
                                                     base::Instant now) const {
    const auto is_open = [now](const auto& one) {
        return one.second.answered_at == base::never &&
               now < one.second.sent_at + std::chrono::seconds(1);
    };
    const Probe* last = find(machine, now);
    if ((last != nullptr && last->answered_at == base::never) || is_measured(machine, bytes, now) ||
        std::cmp_greater_equal(std::ranges::count_if(probes_, is_open), open_probes_max)) {
        return std::nullopt;
    }
    return last != nullptr ? probe_bytes_after(last->bytes) : 0;
}

void TransferTimes::on_probe_sent(const std::string& machine, JobId id, std::size_t bytes,
                                  base::Instant now) {
    std::erase_if(probes_, [now](const auto& one) { return now >= one.second.expires; });
    Probe& probe = probes_[machine];
    probe.id = id;
    probe.bytes = bytes;
    probe.sent_at = now;
    probe.answered_at = base::never;
    probe.expires = now + probe_lifetime;
}

void TransferTimes::on_reply(std::string_view machine, JobId id, base::Instant now) {
    const auto found = probes_.find(machine);
    if (found == probes_.end() || found->second.id != id ||
        found->second.answered_at != base::never) {
        return;
    }
    Probe& probe = found->second;
    probe.answered_at = now;
    probe.round_trip = std::min(probe.round_trip, now - probe.sent_at);
    // A short stall makes a small probe slow, too. So the link is probed again, for 1 % of its time.
    if (const base::Duration time = probe.transfer_time(now);
        time >= telling_probe_time && probe.bytes < probe_bytes_max) {
        probe.expires = std::min(probe.expires, now + 100 * time);
    }
}

void TransferTimes::on_job_sent(std::string_view machine, std::size_t bytes, base::Instant now) {
    if (is_measured(machine, bytes, now)) {
        probes_.find(machine)->second.busy_until = now + estimate(machine, bytes, now);
    }
}

bool TransferTimes::is_measured(std::string_view machine, std::size_t bytes,
                                base::Instant now) const {
    const Probe* probe = find(machine, now);
    return probe != nullptr && probe->answered_at != base::never &&
           (probe->transfer_time(now) >= telling_probe_time ||
            probe_bytes_after(probe->bytes) > std::min(bytes / 2, probe_bytes_max));
}

base::Duration TransferTimes::estimate(std::string_view machine, std::size_t bytes,
                                       base::Instant now) const {
    const Probe* probe = find(machine, now);
    if (probe == nullptr || probe->bytes == 0) {
        return {};
    }
    const double probes = static_cast<double>(bytes) / static_cast<double>(probe->bytes);
    return std::max(probe->busy_until, now) - now +
           std::chrono::duration_cast<base::Duration>(probe->transfer_time(now) * probes);
}

}  // namespace jetway::router
