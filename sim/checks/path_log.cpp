#include "sim/checks/path_log.h"

#include <bit>
#include <map>

namespace jetway::sim {

PathLog::PathLog(const World& world)
    : world_(world),
      machines_(world.hosts() <= machines_max ? world.hosts() : 0),
      paths_(machines_ * machines_, {Path{}}) {}

bool PathLog::works(HostId host, const router::Neighbour& link) const {
    return !link.is_suspect && world_.carries(host, link.terminal) &&
           (link.stream_terminal == 0 || world_.carries(host, link.stream_terminal));
}

std::vector<PathLog::Step> PathLog::steps_from(HostId host) const {
    std::vector<Step> steps(machines_);
    const router::Router* router = world_.host(host).router.get();
    std::map<gossip::LinkId, Step> links;
    for (HostId to = 0; router != nullptr && to < machines_; ++to) {
        const gossip::LearnedRoute* route = router->gossip().selected(world_.host(to).name);
        if (route == nullptr) {
            continue;
        }
        const auto [link, is_new] = links.try_emplace(route->link);
        if (const router::Neighbour* next =
                is_new ? router->neighbours().find(route->link) : nullptr) {
            link->second = {world_.connected_to(host, next->terminal), works(host, *next)};
        }
        const router::Neighbour* direct = router->neighbours().direct_to(world_.host(to).name);
        steps[to] = {link->second.next, link->second.works && !gossip::is_suspect(route->cost) &&
                                            (direct == nullptr || works(host, *direct))};
    }
    return steps;
}

void PathLog::sample() {
    std::vector<std::vector<Step>> steps;
    steps.reserve(machines_);
    for (HostId host = 0; host < machines_; ++host) {
        steps.push_back(steps_from(host));
    }
    for (HostId from = 0; from < machines_; ++from) {
        for (HostId to = 0; to < machines_; ++to) {
            Path path{sampled_at_, world_.now(), 0, world_.is_responsive(from)};
            HostId at = from;
            for (std::size_t left = machines_; left > 0 && at != to && at < machines_; --left) {
                path.relays |= at != from ? std::uint64_t{1} << at : 0;
                path.works = path.works && steps[at][to].works;
                at = steps[at][to].next.value_or(machines_max);
            }
            path.works = path.works && at == to;
            std::vector<Path>& log = paths_[from * machines_ + to];
            path.relays |= path.works ? 0 : log.back().relays;
            if (path.works != log.back().works || path.relays != log.back().relays) {
                log.push_back(path);
            }
        }
    }
    sampled_at_ = world_.now();
}

void PathLog::add_to(Summary& summary, HostId one, HostId other, base::Instant from,
                     base::Instant until) const {
    if (std::max(one, other) >= machines_) {
        summary = {true, world_.hosts()};
        return;
    }
    for (const std::size_t pair : {one * machines_ + other, other * machines_ + one}) {
        for (auto path = paths_[pair].rbegin(); path != paths_[pair].rend(); ++path) {
            if (path->earliest <= until) {
                summary.is_disturbed |= !path->works || path->latest >= from;
                summary.hops = std::max(summary.hops,
                                        1 + static_cast<std::size_t>(std::popcount(path->relays)));
            }
            if (path->latest < from && path->works) {
                break;
            }
        }
    }
}

}  // namespace jetway::sim
