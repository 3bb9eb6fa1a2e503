#include "router/forwarding/job_carrier.h"

#include <algorithm>

#include "envelope/packer.h"

namespace jetway::router {

void JobCarrier::send_job(Transit& job, const MachineEntry& machine, TerminalId worker,
                          base::Instant now) {
    of_.end_wait(job.arrived, now, [&] {
        const Destination to = of_.find(job);
        if (to.service != nullptr && now > job.arrived) {
            of_.calls.meters()
                .of(*to.service)
                ->figures.add(Figure::queue_microseconds,
                              Passage::whole_microseconds(now - job.arrived), now);
        }
        Decision decision = of_.decider(job.view, now).on_the_way(&machine, job.view.destination);
        if (worker != 0) {
            decision.outcome = Decision::Outcome::delivered;
            ++of_.connections.find(worker)->forwarding.pool_jobs;
            decision.terminal = worker;
            decision.machine = job.origin == Origin::router ? nullptr : &machine;
        }
        job.expires = base::never;
        binder_.carry_out(job, to, decision, now);
    });
}

void JobCarrier::refuse_job(Transit& job, Refusal refusal, const base::Reason& why,
                            base::Instant now) {
    of_.end_wait(job.arrived, now,
                 [&] { of_.refuser.refuse(job, refusal, why.text, now, why.cause); });
}

void JobCarrier::count_failed_job(std::string_view service, Refusal why, base::Instant now) {
    if (const auto meter = of_.calls.meters().find(of_.table(), service)) {
        meter->add_error(why == Refusal::timeout ? Figure::timed_out : Figure::lost,
                         refusal_code(why), now);
    }
}

void JobCarrier::drop_job(const Transit& job, Refusal refusal, base::Instant now) {
    of_.end_wait(job.arrived, now, [&] { of_.refuser.drop(refusal); });
    if (job.delivery.report_to.is_set() && !of_.calls.farm().owns(job.job)) {
        const envelope::SharedError error = envelope::shared_error(
            {std::string(refusal_code(refusal)), "the job was withdrawn", of_.options.machine, {}});
        of_.delivery.settle(job.delivery.report_to,
                            {.kind = envelope::Fate::Kind::raised, .error = error}, now);
    }
}

JobOutlet::Receiver JobCarrier::choose_receiver(Transit& answer, base::Instant now) {
    const Destination to = of_.find(answer);
    const Decision decision = of_.decider(answer.view, now).at_first(to, answer.view.destination);
    const bool is_client = to.address.service.starts_with(envelope::client_prefix);
    const bool has_instance =
        to.service != nullptr && std::ranges::any_of(to.service->offers, [&](const Offer& offer) {
            return offer.up() &&
                   (to.machine == nullptr || to.machine == &of_.table().machine_at(offer.machine));
        });
    if (decision.outcome == Decision::Outcome::waits ||
        !(has_instance || envelope::reserved_name(to.address.service)) ||
        (decision.outcome == Decision::Outcome::refused && !is_client)) {
        return {};
    }
    of_.clearance.note_choice(answer.view, to, decision, false, now);
    return {decision.outcome == Decision::Outcome::asked ? &of_.table().self() : decision.machine,
            decision.terminal};
}

bool JobCarrier::deliver_answer(Transit& answer, TerminalId terminal, const CanTake& can_take,
                                base::Instant now) {
    const Destination to = of_.find(answer);
    const Decider decider = of_.decider(answer.view, now);
    Decision decision =
        to.service != nullptr && of_.table().attached(to.service->name, terminal)
            ? delivery_to(terminal)
        : answer.origin != Origin::router && to.service != nullptr && !to.service->envelopes
            ? decider.at_first(to, answer.view.destination)
            : decider.here(to, answer.view.destination);
    const auto is_free = [&](TerminalId id) {
        return can_take(*of_.connections.find(id), to.service);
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
        of_.calls.on_answer(answer, now);
    }
    binder_.carry_out(answer, to, decision, now);
    return true;
}

JobOutlet::Path JobCarrier::protected_path_to(const MachineEntry& machine, base::Instant now) {
    Neighbour* known = of_.paths.for_shortcut(machine, true);
    const base::Result<Neighbour*> way =
        known != nullptr ? known : of_.paths.open_tunnel(machine.name, now);
    return !way                                        ? Path::failed
           : (*way)->is_opening && machine.direct == 0 ? Path::opening
                                                       : Path::ready;
}

void JobCarrier::ask_for_work(TerminalId id, base::Instant now) {
    if (Connection* client = of_.connections.find(id);
        client != nullptr && client->terminal.up() && client->forwarding.work.begin_asking(true)) {
        base::Bytes nil;
        envelope::Packer(nil).nil();
        client->terminal.send_control(envelope::Kind::work, nil, now);
        of_.connections.list_for_write(*client);
    }
}

// Tells the senders of the jobs and answers in this router's queues that these are not lost.
void JobCarrier::report_carried(base::Instant now) {
    of_.report_carried_at = base::never;
    const auto report = [&](base::ByteView body) {
        of_.report_carried_at = now + JobHooks::beat_interval;
        return of_.calls.farm().on_carried(body, now);
    };
    const auto report_link = [&](const Neighbour& link) { link.fair_queue.for_each(report); };
    of_.neighbours.for_each(report_link);
    of_.neighbours.for_each_direct([&](const Neighbour& link) {
        report_link(link);
        if (link.is_opening) {  // small ones wait for the switch, too, while queries overtake them
            link.session.for_each_envelope(
                [&](std::uint64_t, const envelope::Frame& frame) { report(frame.body); });
        }
    });
    for (const LinkId tunnel : of_.neighbours.tunnels()) {
        report_link(*of_.neighbours.find(tunnel));
    }
    of_.backpressure.held().for_each(
        [&](const std::string&, const std::string&, const HeldDestination& held) {
            for (const WaitingQueue::Entry& entry : held.waiting.entries()) {
                report(*entry.body);
            }
        });
    for (WaitingQueue::Entry& entry :
         of_.outbox.take_if([&](const auto& one) { return !report(*one.body); })) {
        drop_job(entry.ready(now), Refusal::link_lost, now);
    }
}

void JobCarrier::turn(base::Instant now) {
    if (now >= of_.report_carried_at) {
        report_carried(now);
    }
    if (of_.outbox.size() > 0) {
        of_.outbox.release(
            [&](Transit& transit) {
                of_.end_wait(transit.arrived, now, [&] { forwarder_.follow_pin(transit, now); });
            },
            now);
    }
    if (of_.transmitter.has_backlog() || !of_.backpressure.empty() || of_.outbox.size() > 0) {
        of_.report_carried_at = std::min(of_.report_carried_at, now + JobHooks::beat_interval);
    }
}

}  // namespace jetway::router
