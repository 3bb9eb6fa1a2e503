#include "router/forwarding/flow_control.h"

#include <algorithm>

#include "envelope/address.h"
#include "envelope/hello.h"

namespace jetway::router {

using envelope::Kind;

namespace {

// Envelopes that waited go on in slices, so that a new HOLD can come back in between.
constexpr std::size_t slice = std::size_t{256} << 10U;  // bytes
constexpr base::Duration between_slices = std::chrono::milliseconds(5);
constexpr std::size_t frames_in_flight_max = 4;

// Error envelopes, envelopes to a router itself, and those of `ping` and `trace` are never held.
bool can_be_held(Transit& transit) {
    return !transit.dry() && transit.parse() == nullptr && transit.view.error.empty() &&
           envelope::split_address(transit.view.destination).service != "router";
}

// Grows when a client reads, or reports that it has finished a job.
std::uint64_t progress_of(const Connection& client) {
    return client.terminal.counters().bytes_out - client.terminal.output().size() +
           client.forwarding.work.finished();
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
      counters_(counters) {}

// Congested queues.

HoldReason FlowControl::reason_of(Congestions& among, std::uint32_t id, base::Instant now) {
    const auto [found, fresh] = among.try_emplace(id);
    if (fresh) {
        found->second = {.reason = ++last_reason_, .since = now, .renewed = now};
    }
    return found->second.reason;
}

std::vector<std::pair<std::uint32_t, base::Instant>> FlowControl::list(const Congestions& among) {
    std::vector<std::pair<std::uint32_t, base::Instant>> all;
    all.reserve(among.size());
    for (const auto& [id, congestion] : among) {
        all.emplace_back(id, congestion.since);
    }
    return all;
}

void FlowControl::end_congestion(Congestions& among, std::uint32_t id, base::Instant now) {
    const auto found = among.find(id);
    const HoldReason reason = found->second.reason;
    among.erase(found);
    end_reason(reason, now);
}

// A listener can stall only if the service has others.
void FlowControl::on_event_queued(const Connection& to, const ServiceEntry& service,
                                  base::Instant now) {
    const auto listens = [](const Offer& offer) {
        return offer.takes == Takes::envelopes && offer.health != envelope::Health::detached;
    };
    const auto found = services_.find(to.terminal.id());
    if (found != services_.end() && found->second.stalls_at == base::never &&
        std::ranges::count_if(service.offers, listens) > 1) {
        found->second.stalls_at = now + stall_timeout;
        found->second.progress = progress_of(to);
    }
}

// Returns true if the congestion shall end, because a stalled listener works again.
bool FlowControl::review_listener(Congestion& congestion, const Connection& listener,
                                  base::Instant now) {
    if (congestion.stalls_at == base::never) {
        return false;
    }
    const std::uint64_t progress = progress_of(listener);
    if (std::exchange(congestion.progress, progress) != progress) {
        congestion.stalls_at = now + stall_timeout;
        return congestion.is_stalled;
    }
    if (now >= congestion.stalls_at && !std::exchange(congestion.is_stalled, true)) {
        end_reason(congestion.reason, now);
    }
    return false;
}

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
        hold = {.reason = ++last_reason_, .since = now, .renew_at = now + options_.hold_timeout / 2};
        queue_reasons_.insert(hold.reason);
    }
    hold_sender(transit, hold.reason, now, !hold.is_nearly_full);
}

// A paused client is read again, since the queue may wait for its own answers or cancellations.
void FlowControl::renew_hold(QueueHold& hold, base::Instant now) {
    if (now < hold.renew_at) {
        return;
    }
    hold.renew_at = now + options_.hold_timeout / 2;
    repeat_holds(hold.reason, now);
    const auto is_for_queue = [&hold](const auto& one) { return one.second.contains(hold.reason); };
    for (auto& [sender, sent] : sent_holds_) {
        if (sent.paused && std::ranges::any_of(sent.addresses, is_for_queue)) {
            sent.paused = false;
            pauses_.push_back({sender.service, false});
        }
    }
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
    if ((most > 0 && held->waiting.size() >= most) ||
        waiting_bytes() + transit.body.size() > options_.held ||
        !held->waiting.add(transit, options_.queue, now)) {
        return Keeping::no_room;
    }
    hold_sender(transit, held->reason, now);
    return Keeping::waits;
}

void FlowControl::on_hold(const Neighbour& by, std::string_view destination, base::Instant now) {
    const envelope::Address address = envelope::split_address(destination);
    const MachineEntry* machine = destinations_.table().machine(address.machine);
    if (!envelope::valid_address(destination) || machine == nullptr ||
        !paths_.leads_to(by.id, *machine)) {
        return;  // our route to that machine doesn't use this link
    }
    HeldDestination* held = find_held(address.machine, address.service);
    const bool is_new = held == nullptr || held->ending;
    if (held == nullptr) {
        if (destinations() >= most_destinations) {
            return;
        }
        held = &held_[std::string(address.machine)][std::string(address.service)];
        held->reason = ++last_reason_;
    } else if (!held->ending) {
        repeat_holds(held->reason, now);
    }
    held->by = by.id;
    if (is_new || !options_.fixed.hold_timeout) {
        held->until = now + options_.hold_timeout;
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
    const Sender sender{.service = 0, .link = neighbour.id};
    if (const auto sent = sent_holds_.find(sender); sent != sent_holds_.end()) {
        for (const auto& [address, reasons] : sent->second.addresses) {
            send(sender, Kind::hold, address, now);
        }
    }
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

void FlowControl::release(const std::string& machine, const std::string& service, base::Instant now,
                          const GoOn& go_on) {
    HeldDestination& held = *find_held(machine, service);
    const MachineEntry* entry = destinations_.table().machine(machine);
    const Neighbour* next =
        entry == nullptr ? nullptr
                         : neighbours_.find(Paths::own_link(
                               *entry, paths_.leads_to(held.by, *entry) ? held.by : entry->next));
    const bool too_late = !held.ending;
    std::deque<WaitingQueue::Entry> released;
    if (too_late) {
        released = held.waiting.take_all();
    } else if (next == nullptr || !transmitter_.congested(*next)) {
        released = held.waiting.take_some(slice);
    }
    for (WaitingQueue::Entry& one : released) {
        Transit& transit = one.ready(now);
        transit.was_held = true;
        go_on(transit, too_late);
    }
    if (held.waiting.size() > 0) {
        held.next_slice = now + between_slices;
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
                           [this](TerminalId id) { return congested(id); });
    }
    const auto [link, tunnel] = paths_.own_links(machine);
    return links_.contains(link) || links_.contains(tunnel) ||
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
                              bool has_room) {
    const Connection* from = connections_.find(transit.from);
    if (from == nullptr || transit.is_kept || !can_be_held(transit)) {
        return;
    }
    Sender sender{.service = from->terminal.id(), .link = 0};
    std::string address(transit.view.destination);  // a service gets the address that it wrote
    if (from->neighbour != 0) {                     // a router always gets `service@machine`
        sender = {.service = 0, .link = from->neighbour};
        address = envelope::make_address(envelope::split_address(address).service,
                                         transit.pin.empty()
                                             ? std::string_view(destinations_.table().self().name)
                                             : transit.pin);
    }
    SentHolds& sent = sent_holds_[sender];
    if (const auto known = sent.addresses.find(address); known != sent.addresses.end()) {
        known->second.insert(reason);
    } else if (sent.addresses.size() < most_addresses) {
        sent.addresses[address].insert(reason);
        send(sender, Kind::hold, address, now);
    }
    // The hold of a pool can last for hours, and its queue has room for a library's frames in flight.
    const bool is_in_flight = queue_reasons_.contains(reason) && !from->session.empty() &&
                              (++sent.frames <= frames_in_flight_max || has_room);
    if (sender.service != 0 && !is_in_flight) {
        // A service that obeys HOLD stops after the frames that it has already written. If more
        // comes, we stop reading from it.
        sent.bytes += transit.body.size();
        if (sent.bytes > options_.low_mark() && !sent.paused) {
            sent.paused = true;
            pauses_.push_back({sender.service, true});
        }
    }
}

// A slow link that makes progress keeps its holds.
void FlowControl::renew(Congestion& congestion, const Neighbour& link, base::Instant now) {
    if (options_.fixed.hold_timeout || congestion.acknowledged == link.session.acknowledged()) {
        return;
    }
    congestion.acknowledged = link.session.acknowledged();
    if (now >= congestion.renewed + options_.hold_timeout / 2) {
        congestion.renewed = now;
        repeat_holds(congestion.reason, now);
    }
}

// A router ends a hold after limits.hold_timeout, unless it gets the HOLD again.
void FlowControl::repeat_holds(HoldReason reason, base::Instant now) {
    for (const auto& [sender, sent] : sent_holds_) {
        for (const auto& [address, reasons] : sent.addresses) {
            if (sender.link != 0 && reasons.contains(reason)) {
                send(sender, Kind::hold, address, now);
            }
        }
    }
}

// Senders that were held only for this reason get a RESUME.
void FlowControl::end_reason(HoldReason reason, base::Instant now) {
    HoldList over;
    for (auto& [sender, sent] : sent_holds_) {
        for (auto& [address, reasons] : sent.addresses) {
            if (reasons.erase(reason) > 0 && reasons.empty()) {
                over.emplace_back(sender, address);
            }
        }
    }
    resume(over, now);
    changed_ = true;
}

void FlowControl::resume(const HoldList& holds, base::Instant now) {
    for (const auto& [sender, address] : holds) {
        send(sender, Kind::resume, address, now);
        const auto sent = sent_holds_.find(sender);
        sent->second.addresses.erase(address);
        if (sent->second.addresses.empty()) {
            if (sent->second.paused) {
                pauses_.push_back({sender.service, false});
            }
            sent_holds_.erase(sent);
        }
    }
}

void FlowControl::send(Sender to, Kind kind, std::string_view address, base::Instant now) {
    TerminalId terminal = to.service;
    if (to.link != 0) {
        const Neighbour* neighbour = neighbours_.find(to.link);
        terminal = neighbour != nullptr ? neighbour->terminal : 0;
    }
    Connection* connection = connections_.find(terminal);
    if (connection == nullptr || !connection->terminal.up()) {
        return;  // on_link_resumed() repeats it
    }
    counters_.holds_sent += kind == Kind::hold ? 1 : 0;
    base::Bytes body;
    envelope::append_hold(body, address);
    connection->terminal.send_control(kind, body, now);
    connections_.list_for_write(*connection);
}

void FlowControl::turn(base::Instant now, const GoOn& go_on) {
    if (empty()) {
        return;
    }
    for (const auto& [id, since] : congested_services()) {
        const Connection* service = connections_.find(id);
        if (service == nullptr || !service->terminal.up() || transmitter_.is_short(*service) ||
            review_listener(services_.at(id), *service, now) ||
            (now >= since + options_.hold_timeout && !is_stalled(id))) {
            end_congestion(services_, id, now);
        }
    }
    for (const auto& [id, since] : congested_links()) {
        const Neighbour* neighbour = neighbours_.find(id);
        Congestion& congestion = links_.at(id);
        if (neighbour != nullptr) {
            renew(congestion, *neighbour, now);
        }
        if (neighbour == nullptr || transmitter_.is_short(*neighbour) ||
            now >= congestion.renewed + options_.hold_timeout) {
            end_congestion(links_, id, now);
        }
    }
    std::vector<std::pair<std::string, std::string>> due;
    for_each_held(
        [&](const std::string& machine, const std::string& service, const HeldDestination& held) {
            if ((held.ending ? held.next_slice : held.until) <= now) {
                due.emplace_back(machine, service);
            }
        });
    for (const auto& [machine, service] : due) {
        release(machine, service, now, go_on);
    }
    if (std::exchange(changed_, false)) {
        // A sender that names no machine must hold only while all instances are held.
        HoldList over;
        const auto is_of_queue = [this](HoldReason one) { return queue_reasons_.contains(one); };
        for (const auto& [sender, sent] : sent_holds_) {
            for (const auto& [address, reasons] : sent.addresses) {
                if (address.find('@') == std::string::npos && !held_everywhere(address) &&
                    std::ranges::none_of(reasons, is_of_queue)) {
                    over.emplace_back(sender, address);
                }
            }
        }
        resume(over, now);
    }
}

base::Instant FlowControl::next_deadline() const {
    base::Instant next = base::never;
    for (const Congestions* among : {&services_, &links_}) {
        for (const auto& [id, congestion] : *among) {
            if (!congestion.is_stalled) {
                next = std::min(
                    {next, congestion.renewed + options_.hold_timeout, congestion.stalls_at});
            }
        }
    }
    for_each_held([&](const std::string&, const std::string&, const HeldDestination& held) {
        next = std::min(next, held.ending ? held.next_slice : held.until);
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

bool FlowControl::paused(TerminalId service) const {
    const auto sent = sent_holds_.find({.service = service, .link = 0});
    return sent != sent_holds_.end() && sent->second.paused;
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

std::size_t FlowControl::sent_holds() const {
    std::size_t sum = 0;
    for (const auto& [sender, sent] : sent_holds_) {
        sum += sent.addresses.size();
    }
    return sum;
}

}  // namespace jetway::router
