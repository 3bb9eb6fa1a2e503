#include "router/jobs/pool_jobs.h"

#include <algorithm>

namespace jetway::router {

void PoolJobs::add(PoolJob job) {
    if (job.worker != 0) {
        ++running_[{job.worker, job.service}];
    }
    const std::uint64_t hash = job.key().hash();
    jobs_.emplace(hash, std::move(job));
}

void PoolJobs::release(const PoolJob& job) {
    const auto slots = running_.find({job.worker, job.service});
    if (slots != running_.end() && --slots->second == 0) {
        running_.erase(slots);
    }
}

// Hairpins without an id all have the same key. So no answer ends a watch that has a JobId.
std::optional<PoolJob> PoolJobs::end(const envelope::RequestKey& request,
                                     terminal::TerminalId worker) {
    const auto [first, last] = jobs_.equal_range(request.hash());
    const auto found = std::find_if(first, last, [&](const auto& one) {
        const PoolJob& job = one.second;
        // Nobody can tell which connection a worker without a session has now.
        return (job.is_worker_absent() ? worker != 0 && !job.has_session : job.worker == worker) &&
               job.key() == request && job.job_id == 0;
    });
    if (found == last) {
        return std::nullopt;
    }
    release(found->second);
    return std::move(jobs_.extract(found).mapped());
}

bool PoolJobs::is_busy(terminal::TerminalId worker) const {
    const auto slots = running_.lower_bound({worker, {}});
    return slots != running_.end() && slots->first.first == worker;
}

const PoolJob* PoolJobs::find(const envelope::RequestKey& request) const {
    const auto [first, last] = jobs_.equal_range(request.hash());
    const auto found =
        std::find_if(first, last, [&](const auto& one) { return one.second.key() == request; });
    return found != last ? &found->second : nullptr;
}

void PoolJobs::renew(const envelope::RequestKey& request, terminal::TerminalId worker,
                     base::Instant now) {
    const auto [first, last] = jobs_.equal_range(request.hash());
    const auto found = std::find_if(first, last, [&](const auto& one) {
        return one.second.worker == worker && one.second.key() == request;
    });
    if (found == last) {
        return;
    }
    PoolJob& job = found->second;
    if (job.overdue_at != base::never) {
        job.overdue_at += job.running_time(now);
    }
    job.renewed_after = now - job.began;
}

const PoolJob* PoolJobs::adopt(const envelope::RequestKey& request, std::string_view source,
                               std::string_view service, std::uint64_t attempt) {
    const auto [first, last] = jobs_.equal_range(request.hash());
    const auto found = std::find_if(first, last, [&](const auto& one) {
        const PoolJob& job = one.second;
        return job.is_unclaimed && job.key() == request && job.source == source &&
               job.service == service;
    });
    if (found == last) {
        return nullptr;
    }
    found->second.is_unclaimed = false;
    found->second.attempt = attempt;
    return &found->second;
}

std::vector<PoolJob> PoolJobs::take_if(const std::function<bool(const PoolJob&)>& is_wanted) {
    std::vector<PoolJob> taken;
    for (auto one = jobs_.begin(); one != jobs_.end();) {
        if (is_wanted(one->second)) {
            release(one->second);
            taken.push_back(std::move(one->second));
            one = jobs_.erase(one);
        } else {
            ++one;
        }
    }
    return taken;
}

std::size_t PoolJobs::running(terminal::TerminalId worker, const std::string& service) const {
    const auto slots = running_.find({worker, service});
    return slots != running_.end() ? slots->second : 0;
}

}  // namespace jetway::router
