#include "cli/plan/study.h"

#include <algorithm>
#include <set>

namespace jetway::cli {

namespace {

class SinglePointSearch {
public:
    SinglePointSearch(const sim::Topology& topology, const Reach& reach)
        : topology_(topology), reach_(reach), next_(topology.machines.size()) {
        for (std::size_t i = 0; i < topology.links.size(); ++i) {
            const sim::Link& link = topology.links[i];
            const std::string& a = topology.machines[link.a].name;
            const std::string& b = topology.machines[link.b].name;
            if (reach.way(a, b) != nullptr && reach.way(b, a) != nullptr) {
                next_[link.a].push_back({link.b, i});
                next_[link.b].push_back({link.a, i});
            }
        }
    }

    std::vector<SinglePoint> take() {
        std::vector<SinglePoint> found;
        for (sim::MachineId machine = 0; machine < next_.size(); ++machine) {
            std::vector<sim::MachineId> ends;
            for (const Step& step : next_[machine]) {
                ends.push_back(step.to);
            }
            add(found, {machine, 0, islands_of(ends, machine, std::nullopt)});
        }
        for (std::size_t i = 0; i < topology_.links.size(); ++i) {
            const sim::Link& link = topology_.links[i];
            add(found, {std::nullopt, i, islands_of({link.a, link.b}, std::nullopt, i)});
        }
        return found;
    }

private:
    struct Step {
        sim::MachineId to;
        std::size_t link;
    };

    void add(std::vector<SinglePoint>& to, SinglePoint point) const {
        if (point.islands.size() > 1 && any_reached(point.islands)) {
            to.push_back(std::move(point));
        }
    }

    // True if machines of different groups reach each other while nothing fails.
    bool any_reached(const std::vector<std::vector<sim::MachineId>>& islands) const {
        for (const auto& island : islands) {
            for (const sim::MachineId from : island) {
                for (const auto& other : islands) {
                    if (&other != &island && reaches(from, other)) {
                        return true;
                    }
                }
            }
        }
        return false;
    }
    bool reaches(sim::MachineId from, const std::vector<sim::MachineId>& island) const {
        return std::any_of(island.begin(), island.end(), [&](sim::MachineId to) {
            return reach_.way(topology_.machines[from].name, topology_.machines[to].name) !=
                   nullptr;
        });
    }

    // The groups of connected machines around `ends` that remain without one machine or link.
    std::vector<std::vector<sim::MachineId>> islands_of(const std::vector<sim::MachineId>& ends,
                                                        std::optional<sim::MachineId> machine,
                                                        std::optional<std::size_t> link) const {
        std::vector<std::vector<sim::MachineId>> islands;
        std::vector<bool> seen(next_.size(), false);
        for (const sim::MachineId end : ends) {
            if (seen[end] || (link && !joins(*link))) {
                continue;
            }
            std::vector<sim::MachineId> island = {end};
            seen[end] = true;
            for (std::size_t i = 0; i < island.size(); ++i) {
                for (const Step& step : next_[island[i]]) {
                    if (!seen[step.to] && step.to != machine && step.link != link) {
                        seen[step.to] = true;
                        island.push_back(step.to);
                    }
                }
            }
            std::sort(island.begin(), island.end());
            islands.push_back(std::move(island));
        }
        std::sort(islands.begin(), islands.end(), [](const auto& one, const auto& other) {
            return one.size() != other.size() ? one.size() > other.size() : one < other;
        });
        return islands;
    }

    bool joins(std::size_t link) const {
        const auto& steps = next_[topology_.links[link].a];
        return std::any_of(steps.begin(), steps.end(),
                           [&](const Step& step) { return step.link == link; });
    }

