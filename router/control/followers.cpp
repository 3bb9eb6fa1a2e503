#include "router/control/followers.h"

#include <algorithm>
#include <iterator>

#include "envelope/address.h"

namespace jetway::router {

bool Followers::add(Follower follower) {
    const auto of_peer =
        std::count_if(followers_.begin(), followers_.end(),
                      [&follower](const Follower& one) { return one.peer == follower.peer; });
    if (followers_.size() >= most || of_peer >= static_cast<std::ptrdiff_t>(most_of_peer) ||
        follower.has_happened()) {
        return false;
    }
    followers_.push_back(std::move(follower));
    return true;
}

std::vector<Followers::Follower> Followers::take_answerable(base::Instant now) {
    const auto waits = [now](const Follower& one) {
        return one.until > now && !one.has_happened();
    };
    const auto first = std::stable_partition(followers_.begin(), followers_.end(), waits);
    std::vector<Follower> answerable(std::make_move_iterator(first),
                                     std::make_move_iterator(followers_.end()));
    followers_.erase(first, followers_.end());
    return answerable;
}

std::vector<Followers::Follower> Followers::take_from(std::string_view machine) {
    std::vector<Follower> taken;
    for (Follower& one : std::exchange(followers_, {})) {
        (envelope::split_address(one.source).machine == machine ? taken : followers_)
            .push_back(std::move(one));
    }
    return taken;
}

base::Instant Followers::next_deadline() const {
    base::Instant next = base::never;
    for (const Follower& one : followers_) {
        next = std::min(next, one.until);
    }
    return next;
}

}  // namespace jetway::router
