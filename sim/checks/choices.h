// Choices: checks the choice that the first router of an envelope makes. The router must not choose
// an instance if it knows that the instance is down, or if it has no route to the machine.
//
// To find out what the router knows, this reads the router's gossip just before the envelope
// arrives. It doesn't read the route table, since the router itself uses that to choose.
#pragma once

#include <map>
#include <set>
#include <string>

#include "sim/world/world.h"

namespace jetway::sim {

class Choices {
public:
    // Call it when an envelope from a service arrives at a router, before the router reads it.
    void on_received(const World& world, HostId host, const envelope::Frame& frame);
    // Call it when an envelope leaves a router. Returns what is wrong with the choice, or an empty
    // text.
    std::string on_sent(const World& world, HostId host, const envelope::Frame& frame);

    std::uint64_t checked() const { return checked_; }

private:
    struct Known {
        HostId host = 0;
        std::uint32_t life = 0;
        std::uint64_t event = 0;  // the number of its arrival
        std::string service;
        std::set<std::string, std::less<>> machines;  // reachable, with an instance that is up
    };
    std::map<std::uint64_t, Known> known_;  // by the envelope's number
    std::uint64_t checked_ = 0;
};

}  // namespace jetway::sim
