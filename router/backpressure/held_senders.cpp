#include "router/backpressure/held_senders.h"

#include <algorithm>

#include "envelope/address.h"
#include "envelope/hello.h"

namespace jetway::router {

using envelope::Kind;

namespace {
constexpr std::size_t frames_in_flight_max = 4;
}  // namespace

bool can_be_held(Transit& transit) {
    return !transit.dry() && transit.parse() == nullptr && transit.view.error.empty() &&
           envelope::split_address(transit.view.destination).service != "router";
}

void HeldSenders::hold(Transit& transit, HoldReason reason, base::Instant now,
                       Tolerance tolerance) {
    const Connection* from = of_.connections.find(transit.from);
    if (from == nullptr || transit.job.is_kept() || !can_be_held(transit)) {
        return;
    }
    std::string address(transit.view.destination);  // a service gets the address that it wrote
    if (from->neighbour != 0) {                     // a router always gets `service@machine`
        address = envelope::make_address(
            envelope::split_address(address).service,
            transit.pin.empty() ? std::string_view(of_.destinations.table().self().name)
                                : transit.pin);
    }
    hold_address(*from, address, reason, transit.body.size(), tolerance, now);
}

void HeldSenders::hold_address(const Connection& from, const std::string& address,
                               HoldReason reason, std::size_t bytes, Tolerance tolerance,
                               base::Instant now) {
    const Sender sender{from.neighbour != 0 ? 0 : from.terminal.id(), from.neighbour};
    const ClientBacklog& backlog = from.forwarding.backlog;
    Held& held = senders_[sender];
    held.takes_allowances = sender.link != 0 || backlog.is_reported;
    if (held.addresses.size() < addresses_max || held.addresses.contains(address)) {
        const auto [hold, is_new] = held.addresses.try_emplace(address);
        hold->second.reasons.try_emplace(reason);
        hold->second.last_size = bytes;
        hold->second.unused = 0;
        if (is_new) {
            send(sender, Kind::hold, address, now);
        }
    }
    const bool is_in_flight =
        tolerance != Tolerance::none && !from.session.empty() &&
        (++held.frames <= frames_in_flight_max || tolerance == Tolerance::any);
    if (sender.service == 0 || is_in_flight) {
        return;
    }
    // A service that obeys HOLD stops after the frames that it has already written. If more comes,
    // we stop reading from it. That would also stop the reports for which its own senders wait.
    held.bytes += static_cast<std::int64_t>(bytes);
    // A library may finish the large frame that it has begun, unless too many others have.
    const auto is_crowded = [this] {
        std::int64_t sum = 0;
        for (const auto& [other, its] : senders_) {
            sum += std::max<std::int64_t>(0, its.bytes);
        }
        return std::cmp_greater(sum, 2 * of_.options.queue);
    };
    if (std::cmp_greater(held.bytes, of_.options.low_mark()) && !backlog.is_long &&
        (!backlog.is_reported ||
         std::cmp_greater(held.bytes, of_.options.high_mark() + 2 * bytes) || is_crowded())) {
        set_paused(sender, held, true);
    }
}

void HeldSenders::set_paused(Sender sender, Held& held, bool is_paused) {
    if (std::exchange(held.is_paused, is_paused) != is_paused) {
        pauses_.push_back({sender.service, is_paused});
    }
}

// An idle sender may take no allowances, and wait for RESUME. So beside such a sender, the others get
// only half of the room, and the queue drains.
void HeldSenders::allow(HoldReason reason, std::size_t bytes, base::Instant now) {
    std::size_t all = 0;
    std::size_t active = 0;
    for (const auto& [sender, held] : senders_) {
        for (const auto& [address, hold] : held.addresses) {
            if (hold.reasons.contains(reason)) {
                ++all;
                active += hold.is_idle() ? 0U : 1U;
            }
        }
    }
    if (all == 0) {
        return;
    }
    const std::size_t share = bytes / (active == 0 || active == all ? all : 2 * active);
    for (auto& [sender, held] : senders_) {
        for (auto& [address, hold] : held.addresses) {
            const auto room = hold.reasons.find(reason);
            if (room != hold.reasons.end() && (active == 0 || !hold.is_idle())) {
                room->second += share;
                pass_allowance(sender, held, address, hold, now);
            }
        }
    }
}

void HeldSenders::pass_allowance(Sender sender, Held& held, const std::string& address, Hold& hold,
                                 base::Instant now) {
    const std::size_t bytes =
        std::ranges::min_element(hold.reasons, {}, &Reasons::value_type::second)->second;
    for (auto& [reason, room] : hold.reasons) {
        room -= bytes;
    }
    hold.unused += bytes;
    if (bytes > 0 && held.takes_allowances) {
        send(sender, Kind::hold, address, now, bytes);
        held.bytes -= static_cast<std::int64_t>(bytes);
        if (2 * hold.unused >= hold.last_size) {
            set_paused(sender, held, false);
        }
    }
}

void HeldSenders::repeat(HoldReason reason, base::Instant now) {
    for (const auto& [sender, held] : senders_) {
        for (const auto& [address, hold] : held.addresses) {
            if (sender.link != 0 && hold.reasons.contains(reason)) {
                send(sender, Kind::hold, address, now);
            }
        }
    }
}

void HeldSenders::repeat_to(Sender sender, base::Instant now) {
    if (const auto held = senders_.find(sender); held != senders_.end()) {
        for (const auto& [address, hold] : held->second.addresses) {
            send(sender, Kind::hold, address, now);
        }
    }
}

void HeldSenders::end(HoldReason reason, base::Instant now) {
    has_reason_ended_ = true;
    resume_if([reason](const std::string& /*address*/,
                       Reasons& reasons) { return reasons.erase(reason) > 0 && reasons.empty(); },
              now);
}

// An idle link may lead to a client that takes no allowances.
void HeldSenders::end_for_older(HoldReason reason, base::Instant now) {
    for (auto& [sender, held] : senders_) {
        for (auto& [address, hold] : held.addresses) {
            if (!held.takes_allowances || (sender.link != 0 && hold.is_idle())) {
                hold.reasons.erase(reason);
            }
        }
    }
    resume_if([](const std::string& /*address*/, Reasons& reasons) { return reasons.empty(); },
              now);
}

void HeldSenders::resume_if(const std::function<bool(const std::string&, Reasons&)>& is_over,
                            base::Instant now) {
    for (auto& [sender, held] : senders_) {
        for (auto hold = held.addresses.begin(); hold != held.addresses.end();) {
            if (is_over(hold->first, hold->second.reasons)) {
                send(sender, Kind::resume, hold->first, now);
                hold = held.addresses.erase(hold);
            } else {
                ++hold;
            }
        }
        if (held.addresses.empty()) {
            set_paused(sender, held, false);
        }
    }
    std::erase_if(senders_, [](const auto& one) { return one.second.addresses.empty(); });
}

void HeldSenders::read_again(HoldReason reason) {
    const auto has_reason = [reason](const auto& one) {
        return one.second.reasons.contains(reason);
    };
    for (auto& [sender, held] : senders_) {
        if (held.is_paused && std::ranges::any_of(held.addresses, has_reason)) {
            set_paused(sender, held, false);
        }
    }
}

void HeldSenders::send(Sender to, Kind kind, std::string_view address, base::Instant now,
                       std::size_t allowance) {
    TerminalId terminal = to.service;
    if (to.link != 0) {
        const Neighbour* neighbour = of_.neighbours.find(to.link);
        terminal = neighbour != nullptr ? neighbour->terminal : 0;
    }
    Connection* connection = of_.connections.find(terminal);
    if (connection == nullptr || !connection->terminal.up()) {
        return;  // repeat_to() follows when the link is resumed
    }
    of_.counters.holds_sent += kind == Kind::hold && allowance == 0 ? 1 : 0;
    base::Bytes body;
    envelope::append_hold(body, address, allowance);
    connection->terminal.send_control(kind, body, now);
    of_.connections.list_for_write(*connection);
}

bool HeldSenders::is_paused(TerminalId service) const {
    const auto held = senders_.find({.service = service, .link = 0});
    return held != senders_.end() && held->second.is_paused;
}

std::size_t HeldSenders::size() const {
    std::size_t sum = 0;
    for (const auto& [sender, held] : senders_) {
        sum += held.addresses.size();
    }
    return sum;
}

}  // namespace jetway::router
