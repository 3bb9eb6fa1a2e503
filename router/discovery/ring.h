// The ring: all machines in the order of a hash of their names.
//
// Each machine dials the next one on the ring, so that all are connected, and some that lie
// anywhere, so that paths are short. Few links change when a machine comes or goes.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace jetway::discovery {

// A machine that can be dialled.
struct KnownMachine {
    std::string name;
    std::string address;

    friend bool operator==(const KnownMachine&, const KnownMachine&) = default;
};

// The machines that `self` dials so that each machine has about `neighbours` links.
std::vector<KnownMachine> chosen_neighbours(const std::string& self,
                                            std::vector<KnownMachine> machines,
                                            std::size_t neighbours);

// How many of the machines come before `self`, counted from the place of `key`. Routers that know
// the same machines can share out a task by it, without an election.
std::size_t rank_on_ring(const std::string& self, const std::vector<KnownMachine>& machines,
                         std::string_view key);

}  // namespace jetway::discovery
