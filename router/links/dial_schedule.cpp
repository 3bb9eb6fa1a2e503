#include "router/links/dial_schedule.h"

#include <algorithm>

#include "router/links/revocations.h"

namespace jetway::router {

namespace {
// After a connection that lasted this long, the first redial is at once.
constexpr base::Duration stable = std::chrono::seconds(2);
constexpr base::Duration restart_dial_interval = std::chrono::milliseconds(250);
}  // namespace

Verdict judge(const std::string& ours, const std::string& theirs, const NeighbourEnd& newcomer,
              const NeighbourEnd* incumbent, bool dialling) {
    const bool we_are_smaller = ours < theirs;
    if (incumbent == nullptr) {
        return dialling && !newcomer.dialled_by_us && we_are_smaller ? Verdict::duplicate
                                                                     : Verdict::accept;
    }
    if (newcomer.dialled_by_us) {  // the incumbent came up while we dialled
        return incumbent->dialled_by_us || we_are_smaller ? Verdict::replace : Verdict::duplicate;
    }
    if (newcomer.incarnation != incumbent->incarnation) {
        return Verdict::contest;
    }
    if (incumbent->dialled_by_us) {
        return we_are_smaller ? Verdict::contest : Verdict::replace;
    }
    return Verdict::replace;  // the peer dialled again, so it has lost the other connection
}

DialSchedule::DialSchedule(std::vector<ConfiguredLink> configured)
    : configured_(std::move(configured)), states_(configured_.size()) {
    index_peers();
}

void DialSchedule::index_peers() {
    by_peer_.clear();
    for (std::size_t i = 0; i < configured_.size(); ++i) {
        by_peer_.emplace(configured_[i].peer, i);
    }
}

std::optional<std::size_t> DialSchedule::to(std::string_view peer) const {
    const auto found = by_peer_.find(peer);
    return found != by_peer_.end() ? std::optional(found->second) : std::nullopt;
}

void DialSchedule::set_up(const std::string& peer, bool resumed, base::Instant second) {
    if (const std::optional<std::size_t> link = to(peer)) {
        states_[*link].is_resuming = false;
        states_[*link].dial_at = second;
        states_[*link].dialled = 0;
        states_[*link].failure = {};
        states_[*link].revoked_pause = {};
        if (resumed) {
            states_[*link].backoff.reset();
        }
    }
}

void DialSchedule::set_down(const std::string& peer, base::Instant since, base::Instant now,
                            base::Random& random) {
    if (const std::optional<std::size_t> link = to(peer)) {
        states_[*link].is_resuming = false;
        if (now >= since + stable) {
            states_[*link].backoff.reset();
        }
        states_[*link].dial_at = now + states_[*link].next_pause(now, random);
    }
}

void DialSchedule::expect_restart(const std::string& peer, base::Instant until) {
    if (const std::optional<std::size_t> link = to(peer)) {
        states_[*link].expected_until = until;
    }
}

base::Duration DialSchedule::LinkState::next_pause(base::Instant now, base::Random& random) {
    const base::Duration pause = backoff.next(random);
    return now < expected_until ? std::min(pause, restart_dial_interval) : pause;
}

void DialSchedule::hurry(const std::string& peer, base::Instant now) {
    if (const auto link = to(peer); link && states_[*link].dial_at != base::never) {
        states_[*link].dial_at = now;
    }
}

void DialSchedule::resume_at(const std::string& peer, base::Instant when) {
    if (const std::optional<std::size_t> link = to(peer)) {
        states_[*link].dial_at = when;
        states_[*link].is_resuming = true;
        states_[*link].backoff.reset();
    }
}

std::vector<std::size_t> DialSchedule::take_due(base::Instant now) {
    std::vector<std::size_t> due;
    for (std::size_t i = 0; i < states_.size(); ++i) {
        if (may_dial(states_[i]) && states_[i].dial_at <= now) {
            states_[i].dial_at = base::never;
            due.push_back(i);
        }
    }
    return due;
}

void DialSchedule::failed(std::size_t link, bool again, base::Duration most, base::Instant now,
                          base::Random& random) {
    states_[link].dialled = 0;
    if (again) {
        states_[link].dial_at = now + std::min(most, states_[link].next_pause(now, random));
    }
}

void DialSchedule::pause_as_revoked(std::size_t link, base::Instant now) {
    LinkState& state = states_[link];
    state.revoked_pause = next_revoked_pause(state.revoked_pause);
    state.dial_at = std::max(state.dial_at, now + state.revoked_pause);
}

void DialSchedule::end_revoked_pauses() {
    for (LinkState& state : states_) {
        if (state.revoked_pause > base::Duration() && state.dial_at != base::never) {
            state.dial_at = {};
        }
        state.revoked_pause = {};
    }
}

void DialSchedule::note_failure(std::string_view peer, base::Error why, base::Instant now) {
    if (const std::optional<std::size_t> link = to(peer)) {
        Failure& failure = states_[*link].failure;
        failure = {std::move(why), now, failure.times + 1};
    }
}

base::Instant DialSchedule::next_dial() const {
    base::Instant next = base::never;
    for (const LinkState& state : states_) {
        next = may_dial(state) ? std::min(next, state.dial_at) : next;
    }
    return next;
}

void DialSchedule::reconfigure(std::vector<ConfiguredLink> configured,
                               const std::function<bool(const std::string& peer)>& connected,
                               base::Instant now) {
    std::vector<LinkState> states(configured.size());
    for (std::size_t i = 0; i < configured.size(); ++i) {
        if (const std::optional<std::size_t> before = to(configured[i].peer)) {
            states[i] = states_[*before];
        } else {
            states[i].dial_at = connected(configured[i].peer) ? base::never : now;
        }
    }
    configured_ = std::move(configured);
    states_ = std::move(states);
    index_peers();
}

}  // namespace jetway::router
