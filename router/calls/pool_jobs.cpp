#include "router/calls/pool_jobs.h"

#include <algorithm>

namespace jetway::router {

namespace {

std::string job_key(std::string_view answer_to, base::ByteView id) {
    return std::string(answer_to).append(" ").append(base::as_text(id));
}

}  // namespace

void PoolJobs::add(PoolJob job) {
    if (job.worker != 0) {
        ++running_[{job.worker, job.service}];
    }
    std::string key = job_key(job.answer_to, job.id);
    jobs_.emplace(std::move(key), std::move(job));
}

void PoolJobs::release(const PoolJob& job) {
    const auto slots = running_.find({job.worker, job.service});
    if (slots != running_.end() && --slots->second == 0) {
        running_.erase(slots);
    }
}

// Hairpins without an id all have the same key.
bool PoolJobs::end(std::string_view answer_to, base::ByteView id, terminal::TerminalId worker) {
    const auto [first, last] = jobs_.equal_range(job_key(answer_to, id));
    const auto found = std::find_if(
        first, last, [worker](const auto& one) { return one.second.worker == worker; });
    if (found == last) {
        return false;
    }
    release(found->second);
    jobs_.erase(found);
    return true;
}

const PoolJob* PoolJobs::find(std::string_view answer_to, base::ByteView id) const {
    const auto found = jobs_.find(job_key(answer_to, id));
    return found != jobs_.end() ? &found->second : nullptr;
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
