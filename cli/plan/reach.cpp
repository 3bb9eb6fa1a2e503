#include "cli/plan/reach.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cli/find_router.h"
#include "cli/output.h"
#include "faces/console/fields.h"
#include "runtime/client/control.h"

namespace jetway::cli {

bool Reach::has(const std::string& machine) const {
    return std::find(machines.begin(), machines.end(), machine) != machines.end();
}

const Way* Reach::way(const std::string& from, const std::string& to) const {
    const auto found = ways.find({from, to});
    return found == ways.end() ? nullptr : &found->second;
}

std::optional<NearestWay> Reach::nearest(const std::string& from,
                                         const std::string& service) const {
    std::optional<NearestWay> best;
    for (const std::string& machine : machines_with(service)) {
        if (machine == from) {
            return NearestWay{machine, {}};
        }
        const Way* found = way(from, machine);
        if (found != nullptr && (!best || found->cost < best->way.cost)) {
            best = NearestWay{machine, *found};
        }
    }
    return best;
}

std::vector<std::string> Reach::machines_with(const std::string& service) const {
    std::vector<std::string> found;
    for (const auto& [machine, names] : services) {
        if (names.contains(service)) {
            found.push_back(machine);
        }
    }
    return found;
}

std::set<std::string> Reach::service_names() const {
    std::set<std::string> names;
    for (const auto& [machine, own] : services) {
        names.insert(own.begin(), own.end());
    }
    return names;
}

std::vector<std::vector<std::string>> Reach::islands() const {
    std::vector<std::vector<std::string>> all;
    for (const std::string& machine : machines) {
        const auto home = std::find_if(all.begin(), all.end(), [&](const auto& island) {
            return std::all_of(island.begin(), island.end(), [&](const std::string& other) {
                return (way(machine, other) != nullptr || silent.contains(machine)) &&
                       (way(other, machine) != nullptr || silent.contains(other));
            });
        });
        if (home != all.end()) {
            home->push_back(machine);
        } else {
            all.push_back({machine});
        }
    }
    return all;
}

ReachIndex::ReachIndex(const Reach& reach) : reach_(reach) {
    for (const std::string& name : reach.machines) {
        numbers_.emplace(name, numbers_.size());
    }
    for (const auto& [name, services] : reach.services) {
        const std::size_t number = numbers_.emplace(name, numbers_.size()).first->second;
        for (const std::string& service : services) {
            offers_[service].push_back(number);
        }
    }
}

ReachIndex::Machines ReachIndex::machine(const std::string& name) const {
    const auto found = numbers_.find(name);
    return found != numbers_.end() ? Machines{found->second} : Machines{};
}

const ReachIndex::Machines& ReachIndex::machines_with(const std::string& service) const {
    static const Machines none;
    const auto found = offers_.find(service);
    return found != offers_.end() ? found->second : none;
}

void ReachIndex::look_from(const std::string& from) {
    static const Way to_itself;
    ways_.assign(numbers_.size(), nullptr);
    auto way = reach_.ways.lower_bound({from, ""});
    const auto is_ours = [&] { return way != reach_.ways.end() && way->first.first == from; };
    for (const auto& [name, number] : numbers_) {
        while (is_ours() && way->first.second < name) {
            ++way;
        }
        if (name == from) {
            ways_[number] = &to_itself;
        } else if (is_ours() && way->first.second == name) {
            ways_[number] = &way->second;
        }
    }
}

const Way* ReachIndex::nearest(const Machines& machines) const {
    const Way* best = nullptr;
    for (const std::size_t number : machines) {
        const Way* way = ways_[number];
        if (way != nullptr && (best == nullptr || way->cost < best->cost)) {
            best = way;
        }
    }
    return best;
}

namespace {

class Comparison {
public:
    Comparison(const Reach& before, const Reach& after) : before_(before), after_(after) {}

    ReachChanges take() {
        compare_machines();
        ReachIndex before(before_);
        ReachIndex after(after_);
        std::vector<Target> targets;
        for (const std::string& to : after_.machines) {
            if (before_.has(to)) {
                targets.push_back({to, false, before.machine(to), after.machine(to)});
            }
        }
        for (const std::string& to : before_.service_names()) {
            targets.push_back({to, true, before.machines_with(to), after.machines_with(to)});
        }
        for (const std::string& from : after_.machines) {
            if (!before_.has(from) || before_.silent.contains(from) ||
                after_.silent.contains(from)) {
                continue;
            }
            before.look_from(from);
            after.look_from(from);
            for (const Target& to : targets) {
                const Way* was = before.nearest(to.before);
                const Way* is = after.nearest(to.after);
                if (was == nullptr || is == nullptr ? was != is : *was != *is) {
                    add({from, to.name, to.is_service, copy(was), copy(is)});
                }
            }
        }
        return std::move(changes_);
    }

private:
    struct Target {
        std::string name;
        bool is_service = false;
        ReachIndex::Machines before;
        ReachIndex::Machines after;
    };

