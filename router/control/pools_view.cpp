// The answer to `pools`.
#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "router/control/answers.h"
#include "router/control/jobs_view.h"
#include "router/control/service_requests.h"
#include "router/table/queueing.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

namespace {

constexpr std::size_t listed_receivers_max = 8;

struct Worker {
    const Offer* offer = nullptr;  // null if it has detached
    std::uint64_t busy = 0;
    std::uint64_t hung = 0;
    base::Instant oldest_job = base::never;

    std::string_view state() const {
        return offer == nullptr                   ? "finishing"
               : offer->up() && offer->is_ejected ? "ejected"
                                                  : envelope::health_name(offer->health);
    }
};

struct Pool {
    WorkerPools::Backlog backlog;
    std::map<TerminalId, Worker> workers;
    OwnedJobs::Totals totals;
    std::size_t kept_answers = 0;
    std::size_t kept_bytes = 0;
    std::size_t in_transit = 0;
    std::set<std::string> awaited_receivers;
    bool is_blocked = false;  // by its kept answers
};

std::map<std::string, Pool> find_pools(const RouterState& router) {
    const WorkerPools& pools = router.farm.pools();
    std::map<std::string, Pool> all;
    router.forwarding.table().for_each_service([&](const ServiceEntry& service) {
        if (pools.policy_of(service.name) == nullptr) {
            return;
        }
        Pool& pool = all[service.name];
        for (const Offer& offer : service.offers) {
            if (offer.here != 0) {
                pool.workers[offer.here].offer = &offer;
            }
        }
    });
    const JobKeeper& keeper = pools.keeper();
    for (const std::string& name :
         unlisted_pools(router.forwarding.table(), keeper.peers().availability().machines())) {
        all.try_emplace(name);
    }
    for (const auto& [id, answer] : keeper.answers().all()) {
        if (answer.tag.owner.empty() && !all.contains(answer.service)) {
            continue;  // an unclaimed answer's service may be no pool
        }
        Pool& pool = all[answer.service];
        ++pool.kept_answers;
        pool.kept_bytes += answer.body->size();
        const bool blocks = !keeper.answers().has_room_for(answer.tag.owner, answer.service);
        pool.is_blocked = pool.is_blocked || blocks;
        if (envelope::EnvelopeView view;
            (blocks || answer.is_parked || answer.refused_since != base::never ||
             answer.cut_off_since != base::never) &&
            pool.awaited_receivers.size() < listed_receivers_max &&
            envelope::read_envelope(*answer.body, view) == nullptr) {
            pool.awaited_receivers.emplace(view.destination);
        }
    }
    for (const auto& [name, backlog] : pools.backlogs()) {
        all[name].backlog = backlog;
    }
    pools.running().jobs().for_each([&](const PoolJob& job) {
        if (const auto pool = all.find(job.service); pool != all.end() && job.worker != 0) {
            Worker& worker = pool->second.workers[job.worker];
            ++worker.busy;
            worker.hung += job.is_hung ? 1 : 0;
            worker.oldest_job = std::min(worker.oldest_job, job.began);
        }
    });
    for (const auto& [id, attempt] : keeper.owned().attempts()) {
        if (attempt.is_in_transit && !attempt.is_presumed_lost) {
            ++all[attempt.request.service].in_transit;
        }
    }
    for (const auto& [name, totals] : keeper.owned().totals()) {
        if (const auto pool = all.find(name); pool != all.end()) {
            pool->second.totals = totals;
        }
    }
    return all;
}

}  // namespace

