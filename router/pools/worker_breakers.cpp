#include "router/pools/worker_breakers.h"

namespace jetway::router {

namespace {
constexpr base::Duration review_interval = std::chrono::milliseconds(250);
// PoolWorkers applies `max_ejected`, since it concerns the workers of all machines.
constexpr std::size_t countless_workers = 1'000'000;
}  // namespace

void WorkerBreakers::on_outcome(const PoolJob& job, Outcome outcome, base::Instant now) {
    const ServiceEntry* service = table_.service(job.service);
    if (service == nullptr || service->balancing == nullptr ||
        service->policy->kind != services::Policy::Kind::pool) {
        return;
    }
    service->balancing->outcomes.add(job.version, outcome == Outcome::good);
    const services::BreakerRules& rules = service->policy->breaker;
    if (!rules.on() || outcome == Outcome::worker_ended) {
        return;
    }
    services::Breakers& breakers = service->balancing->breakers_here;
    const std::uint64_t caller = services::caller_number(job.source);
    if (outcome == Outcome::good) {
        breakers.succeeded(job.worker, now, caller);
    } else if (breakers.failed(job.worker, caller, rules, countless_workers, now) &&
               open_.emplace(job.worker, job.service).second) {
        changes_.push_back({job.worker, job.service, true});
        review_at_ = now;
    }
}

std::vector<WorkerBreakers::Change> WorkerBreakers::take_changes(base::Instant now) {
    if (now < review_at_) {
        return {};
    }
    review_at_ = now + review_interval;
    std::erase_if(open_, [&](const auto& one) {
        const ServiceEntry* service = table_.service(one.second);
        const bool is_open = service != nullptr && service->balancing != nullptr &&
                             service->balancing->breakers_here.is_open(one.first, now);
        if (!is_open) {
            changes_.push_back({one.first, one.second, false});
        }
        return !is_open;
    });
    return std::exchange(changes_, {});
}

}  // namespace jetway::router
