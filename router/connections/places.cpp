#include "router/connections/places.h"

#include <algorithm>

#include "base/file_limit.h"

namespace jetway::router {

std::size_t Places::kept(std::size_t most) {
    return std::max(most / 16, std::min<std::size_t>(most / 4, 2));
}

std::size_t Places::most_newcomers(std::size_t most) {
    return std::max(kept(most), std::min<std::size_t>(most / 4, 16));
}

std::optional<std::string> Places::why_not(const std::string& owner, Claim claim, std::size_t most,
                                           bool is_bound_by_files) const {
    const std::size_t has = taken_by(owner);
    std::size_t free = most > taken_.size() ? most - taken_.size() : 0;
    if (claim == Claim::everybody || claim == Claim::controller) {
        const std::size_t room = most - kept(most) * (claim == Claim::everybody ? 2 : 1);
        free = std::min(free, room > others_ ? room - others_ : 0);
    }
    if ((claim == Claim::everybody ? base::FairShare::room(has, free) : free) > 0) {
        return std::nullopt;
    }
    return owner + " has " + std::to_string(has) + " connections, and only " +
           std::to_string(free) + " are free for all others: close some, or " +
           (is_bound_by_files ? base::raise_file_limit
                              : "raise limits.terminals (" + std::to_string(most) + ")");
}

TerminalId Places::gives_way(Claim claim, std::size_t most) const {
    const bool full = taken_.size() >= most && claim != Claim::everybody;
    const bool crowd = claim == Claim::newcomer && newcomers_.size() >= most_newcomers(most);
    if (!full && !crowd) {
        return 0;
    }
    std::map<std::string_view, std::size_t> by_owner;
    for (const TerminalId id : newcomers_) {
        ++by_owner[taken_.at(id).owner];
    }
    TerminalId chosen = 0;
    std::size_t most_of_one = 0;
    for (const TerminalId id : newcomers_) {
        if (const std::size_t has = by_owner[taken_.at(id).owner]; has > most_of_one) {
            most_of_one = has;
            chosen = id;
        }
    }
    return chosen;
}

void Places::take(TerminalId id, const std::string& owner, Claim claim) {
    taken_.emplace(id, Place{owner, claim});
    by_owner_.take(owner);
    if (claim == Claim::newcomer) {
        newcomers_.push_back(id);
    } else if (claim != Claim::neighbour) {
        ++others_;
    }
}

void Places::greeted(TerminalId id, Claim claim) {
    const auto found = taken_.find(id);
    if (found != taken_.end() && found->second.claim == Claim::newcomer) {
        const std::string owner = found->second.owner;
        leave(id);
        take(id, owner, claim);
    }
}

void Places::leave(TerminalId id) {
    const auto found = taken_.find(id);
    if (found == taken_.end()) {
        return;
    }
    const Place& place = found->second;
    if (place.claim == Claim::newcomer) {
        std::erase(newcomers_, id);
    } else if (place.claim != Claim::neighbour) {
        --others_;
    }
    by_owner_.give_back(place.owner);
    taken_.erase(found);
}

}  // namespace jetway::router
