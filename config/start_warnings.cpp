#include "config/start_warnings.h"

#include <map>

#include "config/machine.h"

namespace jetway::config {
namespace {

// A machine with an entry of its own gets nothing from `*`. Losing `listen` shows only later,
// because the links that are open stay.
void warn_of_lost_keys(const YamlNode& machines, const Deployment& deployment, Problems& problems) {
    const YamlNode* wildcard = machines.find(any_machine);
    for (std::size_t i = 0, listed = 0; wildcard != nullptr && i < machines.keys.size(); ++i) {
        if (machines.keys[i].text == any_machine) {
            continue;
        }
        const MachineConfig& machine = deployment.machines[listed++];
        const YamlNode& entry = machines.items[i];
        const std::string lacks =
            in_quotes(machine.name) + " has an entry of its own, so it doesn't get ";
        if (entry.find("listen") == nullptr && machine.listen.empty() &&
            !deployment.others->listen.empty()) {
            problems.warn(
                machine.place,
                lacks + "the `listen` of `\"*\"`, and no machine can dial it: add `listen: \"" +
                    deployment.others->listen.front().text() +
                    "\"` here, or `listen: []` if it shall only dial others");
        }
        std::string keys;
        for (const YamlNode& key : wildcard->keys) {
            if (key.text != "listen" && entry.find(key.text) == nullptr) {
                keys += (keys.empty() ? "" : ", ") + in_quotes(key.text);
            }
        }
        if (!keys.empty() && machine.name == deployment.own_machine) {
            problems.warn(machine.place,
                          lacks + keys + " from `\"*\"`: write all its keys into one entry");
        }
    }
}

bool share_a_port(const Address& a, const Address& b) {
    const auto is_ipv6 = [](const Address& one) { return one.host.find(':') != std::string::npos; };
    // A listener at :: usually takes the port for IPv4, too, unless it is paired with 0.0.0.0.
    const bool has_dual_stack =
        (a.host == "::" || b.host == "::") && a.host != "0.0.0.0" && b.host != "0.0.0.0";
    return a.host == b.host || has_dual_stack ||
           (is_ipv6(a) == is_ipv6(b) && (is_wildcard_host(a.host) || is_wildcard_host(b.host)));
}

void warn_of_shared_ports(const MachineConfig& machine, Problems& problems) {
    std::map<std::uint16_t, std::vector<const Address*>> by_port;
    std::map<std::uint16_t, std::vector<const Address*>> wildcards_by_port;
    std::set<std::string> places;
    const auto look_at = [&](const Address& address) {
        if (address.is_unix_socket() || address.port == 0) {
            return;
        }
        // A new host can only clash with a wildcard.
        const bool is_new =
            places.insert(address.place()).second && !is_wildcard_host(address.host);
        for (const Address* other : (is_new ? wildcards_by_port : by_port)[address.port]) {
            if (share_a_port(*other, address)) {
                problems.warn(machine.place, in_quotes(machine.name) + " can't listen at both " +
                                                 in_quotes(other->place()) + " and " +
                                                 in_quotes(address.place()) +
                                                 ": give one of them another port");
                return;
            }
        }
        by_port[address.port].push_back(&address);
        if (is_wildcard_host(address.host)) {
            wildcards_by_port[address.port].push_back(&address);
        }
    };
    std::for_each(machine.listen.begin(), machine.listen.end(), look_at);
    for_each_listener(machine, look_at);
    if (machine.ingress.on()) {
        std::for_each(machine.ingress.listen.begin(), machine.ingress.listen.end(), look_at);
    }
}

void warn_of_hop_limit(const MachineConfig& machine, Problems& problems) {
    if (machine.router.hop_limit == 1) {
        problems.warn(machine.place, in_quotes(machine.name) +
                                         " has `hop_limit: 1`, which counts its own router, so it "
                                         "can't call or answer any other machine");
    }
}

}  // namespace

void add_start_warnings(const YamlNode& machines, const Deployment& deployment,
                        Problems& problems) {
    warn_of_lost_keys(machines, deployment, problems);
    for (const MachineConfig& machine : deployment.machines) {
        warn_of_shared_ports(machine, problems);
        warn_of_hop_limit(machine, problems);
    }
    if (deployment.others) {
        warn_of_shared_ports(*deployment.others, problems);
        warn_of_hop_limit(*deployment.others, problems);
    }
}

}  // namespace jetway::config
