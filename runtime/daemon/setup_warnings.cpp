#include "runtime/daemon/setup_warnings.h"

#include <algorithm>
#include <set>
#include <utility>

namespace jetway::daemon {

std::vector<std::string> excluded_instances(const router::Router& router) {
    const router::Options& options = router.options();
    std::set<std::string> names;
    for (const auto& [name, instances] : router.services().registrations().services()) {
        names.insert(name);
    }
    for (const auto& [name, instances] : router.services().attachments().instances()) {
        names.insert(name);
    }
    std::vector<std::string> warnings;
    for (const std::string& name : names) {
        const envelope::Limits* limits = options.access.limits_of(options.machine);
        std::string warning =
            options.machine + " has an instance of " + name + " that gets no calls, because ";
        if (limits != nullptr && !limits->may_offer(name)) {
            warning += "its token lacks `--offer " + name +
                       "`: let it join with a token that has it, or remove the instance";
        } else if (!options.access.may_offer(name, options.machine)) {
            warning += "the access rule doesn't list " + options.machine +
                       " under `offer`: list it, or remove the instance";
        } else {
            continue;
        }
        warnings.push_back(std::move(warning));
    }
    return warnings;
}

std::optional<base::Address> seed_at_closed_port(
    const config::MachineConfig& machine, const io::Certificate& own,
    const std::vector<base::Address>& first_listeners) {
    std::optional<base::Address> closed;
    for (const base::Address& seed : machine.seeds) {
        const auto has_host = [&seed](const auto& hosts) {
            return std::ranges::count(hosts, seed.host) > 0;
        };
        const auto has_port = [&seed](const std::vector<base::Address>& addresses) {
            return std::ranges::count(addresses, seed.port, &base::Address::port) > 0;
        };
        if (!has_host(own.hosts) && !has_host(own.addresses)) {
            continue;
        }
        if (has_port(machine.listen) || has_port(machine.advertise)) {
            return std::nullopt;
        }
        if (has_port(first_listeners)) {
            closed = seed;
        }
    }
    return closed;
}

}  // namespace jetway::daemon
