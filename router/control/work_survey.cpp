#include "router/control/work_survey.h"

#include <algorithm>
#include <map>
#include <set>

namespace jetway::router {

namespace {

using services::ServiceWork;
using services::WorkInProgress;

void add_jobs(ServiceWork& work, std::uint64_t jobs, base::Instant oldest) {
    work.jobs += jobs;
    work.oldest_job = std::min(work.oldest_job, oldest);
}

void add_client(WorkInProgress& all, const Connection& client,
                const services::Attachments& attachments, bool has_pool_jobs, base::Instant now) {
    const ClientWork& work = client.forwarding.work;
    const bool reports = !client.session.empty();
    for (const envelope::WorkReport::Service& service : work.reported()) {
        if (service.count > 0) {
            add_jobs(all[service.name], service.count,
                     work.reported_at() - std::chrono::milliseconds(service.oldest_ms));
        }
    }
    const std::uint64_t guessed = has_pool_jobs || !work.reported().empty() ? 0 : work.owed(now);
    if (reports ? work.is_report_current() : guessed == 0) {
        return;
    }
    // The router's own count doesn't say which of the client's services has the jobs.
    services::Attachments::Names names = attachments.names(client.terminal.id());
    names.insert(client.forwarding.detached.begin(), client.forwarding.detached.end());
    for (const std::string& name : names) {
        if (guessed > 0) {
            add_jobs(all[name], guessed, work.owed_since());
        }
        if (reports) {
            all[name].unreported.push_back(client.client);
        }
    }
}

bool carries_service(const StreamUse& use) {
    return use.purpose == StreamUse::Purpose::instance || use.purpose == StreamUse::Purpose::call;
}

}  // namespace

WorkInProgress survey_work(const ConnectionTable& connections,
                           const services::Attachments& attachments, const PoolJobs& jobs,
                           const std::vector<const StreamUse*>& streams, base::Instant now) {
    WorkInProgress all;
    std::set<TerminalId> counted;  // workers whose jobs only the pool knows
    jobs.for_each([&](const PoolJob& job) {
        const Connection* worker = connections.find(job.worker);
        const bool is_reported = worker != nullptr && job.has_session &&
                                 (worker->forwarding.work.is_report_current() ||
                                  !worker->forwarding.work.reported().empty());
        if (job.client != 0 && !is_reported) {
            add_jobs(all[job.service], 1, job.began);
            counted.insert(job.worker);
        }
    });
    connections.for_each([&](const Connection& client) {
        if (client.client_number != 0 && client.terminal.up()) {
            add_client(all, client, attachments, counted.contains(client.terminal.id()), now);
        }
    });
    for (const StreamUse* use : streams) {
        if (carries_service(*use) && use->is_server()) {
            ++all[use->service].streams;
        }
    }
    return all;
}

std::size_t count_outgoing(const std::vector<const StreamUse*>& streams) {
    return static_cast<std::size_t>(std::ranges::count_if(
        streams, [](const StreamUse* use) { return carries_service(*use) && !use->is_server(); }));
}

std::vector<std::vector<std::string>> group_neighbours(const gossip::Gossip& gossip,
                                                       const NeighbourTable& neighbours,
                                                       bool keeps_relaying) {
    std::map<LinkId, LinkId> parents;  // a union-find
    const auto root_of = [&parents](LinkId link) {
        while (parents.at(link) != link) {
            parents.at(link) = parents.at(parents.at(link));
            link = parents.at(link);
        }
        return link;
    };
    neighbours.for_each([&](const Neighbour& one) {
        if (one.kind == LinkKind::ordinary && gossip.find(one.machine)) {
            parents.emplace(one.id, one.id);
        }
    });
    neighbours.for_each_direct([&](const Neighbour& one) {
        if (const gossip::LearnedRoute* route = gossip.selected(one.machine);
            route != nullptr && route->link == one.id) {
            parents.emplace(one.id, one.id);
        }
    });
    for (const auto& [link, parent] : parents) {
        for (const gossip::LearnedRoute& route :
             gossip.find(neighbours.find(link)->machine)->routes) {
            if (parents.contains(route.link) &&
                (route.announced_cost <= gossip::drained_cost || !keeps_relaying)) {
                const LinkId root = root_of(link);
                parents.at(root_of(route.link)) = root;
            }
        }
    }
    std::map<LinkId, std::vector<std::string>> by_root;
    for (const auto& [link, parent] : parents) {
        by_root[root_of(link)].push_back(neighbours.find(link)->machine);
    }
    std::vector<std::vector<std::string>> groups;
    for (auto& [root, machines] : by_root) {
        std::ranges::sort(machines);
        groups.push_back(std::move(machines));
    }
    std::ranges::sort(groups);
    return groups;
}

}  // namespace jetway::router