    static std::optional<Way> copy(const Way* way) {
        return way == nullptr ? std::nullopt : std::optional(*way);
    }

    void compare_machines() {
        for (const std::string& machine : before_.machines) {
            if (!after_.has(machine)) {
                changes_.machines_go.push_back(machine);
            } else {
                list_missing(machine, before_, after_, changes_.services_go);
            }
        }
        for (const std::string& machine : after_.machines) {
            if (!before_.has(machine)) {
                changes_.machines_come.push_back(machine);
            } else {
                list_missing(machine, after_, before_, changes_.services_come);
            }
        }
    }

    // Adds the services that the machine has in `has`, but not in `lacks`.
    static void list_missing(const std::string& machine, const Reach& has, const Reach& lacks,
                             std::vector<std::pair<std::string, std::string>>& to) {
        const auto own = has.services.find(machine);
        const auto other = lacks.services.find(machine);
        if (own == has.services.end()) {
            return;
        }
        for (const std::string& service : own->second) {
            if (other == lacks.services.end() || !other->second.contains(service)) {
                to.emplace_back(service, machine);
            }
        }
    }

    void add(WayChange change) {
        const auto& [before, after] = std::pair(change.before, change.after);
        if (before && !after) {
            changes_.unreachable.push_back(std::move(change));
        } else if (!before && after) {
            changes_.reachable.push_back(std::move(change));
        } else if (before && after && before->cost < after->cost) {
            changes_.longer.push_back(std::move(change));
        } else if (before && after && before->cost > after->cost) {
            changes_.shorter.push_back(std::move(change));
        } else if (before && after && before->neighbour != after->neighbour && !change.service) {
            ++changes_.rerouted;
        }
    }

    const Reach& before_;
    const Reach& after_;
    ReachChanges changes_;
};

}  // namespace

bool ReachChanges::empty() const {
    return machines_come.empty() && machines_go.empty() && services_come.empty() &&
           services_go.empty() && unreachable.empty() && reachable.empty() && longer.empty() &&
           shorter.empty() && rerouted == 0;
}

ReachChanges compare(const Reach& before, const Reach& after) {
    return Comparison(before, after).take();
}

namespace {

// Adds the routes of one machine.
void add_answer(Reach& reach, const std::string& machine, const envelope::Json& answer) {
    for (const envelope::Json& way : console::list_at(answer, "ways")) {
        if (console::text_at(way, "state") == "selected") {
            reach.ways[{machine, console::text_at(way, "machineId")}] = {
                console::text_at(way, "neighbour"),
                static_cast<std::uint32_t>(console::number_at(way, "hops")),
                static_cast<std::uint32_t>(console::number_at(way, "cost"))};
        }
    }
}

// Adds the machines that can be reached, and their services.
void add_machines(Reach& reach, const envelope::Json& answer) {
    for (const envelope::Json& machine : console::list_at(answer, "machines")) {
        if (!console::flag_at(machine, "reachable")) {
            continue;
        }
        const std::string name = console::text_at(machine, "machineId");
        reach.machines.push_back(name);
        for (const envelope::Json& service : console::list_at(machine, "services")) {
            reach.services[name].insert(console::text_at(service, "name"));
        }
    }
}

}  // namespace

std::optional<Reach> read_live_reach(const RouterOptions& options, int& exit_code) {
    client::Runtime runtime;
    const auto client = reach_router(runtime, options, exit_code);
    if (!client) {
        return std::nullopt;
    }
    const auto ask = [&](const std::string& machine) {
        return client::control(*client, {"graph", {}, machine}, options.timeout);
    };
    const base::Result<envelope::Json> first = ask("");
    if (!first) {
        exit_code = fail("graph of router@" + client->machine_id(), first.error());
        return std::nullopt;
    }
    Reach reach;
    add_machines(reach, *first);
    add_answer(reach, client->machine_id(), *first);
    for (const std::string& machine : reach.machines) {
        if (machine == client->machine_id()) {
            continue;
        }
        if (const base::Result<envelope::Json> answer = ask(machine)) {
            add_answer(reach, machine, *answer);
        } else {
            reach.silent.insert(machine);
            complain("router@" + machine + " does not say what it reaches: " + answer.error().code +
                     "; its routes are not compared");
        }
    }
    return reach;
}

}  // namespace jetway::cli
