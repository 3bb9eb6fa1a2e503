// The part of World that runs discovery, as runtime/daemon/discovery/discovery.h does with real sockets. Here
// routers dial addresses, and NAT decides where an address leads.
#include "sim/world/world.h"

namespace jetway::sim {

namespace {

constexpr base::Duration dial_timeout = std::chrono::seconds(3);  // the daemon's
constexpr base::Duration first_syn_retry = std::chrono::seconds(1);

std::optional<HostId> host_at(const Topology& topology, HostId from, const std::string& address) {
    for (HostId id = 0; id < topology.machines.size(); ++id) {
        const Machine& machine = topology.machines[id];
        if (machine.address == address &&
            (machine.site == 0 || machine.site == topology.machines[from].site)) {
            return id;
        }
    }
    return std::nullopt;
}

}  // namespace

// Runs `action` at that time or after a pause, unless the router has ended.
void World::at_router(HostId id, base::Instant when, const std::function<void()>& action) {
    at(when, [this, id, action, life = host(id).life] {
        if (host(id).router && host(id).life == life) {
            runs(id) ? action() : at_router(id, host(id).paused_until, action);
        }
    });
}

void World::start_discovery(HostId id) {
    Host& host = *hosts_[id];
    host.membership->set_options({.seeds = {"mesh.example:9001"},
                                  .neighbours = topology_.neighbours,
                                  .relays = host.options.relays});
    if (host.options.relays) {
        host.router->set_addresses({topology_.machines[id].address}, now_);
    }
    host.offered = {};
    at_router(id, now_, [this, id] { tick_discovery(id); });
}

void World::tick_discovery(HostId id) {
    Host& host = *hosts_[id];
    const discovery::Membership::Effects effects = host.membership->update(*host.router, now_);
    for (const std::string& name : effects.lookups) {
        std::vector<std::string> addresses;
        addresses.reserve(topology_.seeds.size());
        for (const MachineId seed : topology_.seeds) {
            addresses.push_back(topology_.machines[seed].address);
        }
        host.membership->on_resolved(name, std::move(addresses));
    }
    for (const discovery::Probe& one : effects.probes) {
        probe(id, one);
    }
    if (options_.direct_links) {
        offer_direct_addresses(id);
    }
    if (effects.links_changed) {
        host.router->set_links(host.membership->all_links(), now_);
        turn(id);
    }
    at_router(id, now_ + host.membership->next_tick(*host.router, now_),
              [this, id] { tick_discovery(id); });
}

// Connects as TCP does: a SYN that is lost is repeated after `retry`, which doubles.
void World::send_syn(HostId id, const std::string& address, base::Duration retry,
                     base::Instant deadline, const OnConnected& done) {
    const std::optional<HostId> to = host_at(topology_, id, address);
    if (to == id) {
        return at_router(id, now_, [id, done] { done(id); });
    }
    const std::size_t over = to ? topology_.link_between(id, *to) : 0;
    if (to && !host(*to).is_off && !states_[over].stalled[0] && !states_[over].stalled[1]) {
        at_router(id, now_ + 2 * topology_.links[over].latency, [this, to, over, done] {
            if (states_[over].cut || !host(*to).router) {
                done(base::Error{states_[over].cut ? "EHOSTUNREACH" : "ECONNREFUSED", "no router"});
            } else {
                done(*to);
            }
        });
    } else if (now_ + retry < deadline) {
        at_router(id, now_ + retry, [this, id, address, retry, deadline, done] {
            send_syn(id, address, 2 * retry, deadline, done);
        });
    } else {
        at_router(id, deadline, [done] { done(base::Error{"ETIMEDOUT", "nobody answers"}); });
    }
}

void World::probe(HostId id, const discovery::Probe& probe) {
    const auto on_connected = [this, id, probe](const base::Result<HostId>& to) {
        const std::string machine = to && runs(*to) ? host(*to).name : std::string();
        const base::Duration round_trip =
            to && *to != id ? 2 * topology_.links[topology_.link_between(id, *to)].latency
                            : base::Duration();
        at_router(id, now_ + round_trip, [this, id, probe, machine] {
            if (host(id).membership->on_probed(probe, machine, now_)) {
                story(host(id).name + " meets " + machine);
            }
        });
    };
    send_syn(id, probe.address, first_syn_retry, now_ + discovery::Probe::timeout, on_connected);
}

void World::dial_discovered(HostId id, std::size_t link) {
    const router::ConfiguredLink& dialled = host(id).router->options().links[link];
    const auto on_connected = [this, id, peer = dialled.peer,
                               number =
                                   ++host(id).dials[dialled.peer]](const base::Result<HostId>& to) {
        router::Router& router = *host(id).router;
        const std::optional<std::size_t> index = router.link_to(peer);
        if (!index || host(id).dials[peer] != number) {
            return;
        }
        if (to && *to != id) {
            return establish(id, *index, topology_.link_between(id, *to));
        }
        router.on_dial_failed(
            *index, to ? base::Error{"duplicate-machine", "our own address"} : to.error(), now_);
        turn(id);
    };
    send_syn(id, dialled.address, first_syn_retry, now_ + dial_timeout, on_connected);
}

}  // namespace jetway::sim
