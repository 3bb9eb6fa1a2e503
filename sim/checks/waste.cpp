#include "sim/checks/waste.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "envelope/json.h"

namespace jetway::sim {

namespace {

constexpr base::Duration waste_time_max = std::chrono::seconds(10);
// A tunnel repeats its window when it moves to a direct link.
constexpr std::uint64_t switch_bytes_max = 32'000;
constexpr std::uint64_t crossings_max = 20;

struct ShownPool {
    std::size_t waiting = 0;
    std::size_t busy = 0;
};

bool was_just_sent_a_job(const World& world, HostId worker) {
    for (HostId host = 0; host < world.hosts(); ++host) {
        if (!world.runs(host)) {
            continue;
        }
        const router::OwnedJobs& owned = world.host(host).router->farm().jobs().owned();
        for (const auto& [id, job] : owned.jobs()) {
            if (job.attempt != 0 && world.now() - job.sent_at <= WasteWatch::interval &&
                owned.attempts().at(job.attempt).machine == world.host(worker).name) {
                return true;
            }
        }
    }
    return false;
}

// Such a worker waits for its next trial job.
bool has_failing_worker(const router::Router& router) {
    const router::ServiceEntry* pool = router.forwarding().table().service(service_name::pool);
    return pool != nullptr && std::ranges::any_of(pool->offers, [](const router::Offer& offer) {
               return offer.here != 0 && offer.is_failing;
           });
}

ShownPool ask_for_pool(World& world, HostId host) {
    router::Arrival itself;
    itself.in_process = true;
    const base::Result<base::Bytes> answer = world.host(host).router->ask(
        {.name = "pools", .texts = {{"service", service_name::pool}}, .flags = {}, .numbers = {}},
        itself, world.now());
    world.turn(host);
    const envelope::Json pools = envelope::to_json(*answer)->at("pools");
    return pools.empty() ? ShownPool{} : ShownPool{pools[0].at("waiting"), pools[0].at("busy")};
}

}  // namespace

bool WasteWatch::is_calm_since(base::Instant since) const {
    return !stage_.timeline.is_starting(stage_.world.now()) &&
           stage_.timeline.during(since, stage_.world.now()).empty();
}

// The hub only relays.
std::uint64_t WasteWatch::arrived_bytes() const {
    std::uint64_t bytes = 0;
    for (HostId host = 1; host < stage_.world.hosts(); ++host) {
        bytes += stage_.world.host(host).bulk_bytes_in;
    }
    return bytes - earlier_bytes_;
}

std::size_t WasteWatch::jobs_on_their_way(HostId worker) const {
    const auto& arrived = stage_.world.host(worker).router->farm().jobs().attempts().all();
    std::size_t count = 0;
    for (HostId host = 0; host < stage_.world.hosts(); ++host) {
        if (!stage_.world.runs(host)) {
            continue;
        }
        for (const auto& [id, sent] :
             stage_.world.host(host).router->farm().jobs().owned().attempts()) {
            const auto there = arrived.find(id);
            const bool has_begun =
                there != arrived.end() && there->second.state != router::JobNote::Verb::queued;
            count += sent.machine == stage_.name(worker) &&
                             sent.request.service == service_name::pool && !has_begun
                         ? 1U
                         : 0U;
        }
    }
    return count;
}

void WasteWatch::note(bool is_wrong, const std::string& what) {
    const base::Instant now = stage_.world.now();
    if (!is_wrong) {
        wrong_since_.erase(what);
    } else if (now - wrong_since_.try_emplace(what, now).first->second >= waste_time_max) {
        stage_.judge.fail("at " + seconds_text(now) + ", " + what);
    }
}

void WasteWatch::look(const std::map<HostId, Workers>& workers, std::size_t waiting) {
    World& world = stage_.world;
    const std::uint64_t moved = arrived_bytes() + world.host(0).bulk_bytes_in;
    moved_at_ = std::exchange(seen_bytes_, moved) != moved ? world.now() : moved_at_;
    const bool has_jobs = waiting > 0 || std::ranges::any_of(workers, [](const auto& one) {
                              return one.second.jobs > 0;
                          });
    if (!has_jobs || !is_calm_since(reviewed_at_)) {
        return wrong_since_.clear();
    }
    std::map<HostId, ShownPool> shown;
    std::size_t queued = 0;
    for (HostId host = 0; host < world.hosts(); ++host) {
        shown[host] = world.runs(host) ? ask_for_pool(world, host) : ShownPool{};
        queued += shown[host].waiting;
    }
    std::size_t sent = 0;
    for (const auto& [host, here] : workers) {
        const std::string& name = stage_.name(host);
        const std::size_t coming = jobs_on_their_way(host);
        const bool has_room =
            world.host(host).router->farm().jobs().answers().has_room_for(
                stage_.name(static_cast<HostId>(world.hosts() - 1)), service_name::pool) &&
            !has_failing_worker(*world.host(host).router);
        sent += coming;
        note(here.jobs + coming > here.slots, name + " is given more jobs than it has slots");
        // On a full line, a grant takes seconds, so one slot or another is always free. In a
        // tunnel, the request for a further slot also waits behind the job that is on its way there.
        const bool is_idle = here.jobs + coming < here.slots && queued > 0 && has_room;
        const bool is_served = is_idle && stage_.plan.has_thin_lines &&
                               (was_just_sent_a_job(world, host) || (coming > 0 && has_progress()));
        note(is_idle && !is_served, "a slot of " + name + " is idle while jobs wait");
        note(shown[host].busy != here.jobs, "`pools` miscounts the jobs of " + name);
    }
    note(queued + sent != waiting, "`pools` miscounts the waiting jobs");
}

bool WasteWatch::has_progress() const {
    return stage_.world.now() - moved_at_ <= 2 * interval &&
           arrived_bytes() < crossings_max * expected_bytes_;
}

void WasteWatch::review() {
    const std::uint64_t bytes = arrived_bytes();
    if (stage_.plan.has_thin_lines && !stage_.plan.has(Work::streamed_calls) &&
        is_calm_since(reviewed_at_) &&
        bytes >
            expected_bytes_ + expected_bytes_ / 10 + stage_.plan.machines() * switch_bytes_max) {
        stage_.judge.fail("the lines have carried " + std::to_string(bytes) +
                          " bytes for jobs and answers of " + std::to_string(expected_bytes_));
    }
    earlier_bytes_ += bytes;
    expected_bytes_ = 0;
    reviewed_at_ = stage_.world.now();
}

}  // namespace jetway::sim
