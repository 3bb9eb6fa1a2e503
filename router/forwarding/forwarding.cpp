#include "router/forwarding/forwarding.h"

#include <iterator>

namespace jetway::router {

void Forwarding::on_options_changed(bool has_new_rules, base::Instant now) {
    destinations.forget();
    if (has_new_rules) {
        access.on_new_rules(now);
        delivery.outflows().on_new_rules(now);
    }
}

void Forwarding::on_envelope(Connection& from, const envelope::Frame& frame, base::Instant now) {
    ++counters.received;
    ++from.forwarding.envelopes_in;
    Transit transit;
    transit.from = from.terminal.id();
    transit.flags = frame.flags & envelope::flag::all;
    transit.hops = frame.hops;
    transit.body = frame.body;
    transit.owner = frame.owner;
    transit.arrived = now;
    from.terminal.is_router() ? forwarder.receive(from, transit, frame, now)
                              : binder.receive(from, transit, frame, now);
}

void Forwarding::on_table_changed(base::Instant now) {
    shortcut.end_run();
    destinations.forget();
    backpressure.on_table_changed(now);
    calls.farm().on_table_changed();
    delivery.on_table_changed(now);
    std::deque<WaitingQueue::Entry> without_route = route_wait.take_all();
    // Held envelopes are older than those, and their wait for a route begins only now.
    for (WaitingQueue::Entry& entry : backpressure.held().take_unreachable()) {
        Transit& transit = entry.ready(now);
        transit.expires = base::never;
        transit.hold.has_had_room = true;
        end_wait(std::exchange(transit.arrived, now), now, [&] {
            if (waits.somebody_waits(transit, now)) {
                forwarder.follow_pin(transit, now);
            }
        });
    }
    for (WaitingQueue::Entry& entry : without_route) {
        bind_waiting(entry, now);
    }
    backpressure.on_route_wait_shorter(route_wait.bytes(), now);
}

void Forwarding::bind_waiting(WaitingQueue::Entry& entry, base::Instant now) {
    entry.transit.hold.has_had_room = true;
    Transit& transit = entry.ready(now);
    end_wait(transit.arrived, now, [&] {
        if (transit.delivery.was_released && transit.lack == Lack::turn) {
            transit.expires = base::never;
        }
        if (clearance.parse(transit, now) && waits.somebody_waits(transit, now)) {
            if (transit.listener != 0) {
                deliverer.copy_to_returning(transit, now);
            } else if (transit.origin == Origin::router) {
                forwarder.from_router(transit, now);
            } else {
                binder.bind(transit, now);
            }
        }
    });
}

void Forwarding::on_deadline(base::Instant now) {
    backlogs.on_deadline(now);
    discards.on_deadline(now);
    for (WaitingQueue::Entry& entry : route_wait.take_expired(now)) {
        if (entry.transit.lack == Lack::turn) {
            bind_waiting(entry, now);
            continue;
        }
        Transit& transit = entry.ready(now);
        end_wait(transit.arrived, now, [&] {
            if (clearance.parse(transit, now)) {
                waits.give_up(transit, now);
            }
        });
    }
    backpressure.on_route_wait_shorter(route_wait.bytes(), now);
}

void Forwarding::turn(base::Instant now) {
    const std::uint64_t restarts = delivery.lanes().restarts();
    delivery.turn(now);
    if (delivery.lanes().restarts() != restarts && route_wait.size() > 0) {
        const auto awaits_turn = [](const auto& one) { return one.transit.lack == Lack::turn; };
        for (WaitingQueue::Entry& entry : route_wait.take_if(awaits_turn)) {
            bind_waiting(entry, now);
        }
    }
    jobs.turn(now);
    if (backpressure.empty()) {
        return;
    }
    backpressure.turn(now, [this, now](Transit& transit, bool too_late) {
        end_wait(transit.arrived, now, [&] {
            if (!too_late && waits.somebody_waits(transit, now)) {
                forwarder.follow_pin(transit, now);
            } else if (too_late && clearance.parse(transit, now)) {
                refuser.refuse(transit, Refusal::timeout, "its destination was held for too long",
                               now);
            }
        });
    });
}

void Forwarding::refuse_unacknowledged(base::Instant now) {
    for (WaitingQueue::Entry& entry : outbox.take_if([](const auto&) { return true; })) {
        jobs.refuse_job(entry.ready(now), Refusal::overloaded, "this router stops", now);
    }
    for (WaitingQueue::Entry& entry :
         backpressure.held().take_if([](const auto&) { return true; })) {
        jobs.refuse_job(entry.ready(now), Refusal::overloaded,
                        "this router stopped while the destination was held", now);
    }
    std::vector<OwnedEnvelope> all;  // first all of them, since the errors take these links, too
    neighbours.for_each([&all](Neighbour& neighbour) {
        for (OwnedEnvelope& envelope :
             neighbour.take_back([](const envelope::Frame&) { return true; })) {
            all.push_back(std::move(envelope));
        }
    });
    for (const OwnedEnvelope& envelope : all) {
        ++counters.returned;
        Transit transit = returned_transit(envelope.frame(), now);
        if (clearance.parse(transit, now)) {
            refuser.refuse(transit, Refusal::link_lost,
                           "this router stopped before the next one had it (shutdown_grace)", now);
        }
    }
    delivery.write_reports(now);
}

void Forwarding::hand_over(const WaitingQueue::Filter& filter, base::Instant now,
                           const std::function<void(const Transit&)>& take) {
    // The farm hands over the jobs and answers that it follows.
    const auto is_wanted = [&](const WaitingQueue::Entry& entry) {
        return !has_job_tag(*entry.body, entry.view()) && !envelope::has_flow_tag(*entry.body) &&
               !calls.farm().owns(entry.transit.job) && filter(entry);
    };
    std::deque<WaitingQueue::Entry> all = calls.farm().take_waiting(is_wanted);
    std::ranges::move(backpressure.held().take_if(is_wanted), std::back_inserter(all));
    std::ranges::move(route_wait.take_if(is_wanted), std::back_inserter(all));
    for (WaitingQueue::Entry& entry : all) {
        const Transit& transit = entry.ready(now);
        take(transit);
        ++counters.handed_over;
        passage.count_waited(now - transit.arrived, 1);
    }
}

}  // namespace jetway::router
