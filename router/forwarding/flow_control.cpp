#include "router/forwarding/flow_control.h"

#include <algorithm>

#include "envelope/address.h"
#include "router/forwarding/waiting_limit.h"
#include "router/jobs/job_wire.h"

namespace jetway::router {

namespace {

// Envelopes that waited go on in slices, so that a new HOLD can come back in between.
constexpr std::size_t slice = std::size_t{256} << 10U;  // bytes
constexpr base::Duration between_slices = std::chrono::milliseconds(5);
// Small steps of progress are collected for so long, since each allowance is a frame for each sender.
constexpr base::Duration allowance_interval = std::chrono::milliseconds(50);
constexpr base::Duration route_review_interval = std::chrono::milliseconds(500);

// Error envelopes, envelopes to a router itself, and those of `ping` and `trace` are never held.
bool can_be_held(Transit& transit) {
    return !transit.dry() && transit.parse() == nullptr && transit.view.error.empty() &&
           envelope::split_address(transit.view.destination).service != "router";
}

bool listens(const Offer& offer) {
    return offer.takes == Takes::envelopes && offer.health != envelope::Health::detached;
}

// Half is enough, so that the room of one envelope always lets the next one of its size go on.
bool is_next_allowed(const HeldDestination& held) {
    return held.waiting.size() > 0 &&
           std::cmp_greater_equal(2 * held.allowance, held.waiting.entries().front().body->size());
}

}  // namespace

FlowControl::FlowControl(const terminal::Options& options, ConnectionTable& connections,
                         const NeighbourTable& neighbours, const Paths& paths,
                         Transmitter& transmitter, const Destinations& destinations,
                         Counters& counters)
    : options_(options),
      connections_(connections),
      neighbours_(neighbours),
      paths_(paths),
      transmitter_(transmitter),
      destinations_(destinations),
      senders_(options, connections, neighbours, counters) {}

// Congested queues.

// Other traffic waits until the queue of a link or a connection is short. A backlog may stay as it is.
FlowControl::QueueState FlowControl::state_of(const Congestions& among, const QueueId& id) const {
    if (&among == &links_) {
        const Neighbour* link = neighbours_.find(id.first);
        return link == nullptr
                   ? QueueState{}
                   : QueueState{transmitter_.is_short(*link), link->session.acknowledged(),
                                link->fair_queue.acknowledged_bytes()};
    }
    const Connection* client = connections_.find(id.first);
    if (client == nullptr || !client->terminal.up()) {
        return {};
    }
    if (id.second.empty()) {
        const std::uint64_t read =
            client->terminal.counters().bytes_out - client->terminal.output().size();
        return {.is_short = transmitter_.is_short(*client),
                .progress = read + client->forwarding.work.finished(),
                .drained = read,
                .has_headroom =
                    client->terminal.output().size() + options_.high_mark() <= options_.queue};
    }
    const std::uint64_t excess = client->forwarding.backlog.excess(id.second, options_);
    const std::uint64_t begun = client->forwarding.backlog.of(id.second).begun_bytes;
    return {.is_short = excess <= options_.low_mark(),
            .progress = begun,
            .drained = begun,
            .must_shrink = excess > options_.queue,
            .has_headroom = excess <= options_.queue};
}

HoldReason FlowControl::reason_of(Congestions& among, const QueueId& id, base::Instant now) {
    const auto [found, fresh] = among.try_emplace(id);
    if (fresh) {
        const QueueState state = state_of(among, id);
        found->second = {.reason = ++last_reason_,
                         .since = now,
                         .renewed = now,
                         .repeated = now,
                         .progress = state.progress,
                         .drained = state.drained};
    }
    return found->second.reason;
}

std::vector<std::pair<std::uint32_t, base::Instant>> FlowControl::list(const Congestions& among) {
    std::vector<std::pair<std::uint32_t, base::Instant>> all;
    for (const auto& [id, congestion] : among) {
        if (all.empty() || all.back().first != id.first) {
            all.emplace_back(id.first, congestion.since);
        }
    }
    return all;
}

// The envelope itself doesn't count, so that one large envelope holds nobody.
void FlowControl::on_backlog_grown(const Connection& to, const std::string& name, Transit& transit,
                                   base::Instant now) {
    const QueueId id{to.terminal.id(), name};
    if ((to.forwarding.backlog.excess(name, options_) >
             options_.high_mark() + transit.body.size() ||
         services_.contains(id)) &&
        !transit.redirected && !is_stalled(id.first, name)) {
        hold_sender(transit, reason_of(services_, id, now), now);
    }
}

void FlowControl::hold_for_link(const Neighbour& to, Transit& transit, base::Instant now) {
    hold_sender(transit, reason_of(links_, {to.id, {}}, now), now);
    base::Instant& stalls_at = links_.at({to.id, {}}).stalls_at;
    if (stalls_at == base::never && to.session.numbered() &&
        delays_other_listeners(transit, to.id)) {
        stalls_at = now + stall_timeout;
    }
}

void FlowControl::on_progress(Congestion& congestion, const QueueState& state, base::Instant now) {
    const std::uint64_t drained = state.drained - std::min(state.drained, congestion.drained);
    congestion.drained = state.drained;
    congestion.room += drained - (state.must_shrink ? drained / 4 : 0);
    congestion.renewed = now;
    congestion.passed_since += drained;
    if (congestion.passed_since >= options_.low_mark()) {
        congestion.passed_since = 0;
        congestion.since = now;
    }
    if (now >= congestion.repeated + options_.hold_timeout / 2) {
        congestion.repeated = now;
        if (state.has_headroom) {  // libraries before 0.5.0 expect RESUME within that timeout
            senders_.end_for_older(congestion.reason, now);
        }
        senders_.repeat(congestion.reason, now);
    }
}

void FlowControl::review(Congestions& among, base::Instant now) {
    for (auto one = among.begin(); one != among.end();) {
        Congestion& congestion = one->second;
        const QueueState state = state_of(among, one->first);
        const bool has_moved = std::exchange(congestion.progress, state.progress) != state.progress;
        const bool is_backlog = !one->first.second.empty();
        if (has_moved && !state.is_short && (is_backlog || !options_.fixed.hold_timeout)) {
            on_progress(congestion, state, now);
        }
        if (state.is_short ||
            (congestion.is_stalled ? has_moved
                                   : now >= congestion.renewed + options_.hold_timeout)) {
            end_reason(congestion.reason, now);
            one = among.erase(one);
            continue;
        }
        if (has_moved && congestion.stalls_at != base::never) {
            congestion.stalls_at = now + stall_timeout;
        }
        if (now >= congestion.stalls_at && !std::exchange(congestion.is_stalled, true)) {
            end_reason(congestion.reason, now);
        }
        if (congestion.room > (now >= congestion.allow_at ? 0 : options_.low_mark() / 4)) {
            congestion.allow_at = now + allowance_interval;
            senders_.allow(congestion.reason, std::exchange(congestion.room, 0), now);
        }
        ++one;
    }
}

// Listeners of events.

// A listener can stall only if the service has others.
void FlowControl::on_event_queued(const Connection& to, const ServiceEntry& service,
                                  base::Instant now) {
    for (const std::string& name : {std::string(), service.name}) {
        const auto found = services_.find({to.terminal.id(), name});
        if (found != services_.end() && found->second.stalls_at == base::never &&
            std::ranges::count_if(service.offers, listens) > 1) {
            found->second.stalls_at = now + stall_timeout;
        }
    }
}

bool FlowControl::is_stalled(TerminalId client, const std::string& name) const {
    const auto found = services_.find({client, name});
    return (found != services_.end() && found->second.is_stalled) ||
           (!name.empty() && is_stalled(client));
}

// True if the envelope is an event that also has a listener whose way doesn't lead over the link.
bool FlowControl::delays_other_listeners(Transit& transit, LinkId link) const {
    if (transit.parse() != nullptr || !transit.view.destination.ends_with('*')) {
        return false;
    }
    const RouteTable& table = destinations_.table();
    const ServiceEntry* service =
        table.service(envelope::split_address(transit.view.destination).service);
    return service != nullptr && std::ranges::any_of(service->offers, [&](const Offer& offer) {
               const MachineEntry& machine = table.machine_at(offer.machine);
               return listens(offer) && machine.name != transit.pin &&
                      (machine.self || (machine.is_sound() && machine.next != link));
           });
}

bool FlowControl::is_stalled(const Neighbour& next, Transit& transit) {
    if (const auto link = links_.find({next.id, {}});
        link != links_.end() && link->second.is_stalled) {
        return delays_other_listeners(transit, next.id);
    }
    if (!held_.contains(transit.pin) || transit.was_held || transit.parse() != nullptr) {
        return false;
    }
    const HeldDestination* held =
        find_held(transit.pin, envelope::split_address(transit.view.destination).service);
    return held != nullptr && held->is_stalled && delays_other_listeners(transit, 0);
}

// A machine that vanishes during its HOLD sends no RESUME. Its link is idle, so it needs a PING.
void FlowControl::review_route(const std::string& machine, HeldDestination& held,
                               base::Instant now) {
    const MachineEntry* entry = destinations_.table().machine(machine);
    const Neighbour* by = neighbours_.find(held.by);
    Connection* carrier = by != nullptr ? connections_.find(by->terminal) : nullptr;
    const bool is_silent =
        entry == nullptr || !entry->is_sound() || carrier == nullptr || carrier->terminal.silent();
    held.stalls_at = now + route_review_interval;
    if (!std::exchange(held.is_stalled, is_silent) && is_silent) {
        end_reason(held.reason, now);
    } else if (!is_silent) {
        carrier->terminal.hurry(now);
        connections_.list_for_write(*carrier);
    }
}

// Queues of other classes.

void FlowControl::on_route_wait(Transit& transit, std::size_t bytes, base::Instant now) {
    if (bytes > options_.high_mark() && transit.origin == Origin::service) {
        route_reason_ = route_reason_ != 0 ? route_reason_ : ++last_reason_;
        hold_sender(transit, route_reason_, now);
    }
}

void FlowControl::on_route_wait_shorter(std::size_t bytes, base::Instant now) {
    if (route_reason_ != 0 && bytes <= options_.low_mark()) {
        end_reason(std::exchange(route_reason_, 0), now);
    }
}

void FlowControl::hold_for(QueueHold& hold, Transit& transit, base::Instant now) {
    if (!hold.is_on()) {
        hold = {
            .reason = ++last_reason_, .since = now, .renew_at = now + options_.hold_timeout / 2};
        queue_reasons_.insert(hold.reason);
    }
    // The hold of a pool can last for hours, and its queue has room for a library's frames in flight.
    hold_sender(transit, hold.reason, now,
                hold.is_nearly_full ? HeldSenders::Tolerance::few : HeldSenders::Tolerance::any);
}

// A paused client is read again, since the queue may wait for its own answers or cancellations.
void FlowControl::renew_hold(QueueHold& hold, base::Instant now) {
    if (now < hold.renew_at) {
        return;
    }
    hold.renew_at = now + options_.hold_timeout / 2;
    senders_.repeat(hold.reason, now);
    senders_.read_again(hold.reason);
}

void FlowControl::end_hold(QueueHold& hold, base::Instant now) {
    queue_reasons_.erase(hold.reason);
    end_reason(std::exchange(hold, {}).reason, now);
}

// Held destinations.

bool FlowControl::keeps_for(std::string_view machine) const {
    const auto at = held_.find(machine);
    return at != held_.end() && std::ranges::any_of(at->second, [](const auto& one) {
               return one.second.waiting.size() > 0;
           });
}

HeldDestination* FlowControl::find_held(std::string_view machine, std::string_view service) {
    const auto at = held_.find(machine);
    if (at == held_.end()) {
        return nullptr;
    }
    const auto found = at->second.find(service);
    return found == at->second.end() ? nullptr : &found->second;
}

// A confined member gets half of the bytes that the other machines have left.
bool FlowControl::has_used_its_bytes(std::string_view machine) const {
    const MachineEntry* entry = destinations_.table().machine(machine);
    if (entry == nullptr || !entry->is_confined) {
        return false;
    }
    std::size_t own = 0;
    for (const auto& [service, held] : held_.find(machine)->second) {
        own += held.waiting.bytes();
    }
    return waiting_bytes() + own > options_.held;
}

FlowControl::Keeping FlowControl::keep(Transit& transit, base::Instant now) {
    if (transit.was_held || transit.redirected || transit.dry() ||
        held_.find(transit.pin) == held_.end()) {
        return Keeping::not_held;
    }
    if (transit.parse() != nullptr) {
        return Keeping::malformed;
    }
    HeldDestination* held =
        find_held(transit.pin, envelope::split_address(transit.view.destination).service);
    if (held == nullptr || !can_be_held(transit)) {
        return Keeping::not_held;
    }
    const ServiceEntry* service =
        destinations_.table().service(envelope::split_address(transit.view.destination).service);
    const std::uint32_t most = service != nullptr ? service->policy->breaker.pending : 0;
    const Connection* from = connections_.find(transit.from);
    const bool is_paused_late = from != nullptr && from->forwarding.backlog.is_reported;
    // What a neighbour has handed to its link can't be called back, however late it hears of the hold.
    const std::size_t in_flight_max = from != nullptr && from->neighbour != 0
                                          ? std::min(options_.unacknowledged, 3 * options_.queue)
                                          : (is_paused_late ? options_.queue : 0);
    const std::size_t bytes_max =
        transit.has_had_room
            ? options_.held
            : options_.queue + std::max(in_flight_max, options_.large_frame_room(transit.body.size()));
    if ((most > 0 && held->waiting.size() >= most) ||
        waiting_bytes() + transit.body.size() > options_.held || has_used_its_bytes(transit.pin) ||
        !held->waiting.add(transit, with_room_for_entries(bytes_max, held->waiting, options_),
                           now)) {
        return Keeping::no_room;
    }
    hold_sender(transit, held->reason, now);
    if (held->stalls_at == base::never && delays_other_listeners(transit, 0)) {
        held->stalls_at = now + stall_timeout;
    }
    return Keeping::waits;
}

// It waits as if the link had just ended a hold.
bool FlowControl::keep_for_link(Transit& transit, const Neighbour& link, base::Instant now) {
    if ((!transit.has_had_room && options_.large_frame_room(transit.body.size()) == 0) ||
        transit.is_kept || !can_be_held(transit) || has_job_tag(transit.body, transit.view)) {
        return false;
    }
    const std::string_view service = envelope::split_address(transit.view.destination).service;
    if (find_held(transit.pin, service) == nullptr) {
        const std::string destination = envelope::make_address(service, transit.pin);
        on_hold(link, destination, now);
        on_resume(link, destination, now);
    }
    return keep(transit, now) == Keeping::waits;
}

void FlowControl::on_hold(const Neighbour& by, std::string_view destination, base::Instant now,
                          std::uint32_t allowance) {
    const envelope::Address address = envelope::split_address(destination);
    const MachineEntry* machine = destinations_.table().machine(address.machine);
    if (!envelope::valid_address(destination) || machine == nullptr ||
        !paths_.leads_to(by.id, *machine)) {
        return;  // our route to that machine doesn't use this link
    }
    HeldDestination* held = find_held(address.machine, address.service);
    const bool is_new = held == nullptr || held->ending;
    if (held == nullptr) {
        const auto own = held_.find(address.machine);
        if (destinations() + (own != held_.end() ? own->second.size() : 0) >= most_destinations) {
            if (Connection* link = connections_.find(by.terminal)) {
                ++link->terminal.counters().skipped;
            }
            return;
        }
        held = &held_[std::string(address.machine)][std::string(address.service)];
        held->reason = ++last_reason_;
    } else if (!held->ending && allowance == 0) {
        senders_.repeat(held->reason, now);
    }
    held->by = by.id;
    if (is_new || !options_.fixed.hold_timeout || allowance > 0) {
        held->until = now + options_.hold_timeout;
    }
    held->allowance = (is_new ? 0 : held->allowance) + allowance;
    if (allowance > 0) {
        const bool must_shrink = held->waiting.bytes() > options_.queue / 2;
        senders_.allow(held->reason, allowance - (must_shrink ? allowance / 4 : 0), now);
        held->next_slice = now;
        held->is_stalled = false;
        held->stalls_at = held->stalls_at != base::never ? now + stall_timeout : base::never;
    }
    held->ending = false;
}

void FlowControl::on_resume(const Neighbour& by, std::string_view destination, base::Instant now) {
    const envelope::Address address = envelope::split_address(destination);
    HeldDestination* held = find_held(address.machine, address.service);
    if (held != nullptr && held->by == by.id) {
        held->ending = true;
        held->next_slice = now;
    }
}

void FlowControl::on_link_resumed(const Neighbour& neighbour, base::Instant now) {
    senders_.repeat_to({.service = 0, .link = neighbour.id}, now);
    // The neighbour's own HOLDs end unless it repeats them soon.
    for (auto& [machine, services] : held_) {
        for (auto& [service, held] : services) {
            if (held.by == neighbour.id && !held.ending) {
                held.ending = true;
                held.next_slice = now + std::max(options_.hello, 2 * neighbour.round_trip);
            }
        }
    }
}

// A hold ends when our route to its destination no longer uses the link that asked for the hold.
void FlowControl::on_table_changed(base::Instant now) {
    if (empty()) {
        return;
    }
    for (auto& [machine, services] : held_) {
        const MachineEntry* entry = destinations_.table().machine(machine);
        for (auto& [service, held] : services) {
            if (!held.ending && (entry == nullptr || !paths_.leads_to(held.by, *entry))) {
                held.ending = true;
                held.next_slice = now;
            }
        }
    }
    changed_ = true;
}

std::deque<WaitingQueue::Entry> FlowControl::take_unreachable() {
    std::deque<WaitingQueue::Entry> taken;
    for (auto& [machine, services] : held_) {
        const MachineEntry* entry = destinations_.table().machine(machine);
        if (entry == nullptr || !entry->reachable()) {
            for (auto& [service, held] : services) {
                std::ranges::move(held.waiting.take_all(), std::back_inserter(taken));
            }
        }
    }
    return taken;
}

base::Instant FlowControl::due_at(const HeldDestination& held) const {
    return held.ending || is_next_allowed(held) || (is_stopping_ && held.waiting.size() > 0)
               ? held.next_slice
               : held.until;
}

std::deque<WaitingQueue::Entry> FlowControl::take_allowed(HeldDestination& held,
                                                          base::Instant now) {
    const std::size_t before = held.waiting.bytes();
    std::deque<WaitingQueue::Entry> taken;
    if (held.ending || is_stopping_) {
        taken = held.waiting.take_some(slice);
        if (held.waiting.size() > 0 && !is_stopping_) {
            std::size_t bytes = 0;
            for (const WaitingQueue::Entry& entry : taken) {
                bytes += entry.body->size();
            }
            senders_.allow(held.reason, bytes / 2, now);
        }
    }
    while (!held.ending && is_next_allowed(held) &&
           before - held.waiting.bytes() < options_.high_mark()) {
        taken.push_back(held.waiting.take_at(0));
        held.allowance -= std::ssize(*taken.back().body);
    }
    return taken;
}

void FlowControl::release(const std::string& machine, const std::string& service, base::Instant now,
                          const GoOn& go_on) {
    HeldDestination& held = *find_held(machine, service);
    const MachineEntry* entry = destinations_.table().machine(machine);
    const Neighbour* next =
        entry == nullptr ? nullptr
                         : neighbours_.find(Paths::own_link(
                               *entry, paths_.leads_to(held.by, *entry) ? held.by : entry->next));
    const bool too_late = !held.ending && now >= held.until;
    // A router that stops would refuse them. They wait for the next one, ahead of all later ones.
    const bool awaits_restart = entry != nullptr && entry->stopping && entry->reachable() &&
                                !is_stopping_ && now < held.until &&
                                !service.starts_with(envelope::client_prefix);
    std::deque<WaitingQueue::Entry> released;
    if (too_late) {
        released = held.waiting.take_all();
    } else if (!awaits_restart && (next == nullptr || !transmitter_.congested(*next))) {
        released = take_allowed(held, now);
    }
    for (WaitingQueue::Entry& one : released) {
        Transit& transit = one.ready(now);
        transit.was_held = true;
        go_on(transit, too_late);
    }
    if (held.waiting.size() > 0 || (!held.ending && !too_late)) {
        held.next_slice = held.waiting.size() > 0 ? now + between_slices : now;
        return;
    }
    const HoldReason reason = held.reason;
    const auto at = held_.find(machine);
    at->second.erase(service);
    if (at->second.empty()) {
        held_.erase(at);
    }
    end_reason(reason, now);
}

bool FlowControl::held_at(const MachineEntry& machine, const ServiceEntry& service) const {
    if (machine.self) {
        return std::all_of(service.here.begin(), service.here.end(),
                           [&](TerminalId id) { return congested(id, service.name); });
    }
    const auto [link, tunnel] = paths_.own_links(machine);
    return links_.contains({link, {}}) || links_.contains({tunnel, {}}) ||
           held(machine.name, service.name) != nullptr;
}

bool FlowControl::held_everywhere(const std::string& service) const {
    const RouteTable& table = destinations_.table();
    const ServiceEntry* entry = table.service(service);
    return entry != nullptr && !entry->reachable.empty() &&
           std::all_of(
               entry->reachable.begin(), entry->reachable.end(),
               [&](std::uint32_t machine) { return held_at(table.machine_at(machine), *entry); });
}

// Senders that got a HOLD.

void FlowControl::hold_sender(Transit& transit, HoldReason reason, base::Instant now,
                              HeldSenders::Tolerance tolerance) {
    const Connection* from = connections_.find(transit.from);
    if (from == nullptr || transit.is_kept || !can_be_held(transit)) {
        return;
    }
    std::string address(transit.view.destination);  // a service gets the address that it wrote
    if (from->neighbour != 0) {                     // a router always gets `service@machine`
        address = envelope::make_address(envelope::split_address(address).service,
                                         transit.pin.empty()
                                             ? std::string_view(destinations_.table().self().name)
                                             : transit.pin);
    }
    senders_.hold(*from, address, reason, transit.body.size(), tolerance, now);
}

// Senders that were held only for this reason get a RESUME.
void FlowControl::end_reason(HoldReason reason, base::Instant now) {
    senders_.end(reason, now);
    changed_ = true;
}

void FlowControl::turn(base::Instant now, const GoOn& go_on) {
    if (empty()) {
        return;
    }
    review(services_, now);
    review(links_, now);
    std::vector<std::pair<std::string, std::string>> due;
    for (auto& [machine, services] : held_) {
        for (auto& [service, held] : services) {
            if (held.stalls_at <= now) {
                review_route(machine, held, now);
            }
            if (due_at(held) <= now) {
                due.emplace_back(machine, service);
            }
        }
    }
    for (const auto& [machine, service] : due) {
        release(machine, service, now, go_on);
    }
    if (std::exchange(changed_, false)) {
        // A sender that names no machine must hold only while all instances are held.
        const auto is_of_queue = [this](const auto& one) {
            return one.first == route_reason_ || queue_reasons_.contains(one.first);
        };
        senders_.resume_if(
            [&](const std::string& address, const HeldSenders::Reasons& reasons) {
                return address.find('@') == std::string::npos && !held_everywhere(address) &&
                       std::ranges::none_of(reasons, is_of_queue);
            },
            now);
    }
}

base::Instant FlowControl::next_deadline() const {
    base::Instant next = base::never;
    for (const Congestions* among : {&services_, &links_}) {
        for (const auto& [id, congestion] : *among) {
            if (!congestion.is_stalled) {
                next = std::min({next, congestion.renewed + options_.hold_timeout,
                                 congestion.stalls_at,
                                 congestion.room > 0 ? congestion.allow_at : base::never});
            }
        }
    }
    for_each_held([&](const std::string&, const std::string&, const HeldDestination& held) {
        next = std::min({next, due_at(held), held.stalls_at});
    });
    return next;
}

std::deque<WaitingQueue::Entry> FlowControl::take_if(const WaitingQueue::Filter& is_wanted) {
    std::deque<WaitingQueue::Entry> taken;
    for (auto& [machine, services] : held_) {
        for (auto& [service, held] : services) {
            std::ranges::move(held.waiting.take_if(is_wanted), std::back_inserter(taken));
        }
    }
    return taken;
}

std::size_t FlowControl::destinations() const {
    std::size_t sum = 0;
    for (const auto& [machine, services] : held_) {
        sum += services.size();
    }
    return sum;
}

std::size_t FlowControl::waiting() const {
    std::size_t sum = 0;
    for_each_held([&](const std::string&, const std::string&, const HeldDestination& held) {
        sum += held.waiting.size();
    });
    return sum;
}

std::size_t FlowControl::waiting_bytes() const {
    std::size_t sum = 0;
    for_each_held([&](const std::string&, const std::string&, const HeldDestination& held) {
        sum += held.waiting.bytes();
    });
    return sum;
}

}  // namespace jetway::router
