// Scenario: real routers on a network that the test writes down, with services that it adds.
#pragma once

#include <doctest/doctest.h>

#include <list>

#include "sim/networks.h"
#include "sim/world/service.h"

namespace jetway::sim {

struct Scenario {
    // Of each pair of machines, the first one dials the second.
    static Topology linked(std::size_t machines,
                           const std::vector<std::pair<MachineId, MachineId>>& pairs) {
        Topology topology = Topology::of(machines);
        for (const auto& [a, b] : pairs) {
            topology.links.push_back({.a = a, .b = b, .b_dials = false});
        }
        return topology;
    }

    explicit Scenario(Topology topology, router::Options options = {})
        : world(std::move(topology), std::move(options), 1) {
        for (HostId host = 0; host < world.hosts(); ++host) {
            world.start(host, 1'000);
        }
    }

    explicit Scenario(const Network& network) : world(network.topology, network.options, 1) {
        base::Random random(1);
        network.set_up(world, random);
        for (HostId host = 0; host < world.hosts(); ++host) {
            world.start(host, 1'000);
        }
    }

    // It answers every request.
    Service& service(HostId host, std::vector<std::string> names = {}) {
        Service& added = services.emplace_back(host, std::move(names), ledger, true);
        added.attach(world);
        return added;
    }

    void pass(base::Duration time) { world.run_until(world.now() + time); }
    // Stops after the first event that makes `condition` true. Returns false if none does in time.
    bool reaches(const std::function<bool()>& condition, base::Duration timeout) {
        const base::Instant end = world.now() + timeout;
        while (!condition()) {
            if (!world.step() || world.now() > end) {
                return false;
            }
        }
        return true;
    }

    router::Router& at(HostId host) { return *world.host(host).router; }
    // The entry for `machine` in the route table of `host`.
    const router::MachineEntry& way(HostId host, std::string_view machine) {
        const router::MachineEntry* entry = at(host).table().machine(machine);
        REQUIRE(entry != nullptr);
        return *entry;
    }
    const Ledger::Entry& sent(std::uint64_t number) const { return ledger.entries().at(number); }

    Ledger ledger;
    std::list<Service> services;
    World world;
};

}  // namespace jetway::sim
