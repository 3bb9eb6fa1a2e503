// Candidate: an instance that may be chosen, with everything that policies need to know about it.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "envelope/instance_address.h"

namespace jetway::services {

// The numbers of what an instance can do, in order. They are from capability_number().
using Capabilities = std::vector<std::uint64_t>;
std::uint64_t capability_number(std::string_view capability);

struct Candidate {
    std::uint64_t id = 0;       // from instance_id(): the same at every router
    std::uint32_t weight = 1;   // 1 to 65535
    std::uint32_t cost = 0;     // of the route to it
    std::uint64_t load = 0;     // requests in flight and files open
    bool usable = true;         // healthy, and no attempt to use it has just failed
    std::uint32_t version = 0;  // from version_number()
    const Capabilities* capabilities = nullptr;  // borrowed; nullptr if it has none

    friend bool operator==(const Candidate&, const Candidate&) = default;
};

// A number for an instance that is the same on every machine. It is made from the machine's name
// and the instance's number there.
std::uint64_t instance_id(std::string_view where, std::string_view what);
// The same for an instance with an address. If several machines register a server that other
// machines can connect to, it is one instance.
std::uint64_t instance_id(std::string_view machine, const envelope::InstanceAddress& address);

// A number for the version of an instance, to compare it.
std::uint32_t version_number(std::string_view version);

// A request can ask for more than the name of a service. 0 means that any instance will do.
struct Wanted {
    std::uint32_t version = 0;     // others take over if no instance has it
    std::uint64_t capability = 0;  // nobody takes over
    std::uint64_t instance = 0;    // its number on its machine: only for byte streams

    bool can(const Capabilities* capabilities) const;
};

}  // namespace jetway::services
