// MeshView: what discovery needs to know about the mesh, as one router sees it.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "router/discovery/ring.h"

namespace jetway::discovery {

struct MeshView {
    std::string self{};
    std::set<std::string> reachable{};    // with `self`
    std::set<std::string> neighbours{};   // their links are up, whoever has dialled
    std::vector<KnownMachine> members{};  // the other reachable machines with an address, by name
    std::vector<KnownMachine> chosen{};   // the members that the ring tells us to dial
    std::set<std::string> suspects{};     // the neighbours that have fallen silent
    std::set<std::string> busy{};         // those that haven't acknowledged all envelopes
    // The addresses that have accepted a dial or a probe, and whose handshake goes on. The router
    // there is probably short of CPU, and a second attempt would make that worse.
    std::set<std::string> handshaking{};
    bool is_growing = false;    // many machines are joining, so `chosen` won't last
    bool keeps_anchor = false;  // this machine must not depend on the others of its site
    std::map<std::string, std::uint64_t>
        incarnations{};  // of the neighbours that this router dials
};

}  // namespace jetway::discovery
