#include "router/forwarding/forwarding.h"

#include <iterator>

namespace jetway::router {

Forwarding::Forwarding(const Options& options, ConnectionTable& connections,
                       NeighbourTable& neighbours, const RouteTable& table, Paths& paths,
                       Calls& calls, const Availability& availability,
                       const services::Attachments& attachments, OwnServices::OnRequest on_request)
    : of_{options,
          connections,
          neighbours,
          table,
          paths,
          calls,
          availability,
          attachments,
          jobs_,
          binder_,
          std::move(on_request),
          [this](std::string_view address, base::Instant now) {
              const Decision::Outcome outcome = decide(address, now).outcome;
              return outcome != Decision::Outcome::refused && outcome != Decision::Outcome::waits;
          }} {}

void Forwarding::on_options_changed(bool has_new_rules, base::Instant now) {
    of_.destinations.forget();
    if (has_new_rules) {
        of_.access.on_new_rules(now);
        of_.delivery.outflows().on_new_rules(now);
    }
}

void Forwarding::on_envelope(Connection& from, const envelope::Frame& frame, base::Instant now) {
    ++of_.counters.received;
    ++from.forwarding.envelopes_in;
    Transit transit;
    transit.from = from.terminal.id();
    transit.flags = frame.flags & envelope::flag::all;
    transit.hops = frame.hops;
    transit.body = frame.body;
    transit.owner = frame.owner;
    transit.arrived = now;
    from.terminal.is_router() ? forwarder_.receive(from, transit, frame, now)
                              : binder_.receive(from, transit, frame, now);
}

void Forwarding::on_table_changed(base::Instant now) {
    shortcut_.end_run();
    of_.destinations.forget();
    of_.backpressure.on_table_changed(now);
    of_.calls.farm().on_table_changed();
    of_.delivery.on_table_changed(now);
    std::deque<WaitingQueue::Entry> without_route = of_.route_wait.take_all();
    // Held envelopes are older than those, and their wait for a route begins only now.
    for (WaitingQueue::Entry& entry : of_.backpressure.held().take_unreachable()) {
        Transit& transit = entry.ready(now);
        transit.expires = base::never;
        transit.hold.has_had_room = true;
        of_.end_wait(std::exchange(transit.arrived, now), now, [&] {
            if (of_.waiting.somebody_waits(transit, now)) {
                forwarder_.follow_pin(transit, now);
            }
        });
    }
    for (WaitingQueue::Entry& entry : without_route) {
        bind_waiting(entry, now);
    }
    of_.backpressure.on_route_wait_shorter(of_.route_wait.bytes(), now);
}

void Forwarding::bind_waiting(WaitingQueue::Entry& entry, base::Instant now) {
    entry.transit.hold.has_had_room = true;
    Transit& transit = entry.ready(now);
    of_.end_wait(transit.arrived, now, [&] {
        if (transit.delivery.was_released && transit.lack == Lack::turn) {
            transit.expires = base::never;
        }
        if (of_.clearance.parse(transit, now) && of_.waiting.somebody_waits(transit, now)) {
            if (transit.listener != 0) {
                deliverer_.copy_to_returning(transit, now);
            } else if (transit.origin == Origin::router) {
                forwarder_.from_router(transit, now);
            } else {
                binder_.bind(transit, now);
            }
        }
    });
}

void Forwarding::on_deadline(base::Instant now) {
    of_.backlogs.on_deadline(now);
    of_.discards.on_deadline(now);
    for (WaitingQueue::Entry& entry : of_.route_wait.take_expired(now)) {
        if (entry.transit.lack == Lack::turn) {
            bind_waiting(entry, now);
            continue;
        }
        Transit& transit = entry.ready(now);
        of_.end_wait(transit.arrived, now, [&] {
            if (of_.clearance.parse(transit, now)) {
                of_.waiting.give_up(transit, now);
            }
        });
    }
    of_.backpressure.on_route_wait_shorter(of_.route_wait.bytes(), now);
}

void Forwarding::turn(base::Instant now) {
    const std::uint64_t restarts = of_.delivery.lanes().restarts();
    of_.delivery.turn(now);
    if (of_.delivery.lanes().restarts() != restarts && of_.route_wait.size() > 0) {
        const auto awaits_turn = [](const auto& one) { return one.transit.lack == Lack::turn; };
        for (WaitingQueue::Entry& entry : of_.route_wait.take_if(awaits_turn)) {
            bind_waiting(entry, now);
        }
    }
    jobs_.turn(now);
    if (of_.backpressure.empty()) {
        return;
    }
    of_.backpressure.turn(now, [this, now](Transit& transit, bool too_late) {
        of_.end_wait(transit.arrived, now, [&] {
            if (!too_late && of_.waiting.somebody_waits(transit, now)) {
                forwarder_.follow_pin(transit, now);
            } else if (too_late && of_.clearance.parse(transit, now)) {
                of_.refuser.refuse(transit, Refusal::timeout,
                                   "its destination was held for too long", now);
            }
        });
    });
}

void Forwarding::refuse_unacknowledged(base::Instant now) {
    for (WaitingQueue::Entry& entry : of_.outbox.take_if([](const auto&) { return true; })) {
        jobs_.refuse_job(entry.ready(now), Refusal::overloaded, "this router stops", now);
    }
    for (WaitingQueue::Entry& entry :
         of_.backpressure.held().take_if([](const auto&) { return true; })) {
        jobs_.refuse_job(entry.ready(now), Refusal::overloaded,
                         "this router stopped while the destination was held", now);
    }
    std::vector<OwnedEnvelope> all;  // first all of them, since the errors take these links, too
    of_.neighbours.for_each([&all](Neighbour& neighbour) {
        for (OwnedEnvelope& envelope :
             neighbour.take_back([](const envelope::Frame&) { return true; })) {
            all.push_back(std::move(envelope));
        }
    });
    for (const OwnedEnvelope& envelope : all) {
        ++of_.counters.returned;
        Transit transit = returned_transit(envelope.frame(), now);
        if (of_.clearance.parse(transit, now)) {
            of_.refuser.refuse(transit, Refusal::link_lost,
                               "this router stopped before the next one had it (shutdown_grace)",
                               now);
        }
    }
    of_.delivery.write_reports(now);
}

void Forwarding::hand_over(const WaitingQueue::Filter& filter, base::Instant now,
                           const std::function<void(const Transit&)>& take) {
    // The farm hands over the jobs and answers that it follows.
    const auto is_wanted = [&](const WaitingQueue::Entry& entry) {
        return !has_job_tag(*entry.body, entry.view()) && !envelope::has_flow_tag(*entry.body) &&
               !of_.calls.farm().owns(entry.transit.job) && filter(entry);
    };
    std::deque<WaitingQueue::Entry> all = of_.calls.farm().take_waiting(is_wanted);
    std::ranges::move(of_.backpressure.held().take_if(is_wanted), std::back_inserter(all));
    std::ranges::move(of_.route_wait.take_if(is_wanted), std::back_inserter(all));
    for (WaitingQueue::Entry& entry : all) {
        const Transit& transit = entry.ready(now);
        take(transit);
        ++of_.counters.handed_over;
        of_.passage.count_waited(now - transit.arrived, 1);
    }
}

// It waits until this router knows its destination, and is then bound anew.
void Forwarding::restore(const LeftEnvelope& envelope, base::Instant now) {
    ++of_.counters.originated;
    of_.route_wait.restore(envelope, now);
}

}  // namespace jetway::router