    const sim::Topology& topology_;
    const Reach& reach_;
    std::vector<std::vector<Step>> next_;
};

}  // namespace

std::vector<SinglePoint> find_single_points(const sim::Topology& topology, const Reach& reach) {
    return SinglePointSearch(topology, reach).take();
}

namespace {

struct Listener {
    const config::MachineConfig* machine;
    const config::Address* address;
    std::string name;
};

std::vector<Listener> tcp_listeners(const config::Deployment& deployment) {
    std::vector<Listener> all;
    for (const config::MachineConfig& machine : deployment.machines) {
        for (const config::Address& address : machine.listen) {
            all.push_back({&machine, &address, "listen " + address.text()});
        }
        for (const config::LocalTerminalConfig& local : machine.locals) {
            if (local.address.scheme == config::Address::Scheme::tcp) {
                all.push_back({&machine, &local.address,
                               "local terminal " + local.name + " " + local.address.text()});
            }
        }
    }
    return all;
}

// `::` also takes the port for IPv4. `0.0.0.0` does not take it for IPv6.
bool covers(const config::Address& wildcard, const config::Address& other) {
    return wildcard.host == "::" ||
           (wildcard.host == "0.0.0.0" && other.host.find(':') == std::string::npos);
}

bool clash(const Listener& one, const Listener& other) {
    const config::Address& a = *one.address;
    const config::Address& b = *other.address;
    if (a.port != b.port) {
        return false;
    }
    if (one.machine == other.machine) {
        return a == b || covers(a, b) || covers(b, a);
    }
    return a == b && !config::is_wildcard_host(a.host) && !config::is_loopback_host(a.host);
}

bool names_back(const config::Deployment& deployment, const config::LinkConfig& link,
                const std::string& machine) {
    const auto& links = deployment.find(link.peer)->links;
    return std::any_of(links.begin(), links.end(),
                       [&](const config::LinkConfig& other) { return other.peer == machine; });
}

}  // namespace

PlanFindings find_slips(const config::Deployment& deployment, const Reach& reach) {
    PlanFindings findings;
    std::set<std::pair<std::string, std::string>> used;  // (machine, neighbour)
    for (const auto& [pair, way] : reach.ways) {
        used.emplace(pair.first, way.neighbour);
    }
    for (const config::MachineConfig& machine : deployment.machines) {
        for (const config::LinkConfig& link : machine.links) {
            if (!names_back(deployment, link, machine.name)) {
                findings.one_sided.push_back({machine.name, link.name, link.peer});
            }
            if (!used.contains({machine.name, link.peer})) {
                findings.unused.push_back({machine.name, link.name, link.peer});
            }
        }
    }
    const std::vector<Listener> listeners = tcp_listeners(deployment);
    for (std::size_t i = 0; i < listeners.size(); ++i) {
        for (std::size_t j = i + 1; j < listeners.size(); ++j) {
            if (clash(listeners[i], listeners[j])) {
                findings.clashes.push_back({listeners[i].machine->name, listeners[i].name,
                                            listeners[j].machine->name, listeners[j].name});
            }
        }
    }
    return findings;
}

bool PlanStudy::loses() const {
    return !failed.unreachable.empty() || !changed.unreachable.empty() ||
           !changed.machines_go.empty();
}

base::Result<PlanStudy> study_plan(std::string file, const config::Deployment& deployment,
                                   const Failures& failures, const PlanMethod& method) {
    Rehearsal rehearsal(deployment, method);
    base::Result<Reach> reach = rehearsal.settle();
    if (!reach) {
        return reach.error();
    }
    PlanStudy study;
    study.file = std::move(file);
    study.topology = rehearsal.topology();
    study.reach = std::move(*reach);
    study.took = rehearsal.took();
    study.is_simulated = rehearsal.is_simulated();
    study.hop_limit = simulated_options(deployment).hop_limit;
    method.progress("single points of failure");
    study.single_points = find_single_points(study.topology, study.reach);
    study.findings = find_slips(deployment, study.reach);
    study.access = study_access(deployment);
    study.failures = failures;
    if (!failures.empty()) {
        rehearsal.fail(failures);
        base::Result<Reach> without = rehearsal.settle();
        if (!without) {
            return without.error();
        }
        study.failed_took = rehearsal.took();
        method.progress("comparing");
        study.failed = compare(study.reach, *without);
        study.without = std::move(*without);
    }
    return study;
}

void study_against_live(PlanStudy& study, Reach live) {
    Reach then = study.reach;
    for (const auto& [machine, services] : live.services) {
        if (then.has(machine)) {
            then.services[machine].insert(services.begin(), services.end());
        }
    }
    study.live = true;
    study.changed = compare(live, then);
    study.changed.services_go = compare(live, study.reach).services_go;
    // If several routes have the same cost, a router keeps the one that it learned first.
    study.changed.rerouted = 0;
    study.old = std::move(live);
}

void study_against(PlanStudy& study, std::string file, Reach old) {
    study.against = std::move(file);
    study.changed = compare(old, study.reach);
    study.old = std::move(old);
}

}  // namespace jetway::cli
