// The part of Forwarder for streamed calls, cancellation, worker pools and `service@**`.
//
// Routers tell each other of these in *notices*: error envelopes to `router@machine`, which older
// routers drop (docs/protocol.md, "Notices").
#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "router/forwarding/forwarder.h"

namespace jetway::router {

namespace {
constexpr std::string_view cancelled_code = "cancelled";
}  // namespace

// Refuses what the chosen instance would misunderstand.
bool Forwarder::is_supported(const Transit& transit, const Destination& to,
                             const Decision& decision, base::Instant now) {
    using Outcome = Decision::Outcome;
    const bool is_streamed = !transit.view.stream.empty();
    std::string why;
    if (decision.outcome == Outcome::forwarded && !decision.machine->knows_calls()) {
        why = "the router of " + decision.machine->name + " is too old for " +
              (is_streamed ? "streamed calls" : "`service@**`");
    } else if (!is_streamed) {
        return true;
    } else if (to.address.everywhere()) {
        why = "a streamed call goes to one instance";
    } else if (decision.outcome == Outcome::delivered &&
               !connections_.find(decision.terminal)->knows_calls) {
        why = "the client library of this service is too old for streamed calls";
    } else if (decision.outcome == Outcome::asked || decision.outcome == Outcome::echo ||
               decision.outcome == Outcome::router) {
        why = "this service takes no streamed calls";
    }
    if (!why.empty()) {
        refuse(transit, Refusal::unsupported, why, now);
    }
    return why.empty();
}

void Forwarder::copy_to_instances(Transit& transit, const Destination& to, const Decision& decision,
                                  base::Instant now) {
    if (decision.outcome != Decision::Outcome::delivered || to.service == nullptr) {
        return carry_out(transit, to, decision, now);
    }
    if (!transit.span.empty()) {
        end_span(transit, "deliver", {}, now);
    }
    for (const TerminalId terminal : to.service->here) {
        const Connection* instance = connections_.find(terminal);
        if (instance == nullptr || !instance->terminal.up()) {
            continue;
        }
        counters_.originated += terminal == decision.terminal ? 0 : 1;
        Transit copy = transit;
        Decision one;
        one.outcome = Decision::Outcome::delivered;
        one.terminal = terminal;
        carry_out(copy, to, one, now);
    }
}

// --- Worker pools

// Returns false if the envelope is no job for a pool of this router.
bool Forwarder::take_for_pool(Transit& transit, const Destination& to, const Decision& decision,
                              base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    if (to.service == nullptr || to.service->policy->kind != services::Policy::Kind::pool ||
        view.id.empty() || view.is_answer() || transit.dry() || to.address.everywhere() ||
        view.id.size() > InFlight::longest_id) {
        return false;
    }
    // The access rules are applied when it leaves. This only saves a forbidden job the wait.
    if (transit.trust == Trust::local && why_not_reach(options_, to, {})) {
        return false;
    }
    if (transit.trust == Trust::link && options_.access.protects(to.service->name)) {
        return false;
    }
    const bool is_bound_here =
        !to.address.machine.empty() || (transit.origin == Origin::router && !decision.bound);
    pools_.add(transit, to, is_bound_here, now);
    return true;
}

void Forwarder::send_job(Transit& job, const MachineEntry& machine, TerminalId worker,
                         base::Instant now) {
    const std::uint64_t done = counters_.done();
    const Destination to = find(job);
    Decision decision = decider(job.view, now).on_the_way(&machine, job.view.destination);
    if (worker != 0) {
        decision.outcome = Decision::Outcome::delivered;
        decision.terminal = worker;
        decision.machine = job.origin == Origin::router ? nullptr : &machine;
    }
    job.expires = base::never;
    job.flags &= static_cast<std::uint8_t>(~envelope::flag::reroutable);
    carry_out(job, to, decision, now);
    count_waited(job, done, now);
}

void Forwarder::refuse_job(Transit& job, Refusal refusal, std::string_view why, base::Instant now) {
    const std::uint64_t done = counters_.done();
    refuse(job, refusal, why, now);
    count_waited(job, done, now);
}

void Forwarder::send_error(envelope::EnvelopeFields fields, envelope::ErrorFields error,
                           bool is_protected, base::Instant now) {
    error.at = options_.machine;
    fields.error = &error;
    originate(fields, 0, now, is_protected);
}

void Forwarder::send_notice(const PoolNotice& notice, base::Instant now) {
    const std::string router = envelope::make_address("router", notice.machine);
    base::Bytes jobs;
    envelope::Packer(jobs).number(notice.jobs);
    envelope::EnvelopeFields fields;
    fields.destination = router;
    fields.data = jobs;
    send_error(fields, {std::string(notice.code), {}, {}, std::string(notice.pool)}, false, now);
}

void Forwarder::fail_job(const PoolJob& job, std::string_view why, base::Instant now) {
    envelope::EnvelopeFields fields;
    fields.destination = job.answer_to;
    fields.in_reply_to = job.id;
    send_error(fields,
               {std::string(refusal_code(Refusal::link_lost)), std::string(why), {}, job.service},
               job.is_protected, now);
}

// --- Cancellation

void Forwarder::cancel_job(const PoolJob& job, base::Instant now) {
    if (job.machine == options_.machine) {
        return cancel_here(job.service, {job.source, job.id}, Trust::local, now);
    }
    const std::string router = envelope::make_address("router", job.machine);
    envelope::EnvelopeFields fields;
    fields.source = job.source;
    fields.destination = router;
    fields.in_reply_to = job.id;
    send_error(fields, {std::string(cancelled_code), {}, {}, job.service},
               options_.access.protects(job.service), now);
}

// Routers don't remember where they have bound a request, so each machine that may have it is told.
void Forwarder::on_cancel(Connection& from, const envelope::Cancel& cancel, base::Instant now) {
    const Destination to = destinations_.look_up(cancel.address);
    if (to.service == nullptr || pools_.cancel({from.address, cancel.id}, now)) {
        return;
    }
    std::vector<const ServiceEntry*> targets{to.service};
    for (const services::Rule& rule : to.service->policy->rules.all()) {
        const ServiceEntry* target = table().service(rule.what);
        if (rule.chooses == services::Rule::Chooses::service && target != nullptr) {
            targets.push_back(target);
        }
    }
    PoolJob job{.source = from.address, .id = {cancel.id.begin(), cancel.id.end()}};
    for (const ServiceEntry* service : targets) {
        job.service = service->name;
        job.machine.clear();
        for (const Offer& offer : service->offers) {
            const MachineEntry& machine = table().machine_at(offer.machine);
            if (machine.name == job.machine || !machine.reachable() ||
                offer.takes != Takes::envelopes ||
                (to.machine != nullptr && to.machine != &machine)) {
                continue;
            }
            job.machine = machine.name;
            if (from.forwarding.cancels.allow(options_.errors, now)) {
                cancel_job(job, now);
            } else {
                ++counters_.errors_suppressed;
            }
        }
    }
}

void Forwarder::cancel_here(std::string_view service, const envelope::Cancel& cancel, Trust trust,
                            base::Instant now) {
    const ServiceEntry* known = table().service(service);
    if (known == nullptr || (trust == Trust::link && options_.access.protects(known->name)) ||
        pools_.drop_waiting(cancel, now)) {
        return;
    }
    const std::uint64_t request = envelope::RequestKey(cancel.address, cancel.id).hash();
    meters_.on_cancel(request, now);
    tracer_.on_answer(request, cancelled_code, "the caller no longer waits", now);
    base::Bytes body;
    envelope::append_cancel_for_service(body, cancel);
    for (const Offer& offer : known->offers) {
        Connection* instance = connections_.find(offer.here);
        if (instance != nullptr && instance->knows_calls &&
            instance->terminal.output().size() < options_.terminal.queue) {
            instance->terminal.send_control(envelope::Kind::cancel, body, now);
            connections_.list_for_write(*instance);
        }
    }
}

// Returns false if the envelope is no notice.
bool Forwarder::take_notice(const Transit& transit, base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    if (view.error.empty()) {
        return false;
    }
    const envelope::ErrorFields error = envelope::read_error(view.error);
    const envelope::Address from = envelope::split_address(view.source);
    std::uint64_t jobs = 0;
    if (error.code == cancelled_code && !view.in_reply_to.empty()) {
        if (view.in_reply_to.size() <= InFlight::longest_id &&
            view.source.size() <= envelope::max_address) {
            cancel_here(error.destination, {view.source, view.in_reply_to}, transit.trust, now);
        }
    } else if (from.service == "router" && envelope::Cursor(view.data).read_unsigned(jobs)) {
        pools_.on_notice({error.code, from.machine, error.destination, jobs}, now);
    }
    return true;
}

}  // namespace jetway::router
