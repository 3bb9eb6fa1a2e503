// Reads one machine of the file, and checks everything that doesn't depend on other machines.
#pragma once

#include <vector>

#include "config/deployment.h"
#include "config/section.h"

namespace jetway::config {

// The name that stands for all machines that the file doesn't list.
inline constexpr std::string_view any_machine = "*";

struct MachineDraft {
    // Places in the file for problems of a link that are found later, when all machines are known.
    struct LinkPlaces {
        Place peer;
        Place address;
    };

    MachineConfig config;
    std::vector<LinkPlaces> links;  // one for each of config.links
    std::vector<Place> listen;      // one for each of config.listen
    bool has_listen = false;
};

// True if the machine may have links that aren't in the file.
inline bool finds_others(const MachineDraft& machine) {
    return machine.config.name == any_machine || !machine.config.seeds.empty() ||
           !machine.config.etcd.empty();
}

// `defaults` has the settings at the top of the file.
MachineDraft read_machine(const YamlNode& name, const YamlNode& body, const MachineConfig& defaults,
                          Problems& problems);

// The list at `services`, without those that have problems. `check` is that of the machine.
std::vector<router::ConfiguredService> read_services(const YamlNode& list,
                                                     const services::Check& check,
                                                     Problems& problems);

// The map at `name`, or nothing if there is none. What it doesn't name stays as in `present`.
std::optional<services::Check> read_check(const Section& section, std::string_view name,
                                          services::Check present);

// `token`, `token_file` and `allow` of a local or debug terminal. On Unix sockets the kernel tells
// the users and groups of clients.
LocalRules read_local_rules(const Section& terminal, bool unix_socket);

// `announce` of a network terminal.
gossip::AnnounceRules read_announce_rules(const YamlNode& node, Problems& problems);

// Where unchanged programs connect: `host:port`, `unix:///path`, or a port of loopback.
std::optional<Address> read_program_address(YamlNode node, Problems& problems);

// Visits the listeners that `trusted_networks` guards.
template <typename Machine, typename Visit>
void for_each_guarded_listener(Machine& machine, const Visit& visit) {
    for (auto& forward : machine.forwards) {
        visit(forward.listen);
    }
    for (auto* addresses : {&machine.names.listen, &machine.names.proxy}) {
        for (auto& address : *addresses) {
            visit(address);
        }
    }
}

// Visits every address in the file where this machine listens, except those for neighbours.
template <typename Machine, typename Visit>
void for_each_listener(Machine& machine, const Visit& visit) {
    if (machine.socket) {
        visit(*machine.socket);
    }
    for (auto* terminals : {&machine.locals, &machine.debugs}) {
        for (auto& terminal : *terminals) {
            visit(terminal.address);
        }
    }
    for_each_guarded_listener(machine, visit);
    for (auto& ninep : machine.ninep) {
        visit(ninep.address);
    }
    for (auto& admin : machine.admin.listen) {
        if (machine.admin.configured) {
            visit(admin.address);
        }
    }
}

}  // namespace jetway::config
