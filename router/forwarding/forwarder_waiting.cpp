// The part of Forwarder that hands envelopes to the queues where they wait, and takes them out again:
// RouteWait, FlowControl and the farm.
#include <algorithm>
#include <iterator>

#include "envelope/packer.h"
#include "router/forwarding/forwarder.h"

namespace jetway::router {

void Forwarder::wait_for_route(Transit& transit, base::Instant now) {
    if (transit.origin != Origin::router && has_job_tag(transit.body, transit.view)) {
        return refuser_.refuse(transit, Refusal::no_route, "JobKeeper sends it again", now);
    }
    if (transit.delivery.order != 0 && delivery_.lanes().park_for_successor(transit, now)) {
        return;
    }
    transit.lack = transit.lack == Lack::turn ? Lack::route : transit.lack;
    const RouteWait::Added added = waiting_.add(transit, now);
    if (added == RouteWait::Added::waits && transit.arrived == now) {
        flow_.on_route_wait(transit, waiting_.bytes(), now);
    } else if (added == RouteWait::Added::no_room) {
        refuser_.refuse(transit, Refusal::overloaded, "too many envelopes wait for a route", now);
    } else if (added == RouteWait::Added::too_late && parse(transit, now)) {
        refuser_.refuse(transit, Refusal::no_route, "no route was found in time", now);
    }
}

// If the destination will probably be back soon, keeps the envelope, and returns true.
bool Forwarder::wait_for_return(Transit& transit, Refusal refusal, base::Instant now) {
    if (transit.delivery.report_to.kind == ReportTo::Kind::flow) {
        return false;  // its first router lets it wait
    }
    // No successor helps a message that a rule or a breaker keeps from an instance.
    const envelope::Address to = envelope::split_address(transit.view.destination);
    if (transit.delivery.order != 0 &&
        (refusal == Refusal::no_instance || refusal == Refusal::no_route) &&
        (!availability_.has_instance(to) || availability_.is_returning(to, now)) &&
        delivery_.lanes().park_for_successor(transit, now)) {
        return true;
    }
    // The outcome of a job waits here only for its own caller. A service may have other instances.
    const bool is_outcome = transit.job.role == JobRole::outcome;
    const bool is_expected =
        (!is_outcome || transit.view.destination.starts_with(envelope::client_prefix)) &&
        waiting_.expects_destination(transit, refusal, now);
    if (is_expected) {
        wait_for_route(transit, now);
    }
    return is_expected;
}

// Programs confirm their messages with a request, so that must not overtake them after a restart.
bool Forwarder::wait_behind_messages(Transit& transit, const Decision& decision,
                                     base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    const bool can_go = decision.outcome == Decision::Outcome::delivered ||
                        decision.outcome == Decision::Outcome::forwarded;
    if (!can_go || transit.delivery.order != 0 || transit.delivery.was_released ||
        transit.origin != Origin::service || transit.is_job() ||
        !delivery_.lanes().is_catching_up(view.source, view.destination) ||
        availability_.pool_policy(envelope::split_address(view.destination).service) != nullptr) {
        return false;
    }
    if (std::exchange(transit.lack, Lack::turn) != Lack::turn) {
        transit.expires = std::min(now + Availability::restart_timeout,
                                   now + (Availability::just_before_timeout(view, now) - now) / 2);
    }
    return waiting_.add(transit, now) == RouteWait::Added::waits;
}

// Refuses an envelope that has waited here for longer than its sender waits for the answer.
bool Forwarder::somebody_waits(const Transit& transit, base::Instant now) {
    if (transit.view.sender_gave_up()) {
        refuser_.refuse(transit, Refusal::timeout, "its sender no longer waits for the answer",
                        now);
        return false;
    }
    return true;
}

void Forwarder::on_table_changed(base::Instant now) {
    end_run();
    destinations_.forget();
    flow_.on_table_changed(now);
    calls_.farm().on_table_changed();
    delivery_.on_table_changed(now);
    std::deque<WaitingQueue::Entry> without_route = waiting_.take_all();
    // Held envelopes are older than those, and their wait for a route begins only now.
    for (WaitingQueue::Entry& entry : flow_.held().take_unreachable()) {
        Transit& transit = entry.ready(now);
        transit.expires = base::never;
        transit.flow.has_had_room = true;
        end_wait(std::exchange(transit.arrived, now), now, [&] {
            if (somebody_waits(transit, now)) {
                follow_pin(transit, Refusal::no_route, "the machine can't be reached", now);
            }
        });
    }
    for (WaitingQueue::Entry& entry : without_route) {
        bind_waiting(entry, now);
    }
    flow_.on_route_wait_shorter(waiting_.bytes(), now);
}

void Forwarder::bind_waiting(WaitingQueue::Entry& entry, base::Instant now) {
    entry.transit.flow.has_had_room = true;
    Transit& transit = entry.ready(now);
    end_wait(transit.arrived, now, [&] {
        if (transit.delivery.was_released && transit.lack == Lack::turn) {
            transit.expires = base::never;
        }
        if (parse(transit, now) && somebody_waits(transit, now)) {
            if (transit.listener != 0) {
                copy_to_returning(transit, now);
            } else if (transit.origin == Origin::router) {
                from_router(transit, now);
            } else {
                bind(transit, now);
            }
        }
    });
}

void Forwarder::on_deadline(base::Instant now) {
    backlogs_.on_deadline(now);
    discards_.on_deadline(now);
    for (WaitingQueue::Entry& entry : waiting_.take_expired(now)) {
        if (entry.transit.lack == Lack::turn) {
            bind_waiting(entry, now);
            continue;
        }
        Transit& transit = entry.ready(now);
        end_wait(transit.arrived, now, [&] {
            if (!parse(transit, now)) {
                return;
            }
            const std::string_view name = envelope::split_address(transit.view.destination).service;
            if (availability_.wait_of(name) > base::Duration{} &&
                availability_.has_departed(name) && !transit.is_copy_for_one_machine()) {
                refuser_.refuse(
                    transit,
                    transit.lack == Lack::route && !transit.delivery.was_released
                        ? Refusal::no_route
                        : Refusal::no_instance,
                    "the service has no instance, and none has come while the call could `wait`",
                    now, base::cause::waited_in_vain);
            } else if (transit.lack == Lack::instance) {
                refuser_.refuse(transit, Refusal::no_instance, "no instance could take it in time",
                                now);
            } else {
                refuser_.refuse(
                    transit, Refusal::no_route,
                    transit.is_copy_for_one_machine()
                        ? "a listener at " + std::string(transit.pin) + " was not back in time"
                        : "no route was found in time",
                    now);
            }
        });
    }
    flow_.on_route_wait_shorter(waiting_.bytes(), now);
}

// Tells the senders of the jobs and answers in this router's queues that these are not lost.
void Forwarder::report_carried(base::Instant now) {
    report_carried_at_ = base::never;
    const auto report = [&](base::ByteView body) {
        report_carried_at_ = now + JobHooks::beat_interval;
        return calls_.farm().on_carried(body, now);
    };
    const auto report_link = [&](const Neighbour& link) { link.fair_queue.for_each(report); };
    neighbours_.for_each(report_link);
    neighbours_.for_each_direct([&](const Neighbour& link) {
        report_link(link);
        if (link.is_opening) {  // small ones wait for the switch, too, while queries overtake them
            link.session.for_each_envelope(
                [&](std::uint64_t, const envelope::Frame& frame) { report(frame.body); });
        }
    });
    for (const LinkId tunnel : neighbours_.tunnels()) {
        report_link(*neighbours_.find(tunnel));
    }
    flow_.held().for_each([&](const std::string&, const std::string&, const HeldDestination& held) {
        for (const WaitingQueue::Entry& entry : held.waiting.entries()) {
            report(*entry.body);
        }
    });
    for (WaitingQueue::Entry& entry :
         outbox_.take_if([&](const auto& one) { return !report(*one.body); })) {
        drop_job(entry.ready(now), Refusal::link_lost, now);
    }
}

void Forwarder::flow_turn(base::Instant now) {
    const std::uint64_t restarts = delivery_.lanes().restarts();
    delivery_.turn(now);
    if (delivery_.lanes().restarts() != restarts && waiting_.size() > 0) {
        const auto awaits_turn = [](const auto& one) { return one.transit.lack == Lack::turn; };
        for (WaitingQueue::Entry& entry : waiting_.take_if(awaits_turn)) {
            bind_waiting(entry, now);
        }
    }
    if (now >= report_carried_at_) {
        report_carried(now);
    }
    if (outbox_.size() > 0) {
        outbox_.release(
            [&](Transit& transit) {
                end_wait(transit.arrived, now, [&] {
                    follow_pin(transit, Refusal::no_route, "the machine can't be reached", now);
                });
            },
            now);
    }
    if (transmitter_.has_backlog() || !flow_.empty() || outbox_.size() > 0) {
        report_carried_at_ = std::min(report_carried_at_, now + JobHooks::beat_interval);
    }
    if (flow_.empty()) {
        return;
    }
    flow_.turn(now, [this, now](Transit& transit, bool too_late) {
        end_wait(transit.arrived, now, [&] {
            if (!too_late && somebody_waits(transit, now)) {
                follow_pin(transit, Refusal::no_route, "the machine can't be reached", now);
            } else if (too_late && parse(transit, now)) {
                refuser_.refuse(transit, Refusal::timeout, "its destination was held for too long",
                                now);
            }
        });
    });
}

void Forwarder::send_job(Transit& job, const MachineEntry& machine, TerminalId worker,
                         base::Instant now) {
    end_wait(job.arrived, now, [&] {
        const Destination to = find(job);
        Decision decision = decider(job.view, now).on_the_way(&machine, job.view.destination);
        if (worker != 0) {
            decision.outcome = Decision::Outcome::delivered;
            ++connections_.find(worker)->forwarding.pool_jobs;
            decision.terminal = worker;
            decision.machine = job.origin == Origin::router ? nullptr : &machine;
        }
        job.expires = base::never;
        carry_out(job, to, decision, now);
    });
}

void Forwarder::refuse_job(Transit& job, Refusal refusal, const base::Reason& why,
                           base::Instant now) {
    end_wait(job.arrived, now, [&] { refuser_.refuse(job, refusal, why.text, now, why.cause); });
}

void Forwarder::drop_job(const Transit& job, Refusal refusal, base::Instant now) {
    end_wait(job.arrived, now, [&] { refuser_.drop(refusal); });
    if (job.delivery.report_to.is_set() && !calls_.farm().owns(job.job)) {
        delivery_.settle(job.delivery.report_to,
                         {.kind = envelope::Fate::Kind::raised,
                          .error = envelope::shared_error({std::string(refusal_code(refusal)),
                                                           "the job was withdrawn",
                                                           options_.machine,
                                                           {}})},
                         now);
    }
}

JobOutlet::Receiver Forwarder::choose_receiver(Transit& answer, base::Instant now) {
    const Destination to = find(answer);
    const Decision decision = decider(answer.view, now).at_first(to, answer.view.destination);
    const bool is_client = to.address.service.starts_with(envelope::client_prefix);
    const bool has_instance =
        to.service != nullptr && std::ranges::any_of(to.service->offers, [&](const Offer& offer) {
            return offer.up() &&
                   (to.machine == nullptr || to.machine == &table().machine_at(offer.machine));
        });
    if (decision.outcome == Decision::Outcome::waits ||
        !(has_instance || envelope::reserved_name(to.address.service)) ||
        (decision.outcome == Decision::Outcome::refused && !is_client)) {
        return {};
    }
    note_choice(answer.view, to, decision, false, now);
    return {decision.outcome == Decision::Outcome::asked ? &table().self() : decision.machine,
            decision.terminal};
}

bool Forwarder::deliver_answer(Transit& answer, TerminalId terminal, const CanTake& can_take,
                               base::Instant now) {
    const Destination to = find(answer);
    Decision decision;
    if (to.service != nullptr && table().attached(to.service->name, terminal)) {
        decision.outcome = Decision::Outcome::delivered;
        decision.terminal = terminal;
    } else if (answer.origin != Origin::router && to.service != nullptr && !to.service->envelopes) {
        decision = decider(answer.view, now).at_first(to, answer.view.destination);
    } else {
        decision = decider(answer.view, now).here(to, answer.view.destination, false, 0);
    }
    const auto is_free = [&](TerminalId id) {
        return can_take(*connections_.find(id), to.service);
    };
    if (decision.outcome == Decision::Outcome::delivered && !is_free(decision.terminal)) {
        if (to.service == nullptr || to.service->policy->kind == services::Policy::Kind::sticky ||
            !to.service->policy->split.empty() || to.wanted.version != 0 ||
            to.wanted.capability != 0) {
            return false;
        }
        const auto other = std::ranges::find_if(to.service->here, is_free);
        if (other == to.service->here.end()) {
            return false;
        }
        decision.terminal = *other;
    }
    if (answer.origin != Origin::service) {
        calls_.on_answer(answer, now);
    }
    carry_out(answer, to, decision, now);
    return true;
}

JobOutlet::Path Forwarder::protected_path_to(const MachineEntry& machine, base::Instant now) {
    Neighbour* known = paths_.for_shortcut(machine, true);
    const base::Result<Neighbour*> way =
        known != nullptr ? known : paths_.open_tunnel(machine.name, now);
    return !way                                        ? Path::failed
           : (*way)->is_opening && machine.direct == 0 ? Path::opening
                                                       : Path::ready;
}

void Forwarder::ask_for_work(TerminalId id, base::Instant now) {
    if (Connection* client = connections_.find(id);
        client != nullptr && client->terminal.up() && client->forwarding.work.begin_asking(true)) {
        base::Bytes nil;
        envelope::Packer(nil).nil();
        client->terminal.send_control(envelope::Kind::work, nil, now);
        connections_.list_for_write(*client);
    }
}

void Forwarder::hand_over(const WaitingQueue::Filter& filter, base::Instant now,
                          const std::function<void(const Transit&)>& take) {
    // The farm hands over the jobs and answers that it follows.
    const auto is_wanted = [&](const WaitingQueue::Entry& entry) {
        return !has_job_tag(*entry.body, entry.view()) && !envelope::has_flow_tag(*entry.body) &&
               !calls_.farm().owns(entry.transit.job) && filter(entry);
    };
    std::deque<WaitingQueue::Entry> all = calls_.farm().take_waiting(is_wanted);
    std::ranges::move(flow_.held().take_if(is_wanted), std::back_inserter(all));
    std::ranges::move(waiting_.take_if(is_wanted), std::back_inserter(all));
    for (WaitingQueue::Entry& entry : all) {
        const Transit& transit = entry.ready(now);
        take(transit);
        ++counters_.handed_over;
        passage_.count_waited(now - transit.arrived, 1);
    }
}

// It waits until this router knows its destination, and is then bound anew.
void Forwarder::restore(const LeftEnvelope& envelope, base::Instant now) {
    ++counters_.originated;
    waiting_.restore(envelope, now);
}

}  // namespace jetway::router
