#include "router/backpressure/backpressure.h"

#include <algorithm>

#include "router/transit/listeners.h"

namespace jetway::router {

namespace {

// Small steps of progress are collected for so long, since each allowance is a frame for each sender.
constexpr base::Duration allowance_interval = std::chrono::milliseconds(50);

}  // namespace

// Congested queues.

// Other traffic waits until the queue of a link or a connection is short. A backlog may stay as it is.
Backpressure::QueueState Backpressure::state_of(const Congestions& among, const QueueId& id) const {
    if (&among == &links_) {
        const Neighbour* link = of_.neighbours.find(id.first);
        return link == nullptr
                   ? QueueState{}
                   : QueueState{of_.transmitter.is_short(*link), link->session.acknowledged(),
                                link->fair_queue.acknowledged_bytes()};
    }
    const Connection* client = of_.connections.find(id.first);
    if (client == nullptr || !client->terminal.up()) {
        return {};
    }
    if (id.second.empty()) {
        const std::uint64_t read =
            client->terminal.counters().bytes_out - client->terminal.output().size();
        return {.is_short = of_.transmitter.is_short(*client),
                .progress = read + client->forwarding.work.finished(),
                .drained = read,
                .has_headroom = client->terminal.output().size() + of_.options.high_mark() <=
                                of_.options.queue};
    }
    const std::uint64_t excess = client->forwarding.backlog.excess(id.second, of_.options);
    const std::uint64_t begun = client->forwarding.backlog.of(id.second).begun_bytes;
    return {.is_short = excess <= of_.options.low_mark(),
            .progress = begun,
            .drained = begun,
            .must_shrink = excess > of_.options.queue,
            .has_headroom = excess <= of_.options.queue};
}

HoldReason Backpressure::reason_of(Congestions& among, const QueueId& id, base::Instant now) {
    const auto [found, fresh] = among.try_emplace(id);
    if (fresh) {
        const QueueState state = state_of(among, id);
        found->second = {.reason = senders_.new_reason(),
                         .since = now,
                         .renewed = now,
                         .repeated = now,
                         .progress = state.progress,
                         .drained = state.drained};
    }
    return found->second.reason;
}

std::vector<std::pair<std::uint32_t, base::Instant>> Backpressure::list(const Congestions& among) {
    std::vector<std::pair<std::uint32_t, base::Instant>> all;
    for (const auto& [id, congestion] : among) {
        if (all.empty() || all.back().first != id.first) {
            all.emplace_back(id.first, congestion.since);
        }
    }
    return all;
}

// The envelope itself doesn't count, so that one large envelope holds nobody.
void Backpressure::on_backlog_grown(const Connection& to, const std::string& name, Transit& transit,
                                    base::Instant now) {
    const QueueId id{to.terminal.id(), name};
    if ((to.forwarding.backlog.excess(name, of_.options) >
             of_.options.high_mark() + transit.body.size() ||
         services_.contains(id)) &&
        !transit.redirected && !is_stalled(id.first, name)) {
        senders_.hold(transit, reason_of(services_, id, now), now);
    }
}

void Backpressure::hold_for_link(const Neighbour& to, Transit& transit, base::Instant now) {
    senders_.hold(transit, reason_of(links_, {to.id, {}}, now), now);
    if (to.session.numbered() && delays_other_listeners(transit, of_.destinations.table(), to.id)) {
        Congestion& link = links_.at({to.id, {}});
        const base::Duration timeout = stall_timeout_for(transit);
        link.silent_since = std::min(link.silent_since, now);
        if (timeout > link.stalled_for) {
            link.stall_timeout = std::min(timeout, link.stall_timeout.value_or(timeout));
        }
    }
}

base::Duration Backpressure::stall_timeout_for(const Transit& event) const {
    const std::string_view service = envelope::split_address(event.view.destination).service;
    return stall_timeout_of(of_.destinations.table().service(service), of_.options.hold_timeout);
}

void Backpressure::on_progress(Congestion& congestion, const QueueState& state, base::Instant now) {
    const std::uint64_t drained = state.drained - std::min(state.drained, congestion.drained);
    congestion.drained = state.drained;
    congestion.room += drained - (state.must_shrink ? drained / 4 : 0);
    congestion.renewed = now;
    congestion.passed_since += drained;
    if (congestion.passed_since >= of_.options.low_mark()) {
        congestion.passed_since = 0;
        congestion.since = now;
    }
    if (now >= congestion.repeated + of_.options.hold_timeout / 2) {
        congestion.repeated = now;
        if (state.has_headroom) {  // a client without `backlog` expects RESUME within that timeout
            senders_.end_for_older(congestion.reason, now);
        }
        senders_.repeat(congestion.reason, now);
    }
}

void Backpressure::review(Congestions& among, base::Instant now) {
    for (auto one = among.begin(); one != among.end();) {
        Congestion& congestion = one->second;
        const QueueState state = state_of(among, one->first);
        const bool has_moved = std::exchange(congestion.progress, state.progress) != state.progress;
        const bool is_backlog = !one->first.second.empty();
        if (has_moved && !state.is_short && (is_backlog || !of_.options.fixed.hold_timeout)) {
            on_progress(congestion, state, now);
        }
        if (state.is_short ||
            (congestion.is_stalled() ? has_moved
                                     : now >= congestion.renewed + of_.options.hold_timeout)) {
            senders_.end(congestion.reason, now);
            one = among.erase(one);
            continue;
        }
        if (has_moved && congestion.silent_since != base::never) {
            congestion.silent_since = now;
        }
        if (congestion.stall_timeout && now >= congestion.stalls_at()) {
            congestion.stalled_for = *congestion.stall_timeout;
            congestion.stall_timeout.reset();
            senders_.end(congestion.reason, now);
        }
        if (congestion.room > (now >= congestion.allow_at ? 0 : of_.options.low_mark() / 4)) {
            congestion.allow_at = now + allowance_interval;
            senders_.allow(congestion.reason, std::exchange(congestion.room, 0), now);
        }
        ++one;
    }
}

// Listeners of events.

// A listener can stall only if the service has others. Its connection has one queue for all its
// names, so the longest timeout counts there.
void Backpressure::on_event_queued(const Connection& to, const ServiceEntry& service,
                                   base::Instant now) {
    for (const std::string& name : {std::string(), service.name}) {
        const auto found = services_.find({to.terminal.id(), name});
        if (found != services_.end() && !found->second.is_stalled() &&
            std::ranges::count_if(service.offers, listens) > 1) {
            Congestion& queue = found->second;
            queue.silent_since = std::min(queue.silent_since, now);
            queue.stall_timeout = listener_stall_timeout;  // a frozen program is no outage
        }
    }
}

bool Backpressure::is_stalled(TerminalId client, const std::string& name) const {
    const auto found = services_.find({client, name});
    return (found != services_.end() && found->second.is_stalled()) ||
           (!name.empty() && is_stalled(client));
}

bool Backpressure::is_stalled(const Neighbour& next, Transit& transit) {
    if (const auto link = links_.find({next.id, {}});
        link != links_.end() && link->second.is_stalled()) {
        return delays_other_listeners(transit, of_.destinations.table(), next.id) &&
               stall_timeout_for(transit) <= link->second.stalled_for;
    }
    return held_.is_stalled(transit);
}

// Queues of other classes.

void Backpressure::on_route_wait(Transit& transit, std::size_t bytes, base::Instant now) {
    if (bytes > of_.options.high_mark() && transit.origin == Origin::service) {
        route_reason_ = route_reason_ != 0 ? route_reason_ : senders_.new_reason();
        senders_.hold(transit, route_reason_, now);
    }
}

void Backpressure::on_route_wait_shorter(std::size_t bytes, base::Instant now) {
    if (route_reason_ != 0 && bytes <= of_.options.low_mark()) {
        senders_.end(std::exchange(route_reason_, 0), now);
    }
}

void Backpressure::hold_for(QueueHold& hold, Transit& transit, base::Instant now) {
    if (!hold.is_on()) {
        hold = {.reason = senders_.new_reason(),
                .since = now,
                .renew_at = now + of_.options.hold_timeout / 2};
        queue_reasons_.insert(hold.reason);
    }
    // The hold of a pool can last for hours, and its queue has room for a library's frames in flight.
    senders_.hold(transit, hold.reason, now,
                  hold.is_nearly_full ? HeldSenders::Tolerance::few : HeldSenders::Tolerance::any);
}

// A paused client is read again, since the queue may wait for its own answers or cancellations.
void Backpressure::renew_hold(QueueHold& hold, base::Instant now) {
    if (now < hold.renew_at) {
        return;
    }
    hold.renew_at = now + of_.options.hold_timeout / 2;
    senders_.repeat(hold.reason, now);
    senders_.read_again(hold.reason);
}

void Backpressure::end_hold(QueueHold& hold, base::Instant now) {
    queue_reasons_.erase(hold.reason);
    senders_.end(std::exchange(hold, {}).reason, now);
}

// Links and routes.

void Backpressure::on_link_resumed(const Neighbour& neighbour, base::Instant now) {
    senders_.repeat_to({.service = 0, .link = neighbour.id}, now);
    held_.on_link_resumed(neighbour, now);
}

void Backpressure::on_table_changed(base::Instant now) {
    if (!empty()) {
        held_.on_table_changed(now);
        has_table_changed_ = true;
    }
}

bool Backpressure::held_at(const MachineEntry& machine, const ServiceEntry& service) const {
    if (machine.self) {
        return std::all_of(service.here.begin(), service.here.end(),
                           [&](TerminalId id) { return congested(id, service.name); });
    }
    const auto [link, tunnel] = of_.paths.own_links(machine);
    return links_.contains({link, {}}) || links_.contains({tunnel, {}}) ||
           held_.find(machine.name, service.name) != nullptr;
}

bool Backpressure::held_everywhere(const std::string& service) const {
    const RouteTable& table = of_.destinations.table();
    const ServiceEntry* entry = table.service(service);
    return entry != nullptr && !entry->reachable.empty() &&
           std::all_of(
               entry->reachable.begin(), entry->reachable.end(),
               [&](std::uint32_t machine) { return held_at(table.machine_at(machine), *entry); });
}

void Backpressure::turn(base::Instant now, const GoOn& go_on) {
    if (empty()) {
        return;
    }
    review(services_, now);
    review(links_, now);
    held_.turn(now, go_on);
    const bool has_reason_ended = senders_.take_has_reason_ended();
    if (std::exchange(has_table_changed_, false) || has_reason_ended) {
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

base::Instant Backpressure::next_deadline() const {
    base::Instant next = held_.next_deadline();
    for (const Congestions* among : {&services_, &links_}) {
        for (const auto& [id, congestion] : *among) {
            next = std::min(next, congestion.stalls_at());
            if (!congestion.is_stalled()) {
                next = std::min({next, congestion.renewed + of_.options.hold_timeout,
                                 congestion.room > 0 ? congestion.allow_at : base::never});
            }
        }
    }
    return next;
}

}  // namespace jetway::router
