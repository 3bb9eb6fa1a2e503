#include "config/warnings.h"

#include <map>
#include <set>
#include <string_view>

namespace jetway::config {
namespace {

class Review {
public:
    Review(const std::vector<MachineDraft>& machines, Problems& found)
        : machines_(machines), found_(found) {
        for (const MachineDraft& machine : machines_) {
            by_name_.emplace(machine.config.name, &machine);
            discovery_ = discovery_ || finds_others(machine);
        }
        for (const MachineDraft& machine : machines_) {
            index_ports(machine.config);
        }
    }

    void warn() {
        for (const MachineDraft& machine : machines_) {
            for (std::size_t i = 0; i < machine.config.links.size(); ++i) {
                look_at_link(machine.config, machine.config.links[i], machine.links[i].address);
            }
        }
        if (!discovery_) {  // with discovery, machines dial others that this file doesn't name
            for (const MachineDraft& machine : machines_) {
                look_at_listeners(machine);
            }
            look_for_islands();
        }
    }

private:
    using Ports = std::set<std::pair<std::string_view, std::uint16_t>>;  // machine and port

    static constexpr std::uint16_t any_port = 0;  // where a tunnel ends

    bool is_tunnelled(const LinkConfig& link) const {
        return is_loopback_host(link.address.host) ||
               (link.address.scheme == Address::Scheme::wss &&
                by_name_.at(link.peer)->config.security.behind_reverse_proxy);
    }

    void index_ports(const MachineConfig& machine) {
        for (const Address& address : machine.listen) {
            listening_.emplace(machine.name, address.port);
        }
        for (const LinkConfig& link : machine.links) {
            if (link.has_address) {
                dialled_.emplace(link.peer, is_tunnelled(link) ? any_port : link.address.port);
            }
        }
    }

    // Loopback addresses are left out: tunnels begin there, and end at any port.
    void look_at_link(const MachineConfig& from, const LinkConfig& link, Place at) {
        const MachineDraft& peer = *by_name_.at(link.peer);
        if (!link.has_address || !peer.has_listen || is_tunnelled(link) ||
            listening_.contains({link.peer, link.address.port})) {
            return;
        }
        std::string ports;
        for (const Address& address : peer.config.listen) {
            ports += (ports.empty() ? "" : ", ") + in_quotes(address.text());
        }
        found_.warn(at, in_quotes(from.name) + " connects to " + in_quotes(link.peer) + " at " +
                            in_quotes(link.address.text()) + ", but " + in_quotes(link.peer) +
                            " listens " + (ports.empty() ? "nowhere" : "only at " + ports) +
                            ": change one of them, unless port " +
                            std::to_string(link.address.port) + " is forwarded");
        misdialled_[link.peer] = true;
    }

    bool is_dialled(const std::string& machine, std::uint16_t port) const {
        return dialled_.contains({machine, port}) || dialled_.contains({machine, any_port});
    }

    void look_at_listeners(const MachineDraft& machine) {
        const std::string& name = machine.config.name;
        for (std::size_t i = 0; i < machine.listen.size() && !misdialled_[name]; ++i) {
            const Address& address = machine.config.listen[i];
            if (!is_dialled(name, address.port)) {
                found_.warn(machine.listen[i],
                            in_quotes(name) + " listens at " + in_quotes(address.text()) +
                                ", but no machine of this file connects there: give one a terminal "
                                "with `type: network`, `peer: " +
                                name + "` and this port in its `address`");
            }
        }
    }

    // Warns about the first machine of each part of the mesh that has no link to the first part.
    void look_for_islands() {
        std::map<std::string_view, std::vector<std::string_view>> neighbours;
        for (const MachineDraft& machine : machines_) {
            for (const LinkConfig& link : machine.config.links) {
                neighbours[machine.config.name].push_back(link.peer);
                neighbours[link.peer].push_back(machine.config.name);
            }
        }
        std::map<std::string_view, bool> reached;
        for (const MachineDraft& machine : machines_) {
            const std::string& name = machine.config.name;
            if (reached[name]) {
                continue;
            }
            if (&machine != &machines_.front()) {
                found_.warn(machine.config.place,
                            in_quotes(name) + " can't reach " +
                                in_quotes(machines_.front().config.name) +
                                ": no links lead there. Add a terminal with `type: network`");
            }
            std::vector<std::string_view> next{name};
            while (!next.empty()) {
                const std::string_view at = next.back();
                next.pop_back();
                if (!std::exchange(reached[at], true)) {
                    next.insert(next.end(), neighbours[at].begin(), neighbours[at].end());
                }
            }
        }
    }

    const std::vector<MachineDraft>& machines_;
    std::map<std::string_view, const MachineDraft*> by_name_;
    std::map<std::string_view, bool> misdialled_;  // a warning says already where it listens
    bool discovery_ = false;
    Ports listening_;
    Ports dialled_;
    Problems& found_;
};

}  // namespace

void add_link_warnings(const std::vector<MachineDraft>& machines, Problems& problems) {
    Review(machines, problems).warn();
}

}  // namespace jetway::config
