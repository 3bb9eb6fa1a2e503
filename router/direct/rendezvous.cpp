#include "router/direct/rendezvous.h"

#include <algorithm>

#include "base/ipv4.h"
#include "envelope/announce.h"

namespace jetway::router {

using envelope::DirectNotice;

namespace {

// A notice can wait behind the traffic that asks for the link.
constexpr base::Duration notice_timeout = std::chrono::seconds(10);
constexpr base::Duration plain_time_min = std::chrono::milliseconds(500);
constexpr base::Duration plain_time_max = std::chrono::seconds(3);
// An observation fails before the other router stops waiting, so that both learn the reason.
constexpr base::Duration observation_timeout = std::chrono::seconds(6);
static_assert(plain_time_max + observation_timeout < notice_timeout);
constexpr base::Duration attempt_interval_min = std::chrono::seconds(1);
// A NAT that answers with a reset lets a SYN in only while its own machine's SYN is under way.
constexpr int punch_redials_max = 50;
constexpr std::uint64_t punch_redial_ms_max = 10;
// The pause doubles. It is shorter between two machines that have had a link.
constexpr base::Duration untried_pause_min = std::chrono::seconds(15);
constexpr base::Duration untried_pause_max = std::chrono::minutes(10);
constexpr base::Duration proven_pause_min = std::chrono::seconds(1);
constexpr base::Duration proven_pause_max = std::chrono::seconds(30);
constexpr base::Duration stable_link_time = std::chrono::seconds(30);

constexpr const char* plain_dials_failed = "no address of either machine answered, and ";

std::uint64_t whole_ms(base::Duration time) {
    return static_cast<std::uint64_t>(time / std::chrono::milliseconds(1));
}

base::Duration wait_of(const DirectNotice& notice, base::Duration most) {
    return std::chrono::milliseconds(std::min(notice.wait_ms, whole_ms(most)));
}

// How long the leader waits between `sync` and its dial. SYNs that cross pass the most NATs. But then
// Linux measures too short a round trip, and BBR sends at a fraction of the line's rate for 10 s and
// more. So in the first round, the follower's SYN arrives first, and only opens its own NAT.
base::Duration leaders_delay(int round, base::Duration round_trip) {
    constexpr base::Duration queue_delay = std::chrono::milliseconds(100);
    return round == 1 && round_trip < Rendezvous::punch_timeout / 4
               ? std::min(2 * round_trip + queue_delay, Rendezvous::punch_timeout / 3)
               : round_trip / 2;
}

}  // namespace

Rendezvous Rendezvous::for_streams() {
    Rendezvous second(self_, base::Random(base::Random(random_).next()));
    second.parent_ = this;
    return second;
}

void Rendezvous::set_own(OwnAddresses own) {
    if (own.offered != own_.offered || (own_.observers.empty() && !own.observers.empty())) {
        for (auto& [machine, peer] : peers_) {
            peer.retry_at = {};
            peer.pause = {};
        }
    }
    own_ = std::move(own);
}

bool Rendezvous::is_due(const std::string& machine, base::Instant now) const {
    const auto found = peers_.find(machine);
    return found == peers_.end() || (!found->second.attempt && now >= found->second.retry_at &&
                                     may_begin_again(found->second, now));
}

bool Rendezvous::may_begin_again(const Peer& peer, base::Instant now) const {
    return !peer.began_at || now - *peer.began_at >= attempt_interval_min;
}

void Rendezvous::begin(const std::string& machine, base::Instant now) {
    Peer& peer = peers_[machine];
    peer.attempt = {.until = now + notice_timeout, .timed_at = now};
    if (!leads(machine)) {
        peer.attempt->dial_at = now;
        return;
    }
    ++counters_.attempts;
    peer.began_at = now;
    peer.attempt->number = random_.next() | 1U;
    messages_.push_back({machine,
                         {.kind = DirectNotice::Kind::offer,
                          .number = peer.attempt->number,
                          .addresses = own_.offered}});
}

Rendezvous::Attempt* Rendezvous::attempt_of(const std::string& machine, std::uint64_t number) {
    const auto found = peers_.find(machine);
    if (found == peers_.end()) {
        return nullptr;
    }
    std::optional<Attempt>& attempt = found->second.attempt;
    return attempt && attempt->number == number ? &*attempt : nullptr;
}

void Rendezvous::on_notice(const std::string& machine, const DirectNotice& notice,
                           base::Instant now) {
    Peer& peer = peers_[machine];
    if (notice.kind == DirectNotice::Kind::want) {
        // The follower keeps the pause itself, and may know that it has moved.
        if (leads(machine) && !peer.attempt && may_begin_again(peer, now)) {
            begin(machine, now);
        }
    } else if (notice.kind == DirectNotice::Kind::offer) {
        on_offer(machine, notice, now);
    } else if (notice.kind == DirectNotice::Kind::failed) {
        if (peer.attempt) {
            ++counters_.failed;
            back_off(peer, envelope::as_printable(notice.why, envelope::max_short_text), now);
            peer.retry_at = now + wait_of(notice, untried_pause_max);
        }
    } else if (Attempt* attempt = attempt_of(machine, notice.number)) {
        on_step(machine, *attempt, notice, now);
    }
}

// A leader keeps `attempt_interval_min`, but its offers can arrive closer together.
void Rendezvous::on_offer(const std::string& machine, const DirectNotice& offer,
                          base::Instant now) {
    Peer& peer = peers_[machine];
    if (leads(machine) || (peer.began_at && now - *peer.began_at < attempt_interval_min / 2)) {
        return;
    }
    ++counters_.attempts;
    peer.began_at = now;
    peer.attempt = {.number = offer.number, .phase = Phase::plain, .until = now + notice_timeout};
    messages_.push_back({machine,
                         {.kind = DirectNotice::Kind::answer,
                          .number = offer.number,
                          .addresses = own_.offered,
                          .why = why_no_punch(),
                          .can_punch = can_punch()}});
    dial_all(machine, offer, now);
}

void Rendezvous::on_step(const std::string& machine, Attempt& attempt, const DirectNotice& notice,
                         base::Instant now) {
    using Step = DirectNotice::Kind;
    const bool is_leader = leads(machine);
    std::string outside = notice.addresses.empty() ? "" : notice.addresses.front();
    if (const auto address = base::parse_address(outside, base::Address::Scheme::tls);
        address && outside.starts_with("tls://")) {
        outside = address->text();
    }
    if (notice.kind == Step::answer && is_leader && attempt.phase == Phase::asking) {
        attempt.phase = Phase::plain;
        attempt.round_trip = now - attempt.timed_at;
        attempt.until = now + std::clamp(4 * attempt.round_trip, plain_time_min, plain_time_max);
        attempt.peer_can_punch = notice.can_punch;
        attempt.obstacle = envelope::as_printable(notice.why, envelope::max_reason);
        dial_all(machine, notice, now);
    } else if (notice.kind == Step::punch && !is_leader && can_punch() &&
               attempt.round < rounds_max) {
        attempt.their_outside = outside;
        attempt.timed_at = now;
        observe(machine, attempt, now);
    } else if (notice.kind == Step::ready && is_leader && attempt.phase == Phase::waiting) {
        if (outside.empty()) {
            if (attempt.their_outside.empty()) {
                attempt.obstacle = envelope::as_printable(notice.why, envelope::max_reason);
            }
            return on_phase_over(machine, attempt, now);
        }
        const base::Duration elapsed = now - attempt.timed_at;
        attempt.round_trip = elapsed - wait_of(notice, elapsed);
        attempt.their_outside = outside;
        attempt.peer_changes_ports = attempt.peer_changes_ports || notice.changes_ports;
        if (const auto& ours = attempt.observation.best()) {
            const bool is_public = is_public_ip(ours->seen.host);
            const bool differ = is_public != is_public_ip(host_in(outside));
            attempt.unobserved = !differ && ours->hairpin_host.empty() ? ""
                                 : is_public                           ? machine
                                                                       : self_;
        }
        attempt.obstacle.clear();
        attempt.phase = Phase::punching;
        attempt.dial_at = now + leaders_delay(attempt.round, attempt.round_trip);
        attempt.until = attempt.dial_at + punch_timeout + 2 * attempt.round_trip;
        messages_.push_back({machine, {.kind = Step::sync, .number = attempt.number}});
    } else if (notice.kind == Step::sync && !is_leader && attempt.phase == Phase::waiting) {
        attempt.phase = Phase::punching;
        attempt.dial_at = now;
        attempt.until = now + notice_timeout;
    }
}

// Begins a round.
void Rendezvous::observe(const std::string& machine, Attempt& attempt, base::Instant now) {
    ++attempt.round;
    attempt.phase = Phase::observing;
    attempt.until = now + observation_timeout;
    attempt.redials = 0;
    attempt.observation = {};
    if (own_.observers.empty() || !observers_for(machine, attempt).empty()) {
        return ask_observers(machine, attempt, now);
    }
    // The leader's next round may have the other IP version.
    attempt.phase = Phase::waiting;
    attempt.until = now + notice_timeout;
    attempt.dial_at = base::never;
    messages_.push_back(
        {machine,
         {.kind = DirectNotice::Kind::ready,
          .number = attempt.number,
          .why = "one knows its outside address only for IPv4, and the other only for IPv6"}});
}

// Each round begins with another observer. The follower needs the IP version that the leader has.
std::vector<std::string> Rendezvous::observers_for(const std::string& machine,
                                                   const Attempt& attempt) const {
    std::vector<std::string> observers = own_.observers;
    if (!leads(machine)) {
        const bool needs_ipv6 = is_ipv6_host(host_in(attempt.their_outside));
        std::erase_if(observers, [needs_ipv6](const std::string& observer) {
            const std::string host = host_in(observer);
            return needs_ipv6 ? base::parse_ipv4(host).has_value() : is_ipv6_host(host);
        });
    }
    if (!observers.empty()) {
        const auto first = observers.begin() + (attempt.round - 1) % std::ssize(observers);
        std::rotate(observers.begin(), first, observers.end());
    }
    return observers;
}

// A router that has just started may get its first observer while the round waits.
void Rendezvous::ask_observers(const std::string& machine, Attempt& attempt, base::Instant now) {
    attempt.dial_at = now + Observation::head_start;
    if (const auto observer =
            attempt.observation.take_observer(observers_for(machine, attempt), now)) {
        dial({.kind = DirectDial::Kind::observe,
              .machine = machine,
              .attempt = attempt.number,
              .address = *observer},
             now);
    } else if (attempt.observation.is_done()) {
        end_observation(machine, attempt, now);
    }
}

void Rendezvous::on_observed(const DirectDial& dial, const base::Result<Observed>& observed,
                             base::Instant now) {
    Attempt* attempt = attempt_of(dial.machine, dial.attempt);
    if (attempt == nullptr || attempt->phase != Phase::observing) {
        return;
    }
    const base::Result<base::Address> seen =
        observed ? base::parse_address(observed->outside, base::Address::Scheme::tls)
                 : observed.error();
    if (seen) {
        attempt->observation.on_seen(dial.address, observed->port, *seen);
    } else {
        attempt->observation.on_failed(dial.address, seen.error().detail);
    }
    ask_observers(dial.machine, *attempt, now);
}

void Rendezvous::end_observation(const std::string& machine, Attempt& attempt, base::Instant now) {
    const std::optional<Observation::Mapping>& mapping = attempt.observation.best();
    if (!mapping) {
        return give_up(machine,
                       plain_dials_failed + self_ +
                           " can't learn its outside address: " + attempt.observation.failure(),
                       now);
    }
    base::Address outside = mapping->seen;
    const bool is_hairpin = !mapping->hairpin_host.empty();
    // If all observers are inside the NAT, it probably has their public address, and keeps the
    // port. The last round tries the private address, since both machines may be inside.
    const std::string& guess = is_hairpin ? mapping->hairpin_host : own_.seed_host;
    if (is_private_host(outside.host) && !guess.empty() && attempt.round < rounds_max) {
        outside.host = guess;
        outside.port = mapping->port;
    }
    const bool is_leader = leads(machine);
    attempt.changes_ports = attempt.changes_ports || (!is_hairpin && outside.port != mapping->port);
    messages_.push_back({machine,
                         {.kind = is_leader ? DirectNotice::Kind::punch : DirectNotice::Kind::ready,
                          .number = attempt.number,
                          .addresses = {outside.text()},
                          .wait_ms = is_leader ? 0 : whole_ms(now - attempt.timed_at),
                          .changes_ports = attempt.changes_ports}});
    attempt.port = mapping->port;
    attempt.phase = Phase::waiting;
    attempt.timed_at = now;
    attempt.until = now + notice_timeout;
    attempt.dial_at = base::never;
}

void Rendezvous::on_dial_failed(const DirectDial& dial, const base::Error& why, base::Instant now) {
    Attempt* attempt = attempt_of(dial.machine, dial.attempt);
    if (attempt == nullptr || dial.kind != DirectDial::Kind::punch ||
        attempt->phase != Phase::punching || attempt->port != dial.from_port) {
        return;
    }
    if (why.code == "proxy") {
        attempt->obstacle = self_ + " dials through a proxy";
    } else if (why.code != "ETIMEDOUT" && attempt->redials++ < punch_redials_max) {
        attempt->dial_at = now + std::chrono::milliseconds(1 + random_.below(punch_redial_ms_max));
    }
}

void Rendezvous::dial_all(const std::string& machine, const DirectNotice& notice,
                          base::Instant now) {
    for (const std::string& address : notice.addresses) {
        dial({.machine = machine, .attempt = notice.number, .address = address}, now);
    }
}

// The observers are ours: seeds, and members that this router has reached before.
void Rendezvous::dial(DirectDial dial, base::Instant now) {
    if (parent_ != nullptr) {
        dial.for_streams = true;
        parent_->dial(std::move(dial), now);
    } else if (dial.kind != DirectDial::Kind::observe && !may_dial_directly(dial.address, own_)) {
        ++counters_.refused_addresses;
    } else if (!dial_rate_.allow(dials_per_second, now)) {
        ++counters_.limited_dials;
    } else {
        dials_.push_back(std::move(dial));
    }
}

void Rendezvous::on_phase_over(const std::string& machine, Attempt& attempt, base::Instant now) {
    if (attempt.phase == Phase::observing) {
        end_observation(machine, attempt, now);
    } else if (!leads(machine) || attempt.phase == Phase::asking) {
        give_up(machine, "the two routers didn't agree on it in time", now);
    } else if (can_punch() && attempt.peer_can_punch && attempt.round < rounds_max) {
        observe(machine, attempt, now);
    } else if (attempt.phase == Phase::plain) {
        attempt.phase = Phase::last;  // the plain dials still run
        attempt.until = now + plain_time_max;
    } else {
        give_up(machine, why_failed(machine, attempt), now);
    }
}

std::string Rendezvous::why_no_punch() const {
    return own_.listens ? own_.obstacle : "it has no listener with TLS";
}

std::string Rendezvous::why_failed(const std::string& machine, const Attempt& attempt) const {
    const std::string plain = plain_dials_failed;
    if (attempt.round == 0) {
        const std::string why = can_punch() ? attempt.obstacle : why_no_punch();
        return plain + (can_punch() ? machine : self_) + " can't open a NAT: " +
               (why.empty() ? "it has no listener, or no seed that tells it its outside address"
                            : why);
    }
    if (!attempt.obstacle.empty()) {
        return plain + attempt.obstacle;
    }
    if (attempt.changes_ports && attempt.peer_changes_ports) {
        return plain + "the NATs of both choose random ports";
    }
    if (attempt.changes_ports || attempt.peer_changes_ports) {
        return plain + "the NAT of " + (attempt.changes_ports ? self_ : machine) +
               " chooses random ports";
    }
    if (!attempt.unobserved.empty()) {
        return plain + attempt.unobserved +
               " can't learn its outside address: its anchors see only a private one";
    }
    return plain + "timed dials didn't pass their NATs or firewalls";
}

void Rendezvous::back_off(Peer& peer, const std::string& why, base::Instant now) {
    peer.pause = peer.has_worked ? std::clamp(2 * peer.pause, proven_pause_min, proven_pause_max)
                                 : std::clamp(2 * peer.pause, untried_pause_min, untried_pause_max);
    peer.retry_at = now + peer.pause;
    peer.attempt.reset();
    peer.why = why;
}

void Rendezvous::give_up(const std::string& machine, const std::string& why, base::Instant now) {
    Peer& peer = peers_[machine];
    const std::string text = envelope::as_printable(why, envelope::max_short_text);
    ++counters_.failed;
    back_off(peer, text, now);
    messages_.push_back(
        {machine,
         {.kind = DirectNotice::Kind::failed, .why = text, .wait_ms = whole_ms(peer.pause)}});
}

void Rendezvous::on_linked(const std::string& machine) {
    Peer& peer = peers_[machine];
    peer.attempt.reset();
    peer.why.clear();
}

void Rendezvous::on_unlinked(const std::string& machine, Ending ending, const std::string& why,
                             base::Duration lifetime, base::Instant now) {
    Peer& peer = peers_[machine];
    peer.has_worked = ending != Ending::useless;
    if (ending == Ending::routine || lifetime >= stable_link_time) {
        peer.pause = {};
    }
    // The other router may have noticed the end first, and have begun the next attempt.
    std::optional<Attempt> next = std::move(peer.attempt);
    back_off(peer, ending == Ending::routine ? "" : why, now);
    peer.attempt = std::move(next);
}

void Rendezvous::on_deadline(base::Instant now) {
    for (auto& [machine, peer] : peers_) {
        if (!peer.attempt) {
            continue;
        }
        Attempt& attempt = *peer.attempt;
        if (attempt.dial_at <= now && attempt.phase == Phase::asking) {
            attempt.dial_at = now + attempt_interval_min;  // the leader may not be ready yet
            messages_.push_back({machine, {.kind = DirectNotice::Kind::want}});
        } else if (attempt.dial_at <= now && attempt.phase == Phase::observing) {
            ask_observers(machine, attempt, now);
        } else if (attempt.dial_at <= now) {
            attempt.dial_at = base::never;
            dial({.kind = DirectDial::Kind::punch,
                  .machine = machine,
                  .attempt = attempt.number,
                  .address = attempt.their_outside,
                  .from_port = attempt.port,
                  .is_tls_client = leads(machine)},
                 now);
        } else if (attempt.until <= now) {
            on_phase_over(machine, attempt, now);
        }
    }
}

base::Instant Rendezvous::next_deadline() const {
    base::Instant next = base::never;
    for (const auto& [machine, peer] : peers_) {
        if (peer.attempt) {
            next = std::min({next, peer.attempt->until, peer.attempt->dial_at});
        }
    }
    return next;
}

Rendezvous::Status Rendezvous::status(const std::string& machine) const {
    const auto found = peers_.find(machine);
    if (found == peers_.end()) {
        return {};
    }
    return {found->second.attempt.has_value(), found->second.why, found->second.retry_at};
}

std::size_t Rendezvous::attempts() const {
    return static_cast<std::size_t>(std::ranges::count_if(
        peers_, [](const auto& one) { return one.second.attempt.has_value(); }));
}

}  // namespace jetway::router
