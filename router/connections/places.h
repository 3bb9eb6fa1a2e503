// Places: decides who may have a connection while few are left (limits.terminals).
//
//     0                              open connections                            most
//     ├──────────── everybody ────────────┼── who may change ──┼── neighbours ────┤
//                                         │   the router       │
//
// In the part for everybody, each user or address gets its base::FairShare.
//
// A router says who it is only in HELLO. Until then it is a newcomer, which may take any place.
// When there are too many newcomers, the oldest one of the owner who has most of them gives way.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/fair_share.h"
#include "terminal/terminal.h"

namespace jetway::router {

using terminal::TerminalId;

class Places {
public:
    enum class Claim {
        everybody,
        controller,  // it may change the router
        neighbour,   // the deployment has a link between its machine and this one
        newcomer,    // it came to a network listener and has not said HELLO
    };

    // How many places are kept for controllers, and as many again for neighbours.
    static std::size_t kept(std::size_t most);
    static std::size_t most_newcomers(std::size_t most);

    // Why `owner` may not have one more connection, if it may not. `owner`: see owner_of().
    std::optional<std::string> why_not(const std::string& owner, Claim claim, std::size_t most,
                                       bool is_bound_by_files = false) const;
    // Call it before a place is taken. Returns the newcomer that must be closed first, or 0.
    TerminalId gives_way(Claim claim, std::size_t most) const;

    void take(TerminalId id, const std::string& owner, Claim claim);
    // A newcomer has said who it is, and was accepted.
    void greeted(TerminalId id, Claim claim);
    // Does nothing if the connection has no place.
    void leave(TerminalId id);

    std::size_t taken() const { return taken_.size(); }
    std::size_t taken_by(const std::string& owner) const { return by_owner_.used_by(owner); }

private:
    struct Place {
        std::string owner;
        Claim claim;
    };
    std::unordered_map<TerminalId, Place> taken_;
    base::FairShare by_owner_;
    std::size_t others_ = 0;             // places of everybody and controllers
    std::vector<TerminalId> newcomers_;  // the oldest first
};

}  // namespace jetway::router