Json pools_json(const RouterState& router, std::string_view service) {
    const auto age_ms = [&router](base::Instant since) {
        return base::to_microseconds(router.now - std::min(since, router.now)) / 1'000;
    };
    Json answer = {{"pools", Json::array()}, {"workers", Json::array()}};
    for (const auto& [name, pool] : find_pools(router)) {
        if (!service.empty() && name != service) {
            continue;
        }
        std::uint64_t slots = 0;
        std::uint64_t busy = 0;
        for (const auto& [terminal, worker] : pool.workers) {
            const services::Instance* instance = router.attachments.find(terminal, name);
            const std::uint64_t own_slots = worker.offer != nullptr ? worker.offer->slots : 0;
            if (worker.state() == "up") {
                slots += own_slots;
                busy += worker.busy;
            }
            const WorkerRecords::Record& record =
                router.farm.pools().running().records().of({terminal, name});
            const Connection* program = router.connections.find(terminal);
            const std::int64_t pid =
                program != nullptr ? program->arrival.user.value_or(SystemUser{}).pid : 0;
            answer["workers"].push_back(
                {{"service", name},
                 {"terminal", router.terminal_name(terminal)},
                 {"program", program != nullptr ? program->program : std::string()},
                 {"pid", pid != 0 ? Json(pid) : Json()},
                 {"version", instance != nullptr ? instance->service.version : std::string()},
                 {"state", worker.state()},
                 {"slots", own_slots},
                 {"busy", worker.busy},
                 {"oldestJobMs", age_ms(worker.oldest_job)},
                 {"finished", record.finished + record.unjudged - record.own_errors},
                 {"failed", record.failed + record.own_errors},
                 {"ownErrorsInRow", record.own_errors_in_row},
                 {"hung", worker.hung},
                 {"failuresInRow", record.failures_in_row},
                 {"failedTrial", record.has_failed_trial},
                 {"refusing", record.is_failing && record.only_refuses},
                 {"failingMs", age_ms(record.first_failure_at)},
                 {"lastSuccessMs", age_ms(record.success_at)}});
        }
        const ServiceEntry* known = router.forwarding.table().service(name);
        const auto lacks_slots = [&router](const Offer& one) {
            return one.reach != nullptr && !is_pooled(one) &&
                   router.forwarding.table().machine_at(one.machine).self;
        };
        Json servers = Json::array();
        for (const Offer& one :
             known != nullptr ? std::span(known->offers) : std::span<const Offer>()) {
            if (one.reach != nullptr && is_pooled(one) &&
                router.forwarding.table().machine_at(one.machine).self) {
                servers.push_back({{"address", one.reach->address.text()}, {"up", one.up()}});
            }
        }
        answer["pools"].push_back(
            {{"name", name},
             {"waiting", pool.backlog.jobs},
             {"waitingBytes", pool.backlog.bytes},
             {"oldestWaitingMs", age_ms(pool.backlog.oldest)},
             {"full", pool.backlog.held_since != base::never},
             {"slots", slots},
             {"busy", busy},
             {"reruns", pool.totals.reruns},
             {"lostJobs", pool.totals.lost},
             {"keptAnswers", pool.kept_answers},
             {"keptBytes", pool.kept_bytes},
             {"inTransit", pool.in_transit},
             {"awaitedReceivers", pool.awaited_receivers},
             {"servers", servers},
             {"serversWithoutSlots",
              known != nullptr ? std::ranges::count_if(known->offers, lacks_slots) : 0},
             {"blockedByAnswers", pool.is_blocked},
             {"blockedByMemory",
              pool.backlog.jobs > 0 &&
                  !router.farm.jobs().owned().has_room(router.forwarding.table().service(name))}});
    }
    return answer;
}

Answer answer_pools(const RouterState& router, const ControlRequest& request) {
    Json answer = router.begin("jetway.pools/1");
    answer.update(pools_json(router, request.text("service")));
    if (const ProcessFigures figures =
            answer["workers"].empty() ? ProcessFigures() : router.figures();
        !figures.agent.empty()) {
        answer["agent"] = figures.agent;
    }
    if (request.flag("jobs")) {
        answer.update(jobs_json(router, request.text("service")));
    }
    return packed(answer);
}

}  // namespace jetway::router
