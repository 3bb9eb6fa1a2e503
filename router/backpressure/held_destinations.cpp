#include "router/backpressure/held_destinations.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>
#include <vector>

#include "envelope/address.h"
#include "router/transit/listeners.h"
#include "router/transit/waiting_limit.h"

namespace jetway::router {

namespace {

// Envelopes that waited go on in slices, so that a new HOLD can come back in between.
constexpr std::size_t slice = std::size_t{256} << 10U;  // bytes
constexpr base::Duration between_slices = std::chrono::milliseconds(5);
constexpr base::Duration route_review_interval = std::chrono::milliseconds(500);

// Half is enough, so that the room of one envelope always lets the next one of its size go on.
bool is_next_allowed(const HeldDestination& held) {
    return held.waiting.size() > 0 &&
           std::cmp_greater_equal(2 * held.allowance, held.waiting.entries().front().body->size());
}

}  // namespace

bool HeldDestinations::keeps_for(std::string_view machine) const {
    const auto at = held_.find(machine);
    return at != held_.end() && std::ranges::any_of(at->second, [](const auto& one) {
               return one.second.waiting.size() > 0;
           });
}

HeldDestination* HeldDestinations::find_held(std::string_view machine, std::string_view service) {
    const auto at = held_.find(machine);
    if (at == held_.end()) {
        return nullptr;
    }
    const auto found = at->second.find(service);
    return found == at->second.end() ? nullptr : &found->second;
}

// A confined member gets half of the bytes that the other machines have left.
bool HeldDestinations::has_used_its_bytes(std::string_view machine) const {
    const MachineEntry* entry = of_.destinations.table().machine(machine);
    if (entry == nullptr || !entry->is_confined) {
        return false;
    }
    std::size_t own = 0;
    for (const auto& [service, held] : held_.find(machine)->second) {
        own += held.waiting.bytes();
    }
    return waiting_bytes() + own > of_.options.held;
}

HeldDestinations::Keeping HeldDestinations::keep(Transit& transit, base::Instant now) {
    if (transit.hold.was_held || transit.redirected || transit.dry() ||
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
        of_.destinations.table().service(envelope::split_address(transit.view.destination).service);
    const std::uint32_t most = service != nullptr ? service->policy->breaker.pending : 0;
    const Connection* from = of_.connections.find(transit.from);
    const bool is_paused_late = from != nullptr && from->forwarding.backlog.is_reported;
    // A neighbour can't call back the envelopes that it has sent before it hears of the hold.
    const std::size_t in_flight_max =
        from != nullptr && from->neighbour != 0
            ? std::min(of_.options.unacknowledged, 3 * of_.options.queue)
            : (is_paused_late ? of_.options.queue : 0);
    const std::size_t bytes_max =
        transit.hold.has_had_room
            ? of_.options.held
            : of_.options.queue +
                  std::max(in_flight_max, of_.options.large_frame_room(transit.body.size()));
    const std::size_t reserve =
        std::min(held->waiting.uncounted_for(transit.body.size()), of_.options.queue);
    if ((most > 0 && held->waiting.size() >= most) ||
        waiting_bytes() + transit.body.size() > of_.options.held + reserve ||
        has_used_its_bytes(transit.pin) ||
        !held->waiting.add(transit, with_room_for_entries(bytes_max, held->waiting, of_.options),
                           now)) {
        return Keeping::no_room;
    }
    senders_.hold(transit, held->reason, now);
    if (held->stalls_at == base::never &&
        delays_other_listeners(transit, of_.destinations.table(), 0)) {
        held->stalls_at = now + stall_timeout_of(service, of_.options.hold_timeout);
    }
    return Keeping::waits;
}

// It waits as if the link had just ended a hold.
bool HeldDestinations::keep_for_link(Transit& transit, const Neighbour& link, base::Instant now) {
    if ((!transit.hold.has_had_room && of_.options.large_frame_room(transit.body.size()) == 0) ||
        transit.job.is_kept() || !can_be_held(transit) || has_job_tag(transit.body, transit.view)) {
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

void HeldDestinations::on_hold(const Neighbour& by, std::string_view destination, base::Instant now,
                               std::uint32_t allowance) {
    const envelope::Address address = envelope::split_address(destination);
    const MachineEntry* machine = of_.destinations.table().machine(address.machine);
    if (!envelope::valid_address(destination) || machine == nullptr ||
        !of_.paths.leads_to(by.id, *machine)) {
        return;  // our route to that machine doesn't use this link
    }
    HeldDestination* held = find_held(address.machine, address.service);
    const bool is_new = held == nullptr || held->ending;
    if (held == nullptr) {
        const auto own = held_.find(address.machine);
        if (size() + (own != held_.end() ? own->second.size() : 0) >= most_destinations) {
            if (Connection* link = of_.connections.find(by.terminal)) {
                ++link->terminal.counters().skipped;
            }
            return;
        }
        held = &held_[std::string(address.machine)][std::string(address.service)];
        held->reason = senders_.new_reason();
    } else if (!held->ending && allowance == 0) {
        senders_.repeat(held->reason, now);
    }
    held->by = by.id;
    if (is_new || !of_.options.fixed.hold_timeout || allowance > 0) {
        held->until = now + of_.options.hold_timeout;
    }
    held->allowance = (is_new ? 0 : held->allowance) + allowance;
    if (allowance > 0) {
        const bool must_shrink = held->waiting.bytes() > of_.options.queue / 2;
        senders_.allow(held->reason, allowance - (must_shrink ? allowance / 4 : 0), now);
        held->next_slice = now;
        held->is_stalled = false;
        if (held->stalls_at != base::never) {
            held->stalls_at =
                now + stall_timeout_of(of_.destinations.table().service(address.service),
                                       of_.options.hold_timeout);
        }
    }
    held->ending = false;
}

void HeldDestinations::on_resume(const Neighbour& by, std::string_view destination,
                                 base::Instant now) {
    const envelope::Address address = envelope::split_address(destination);
    HeldDestination* held = find_held(address.machine, address.service);
    if (held != nullptr && held->by == by.id) {
        held->ending = true;
        held->next_slice = now;
    }
}

// The neighbour's own HOLDs end unless it repeats them soon.
void HeldDestinations::on_link_resumed(const Neighbour& neighbour, base::Instant now) {
    for (auto& [machine, services] : held_) {
        for (auto& [service, held] : services) {
            if (held.by == neighbour.id && !held.ending) {
                held.ending = true;
                held.next_slice = now + std::max(of_.options.hello, 2 * neighbour.round_trip);
            }
        }
    }
}

// A hold ends when our route to its destination no longer uses the link that asked for the hold.
void HeldDestinations::on_table_changed(base::Instant now) {
    for (auto& [machine, services] : held_) {
        const MachineEntry* entry = of_.destinations.table().machine(machine);
        for (auto& [service, held] : services) {
            if (!held.ending && (entry == nullptr || !of_.paths.leads_to(held.by, *entry))) {
                held.ending = true;
                held.next_slice = now;
            }
        }
    }
}

std::deque<WaitingQueue::Entry> HeldDestinations::take_unreachable() {
    std::deque<WaitingQueue::Entry> taken;
    for (auto& [machine, services] : held_) {
        const MachineEntry* entry = of_.destinations.table().machine(machine);
        if (entry == nullptr || !entry->reachable()) {
            for (auto& [service, held] : services) {
                std::ranges::move(held.waiting.take_all(), std::back_inserter(taken));
            }
        }
    }
    return taken;
}

base::Instant HeldDestinations::due_at(const HeldDestination& held) const {
    return held.ending || is_next_allowed(held) || (is_stopping_ && held.waiting.size() > 0)
               ? held.next_slice
               : held.until;
}

std::deque<WaitingQueue::Entry> HeldDestinations::take_allowed(HeldDestination& held,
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
           before - held.waiting.bytes() < of_.options.high_mark()) {
        taken.push_back(held.waiting.take_at(0));
        held.allowance -= std::ssize(*taken.back().body);
    }
    return taken;
}

void HeldDestinations::release(const std::string& machine, const std::string& service,
                               base::Instant now, const GoOn& go_on) {
    HeldDestination& held = *find_held(machine, service);
    const MachineEntry* entry = of_.destinations.table().machine(machine);
    const Neighbour* next =
        entry == nullptr
            ? nullptr
            : of_.neighbours.find(Paths::own_link(
                  *entry, of_.paths.leads_to(held.by, *entry) ? held.by : entry->next));
    const bool too_late = !held.ending && now >= held.until;
    // A router that stops would refuse them. They wait for the next one, ahead of all later ones.
    const bool awaits_restart = entry != nullptr && entry->stopping && entry->reachable() &&
                                !is_stopping_ && now < held.until &&
                                !service.starts_with(envelope::client_prefix);
    std::deque<WaitingQueue::Entry> released;
    if (too_late) {
        released = held.waiting.take_all();
    } else if (!awaits_restart && (next == nullptr || !of_.transmitter.congested(*next))) {
        released = take_allowed(held, now);
    }
    for (WaitingQueue::Entry& one : released) {
        Transit& transit = one.ready(now);
        transit.hold.was_held = true;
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
    senders_.end(reason, now);
}

bool HeldDestinations::is_stalled(Transit& transit) {
    if (!held_.contains(transit.pin) || transit.hold.was_held || transit.parse() != nullptr) {
        return false;
    }
    const HeldDestination* held =
        find_held(transit.pin, envelope::split_address(transit.view.destination).service);
    return held != nullptr && held->is_stalled &&
           delays_other_listeners(transit, of_.destinations.table(), 0);
}

// A machine that vanishes during its HOLD sends no RESUME. Its link is idle, so it needs a PING.
void HeldDestinations::review_route(const std::string& machine, HeldDestination& held,
                                    base::Instant now) {
    const MachineEntry* entry = of_.destinations.table().machine(machine);
    const Neighbour* by = of_.neighbours.find(held.by);
    Connection* carrier = by != nullptr ? of_.connections.find(by->terminal) : nullptr;
    const bool is_silent =
        entry == nullptr || !entry->is_sound() || carrier == nullptr || carrier->terminal.silent();
    held.stalls_at = now + route_review_interval;
    if (!std::exchange(held.is_stalled, is_silent) && is_silent) {
        senders_.end(held.reason, now);
    } else if (!is_silent) {
        carrier->terminal.hurry(now);
        of_.connections.list_for_write(*carrier);
    }
}

void HeldDestinations::turn(base::Instant now, const GoOn& go_on) {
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
}

base::Instant HeldDestinations::next_deadline() const {
    base::Instant next = base::never;
    for_each([&](const std::string&, const std::string&, const HeldDestination& held) {
        next = std::min({next, due_at(held), held.stalls_at});
    });
    return next;
}

std::deque<WaitingQueue::Entry> HeldDestinations::take_if(const WaitingQueue::Filter& is_wanted) {
    std::deque<WaitingQueue::Entry> taken;
    for (auto& [machine, services] : held_) {
        for (auto& [service, held] : services) {
            std::ranges::move(held.waiting.take_if(is_wanted), std::back_inserter(taken));
        }
    }
    return taken;
}

std::size_t HeldDestinations::size() const {
    std::size_t sum = 0;
    for (const auto& [machine, services] : held_) {
        sum += services.size();
    }
    return sum;
}

std::size_t HeldDestinations::waiting() const {
    std::size_t sum = 0;
    for_each([&](const std::string&, const std::string&, const HeldDestination& held) {
        sum += held.waiting.size();
    });
    return sum;
}

std::size_t HeldDestinations::waiting_bytes() const {
    std::size_t sum = 0;
    for_each([&](const std::string&, const std::string&, const HeldDestination& held) {
        sum += held.waiting.bytes();
    });
    return sum;
}

}  // namespace jetway::router
