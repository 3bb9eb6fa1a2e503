#include "router/calls/calls.h"

#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "router/calls/envelope_spans.h"
#include "router/forwarding/confinement.h"
#include "router/table/queueing.h"

namespace jetway::router {

// --- Requests and answers

void Calls::on_request(const envelope::EnvelopeView& view, const Destination& to,
                       const Decision& decision, base::Instant now) {
    const services::Policy& policy = *to.service->policy;
    const bool goes = decision.outcome == Decision::Outcome::delivered ||
                      decision.outcome == Decision::Outcome::forwarded;
    if (!goes || !policy.counts_requests() || view.id.empty() || view.is_answer() ||
        to.address.everywhere() || view.answer_to().empty()) {
        return;
    }
    const bool first = decision.machine != nullptr;  // this router bound it
    const bool to_here = envelope::split_address(view.answer_to()).machine == options_.machine;
    const bool comes_back = decision.terminal != 0 || to_here;
    // WorkerBreakers judges the workers of a pool.
    const bool is_pool = policy.kind == services::Policy::Kind::pool;
    ServiceBalance& balance = *to.service->balancing;
    if (first && !balance.breakers.empty()) {
        balance.breakers.took(breaker_of(decision.machine->name), now);
    }
    if (!balance.breakers_here.empty()) {
        balance.breakers_here.took(decision.terminal, now);
    }
    // The caller's own router tells it that the time is over.
    const bool tells = policy.timeout > base::Duration{} && first && to_here;
    if (is_pool && !tells) {
        return;
    }
    InFlight::Late late = tells ? InFlight::Late::told : InFlight::Late::failed;
    base::Duration timeout = tells ? policy.timeout : options_.request_timeout;
    if (const std::chrono::milliseconds own(view.timeout_ms); own.count() > 0 && own < timeout) {
        late = InFlight::Late::given_up;
        timeout = own;
    }
    if (!view.stream.empty()) {  // its timeout is only for the handler to begin
        late = InFlight::Late::given_up;
    }
    const services::Candidate* chosen = decision.chosen();
    InFlight::Request request{
        .service = to.service->balancing,
        .machine = first ? decision.machine->name : std::string(),
        .terminal = decision.terminal,
        .caller = comes_back && !is_pool ? services::caller_number(view.source) : 0,
        .began = now,
        .late = late,
        .version = chosen != nullptr ? chosen->version : 0,
        .is_streamed = !view.stream.empty()};
    if (!view.reply_to.empty() && !tells &&
        (policy.kind == services::Policy::Kind::least_conn ||
         policy.kind == services::Policy::Kind::fastest)) {
        const std::string_view sender = envelope::split_address(view.source).machine;
        request.is_hairpin = envelope::split_address(view.reply_to).machine != sender;
        if (request.is_hairpin && decision.terminal != 0 && sender != options_.machine &&
            table().machine(sender) != nullptr) {
            request.sender = std::make_shared<const std::string>(sender);
        }
    }
    in_flight_.began(view.answer_to(), view.id, now + timeout, std::move(request));
}

std::uint32_t Calls::answer_timeout_ms(const ServiceEntry* service, std::uint32_t of_caller) {
    if (service == nullptr || service->policy->timeout == base::Duration{}) {
        return of_caller;
    }
    const auto of_policy =
        static_cast<std::uint32_t>(base::to_microseconds(service->policy->timeout) / 1'000);
    return of_caller == 0 ? of_policy : std::min(of_caller, of_policy);
}

void Calls::end_span_at_answer(Transit& transit, const ServiceEntry* service, base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    if (!expects_answer(view)) {
        return end_span(tracer_, transit, "deliver", {}, now);
    }
    const std::uint32_t timeout_ms = answer_timeout_ms(service, view.timeout_ms);
    const base::Duration timeout =
        timeout_ms > 0 ? std::chrono::milliseconds(timeout_ms) : options_.request_timeout;
    tracer_.end_at_answer(
        envelope::RequestKey(view.answer_to(), view.id).hash(),
        {span_of(transit, "deliver", tracing::Span::Kind::server), now + timeout, timeout_ms > 0},
        now);
    transit.span = {};
}

void Calls::on_refused(const envelope::EnvelopeView& view, Refusal refusal) {
    const auto meter = meters_.find(table(), envelope::split_address(view.destination).service);
    if (meter != nullptr && view.error.empty()) {
        ++meter->requests;
        ++(refusal == Refusal::timeout ? meter->timed_out : meter->refused);
    }
}

bool Calls::on_forbidden_answer(const Transit& answer, std::string_view why, base::Instant now) {
    if (const std::optional<PoolJob> job = pools_.running().withdraw(
            {answer.view.destination, answer.view.in_reply_to}, answer.from)) {
        fail_job(*job, "its worker may not send the answer: " + std::string(why), now);
        pools_.on_table_changed();  // a slot is free
        return true;
    }
    return false;
}

void Calls::on_offer_removed(const envelope::EnvelopeView& answer, std::string_view machine,
                             base::Instant now) {
    send_job_error(
        {.answer_to = std::string(answer.destination),
         .id = {answer.in_reply_to.begin(), answer.in_reply_to.end()},
         .is_protected = true},
        Refusal::link_lost,
        std::string(machine) + " may no longer offer the service; the request may have run", now);
}

void Calls::on_forbidden_notice(const envelope::EnvelopeView& view, base::Instant now) {
    const envelope::ErrorFields error = envelope::read_error(view.error);
    const envelope::Address from = envelope::split_address(view.source);
    if ((error.code == SlotNotice::want_code || error.code == SlotNotice::urge_code) &&
        from.service == "router" && table().machine(from.machine) != nullptr &&
        PoolKey::parse(error.destination)) {
        send_notice(SlotNotice{SlotNotice::grant_code, from.machine, error.destination, 0}, now);
    }
}

// A request has its meter and its span at the router that delivered it, where its answer begins.
void Calls::on_answer(Transit& answer, base::Instant now) {
    const envelope::EnvelopeView& view = answer.view;
    in_flight_.note_answer(view, now, answer.from);
    pools_.note_answer(answer, now);
    if (answer.origin == Origin::router) {
        return;
    }
    const std::uint64_t request = envelope::RequestKey(view.destination, view.in_reply_to).hash();
    if (answer.origin == Origin::service) {
        on_plain_answer(request, view.source, view.error, answer.body.size(), now);
    } else if (tracer_.awaits_answer(request)) {
        end_span_of(request, view.error, now);
    }
}

void Calls::end_span_of(std::uint64_t request, base::ByteView error, base::Instant now) {
    const envelope::ErrorFields fields = envelope::read_error(error);
    tracer_.on_answer(request, fields.code, fields.message, now);
}

void Calls::on_deadline(base::Instant now) {
    pools_.expire_copies(now);
    protected_copies_.expire(now);
    for (InFlight::Answered& one : in_flight_.take_answered()) {
        if (const MachineEntry* sender = table().machine(one.sender);
            sender != nullptr && sender->reachable()) {
            const bool is_protected =
                options_.access.protects(one.service) ||
                options_.access.protects(envelope::split_address(one.answer_to).service);
            send_notice(RequestNotice{.code = RequestNotice::answered_code,
                                      .job = {.answer_to = std::move(one.answer_to),
                                              .id = std::move(one.id),
                                              .service = one.service,
                                              .machine = one.sender,
                                              .is_protected = is_protected}},
                        now);
        }
    }
    for (const InFlight::Expired& one : in_flight_.on_deadline(now)) {
        jobs().on_timed_out({one.answer_to, one.id});
        envelope::EnvelopeFields fields;
        fields.destination = one.answer_to;
        fields.in_reply_to = one.id;
        send_error(fields,
                   {std::string(refusal_code(Refusal::timeout)),
                    "no answer within the `timeout` of the service's policy",
                    {},
                    one.service},
                   false, now);
    }
}

// --- Worker pools

bool Calls::take_for_pool(Transit& transit, const Destination& to, const Decision& decision,
                          base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    if (view.id.empty() || view.is_answer() || transit.dry() || to.address.everywhere() ||
        view.id.size() > InFlight::longest_id) {
        return false;
    }
    const std::string_view sender = envelope::split_address(view.source).machine;
    const std::string_view name = to.service != nullptr ? to.service->name : to.address.service;
    const bool is_bound_here = transit.origin == Origin::router && !decision.bound;
    const bool is_own = transit.trust == Trust::local && transit.origin != Origin::router;
    const bool is_pool =
        is_own && (to.service == nullptr || decision.outcome == Decision::Outcome::refused) &&
                !transit.redirected
            ? decision.refusal != Refusal::bad_envelope && pools_.policy_of(name) != nullptr
            : to.service != nullptr && to.service->policy->kind == services::Policy::Kind::pool;
    // The service is unknown if its last worker has left since the grant.
    const bool has_grant =
        transit.job_role == JobRole::attempt ||
        (is_bound_here && (is_pool || to.service == nullptr) &&
         (pools_.has_granted(sender, name) || pools_.has_granted(sender, to.address.service)));
    if (!is_pool && !has_grant) {
        return false;
    }
    if (is_own && transit.job_role == JobRole::none) {
        transit.job_role = JobRole::owned;
        transit.job = jobs().peers().new_id();
    }
    // The access rules are applied when it leaves. This only saves a forbidden job the wait.
    if ((transit.trust == Trust::local && why_not_reach(options_, to, {})) ||
        (!view.reply_to.empty() && !outlet_.access().may_answer(transit, view.reply_to)) ||
        (transit.trust == Trust::tunnel && !options_.access.may_call(name, sender))) {
        return false;
    }
    if (is_own && to.service != nullptr && to.service->has_confined && !view.reply_to.empty()) {
        Refused why;
        if (std::ranges::all_of(to.service->offers,
                                [&](const Offer& offer) {
                                    return !offer.up() ||
                                           (why = why_no_hairpin(
                                                options_, view,
                                                table().machine_at(offer.machine).name));
                                }) &&
            why) {
            outlet_.refuse_job(transit, Refusal::forbidden, *why, now);
            return true;
        }
    }
    const PoolKey key = PoolKey::of(with_worker_kind(to, view), view.source);
    // Its router doesn't know the rule, so its other jobs would come without a tunnel, too.
    if (transit.trust == Trust::link && options_.access.protects(name)) {
        if (has_grant) {
            pools_.on_notice(
                {SlotNotice::decline_code, sender, key.text(), 0, {}, pools_.grant_of(transit)},
                now);
            send_notice(SlotNotice{SlotNotice::grant_code, sender, key.text(), 0}, now);
        }
        return false;
    }
    if (!has_grant && decision.outcome != Decision::Outcome::delivered &&
        (is_bound_here ? !to.service->listed_here || availability_.awaits(to.address, now)
                       : !pools_.can_serve(key, now))) {
        const bool is_empty = to.service == nullptr && to.address.machine.empty();
        if (is_empty) {
            outlet_.refuse_job(transit, Refusal::no_instance,
                               availability_.machines().explain_address(
                                   "the pool has no worker; the job has not started", name, now),
                               now);
        }
        return is_empty;
    }
    pools_.add(transit, key, is_bound_here, now);
    return true;
}

void Calls::send_error(envelope::EnvelopeFields fields, envelope::ErrorFields error,
                       bool is_protected, base::Instant now, std::uint8_t flags) {
    error.at = options_.machine;
    fields.error = &error;
    outlet_.originate(fields, flags, now, is_protected);
}

void Calls::send_notice(const SlotNotice& notice, base::Instant now) {
    const std::string router = envelope::make_address("router", notice.machine);
    base::Bytes jobs;
    envelope::Packer(jobs).number(notice.jobs);
    envelope::EnvelopeFields fields;
    fields.destination = router;
    fields.data = jobs;
    send_error(fields, {std::string(notice.code), notice.message(), {}, std::string(notice.pool)},
               false, now);
}

void Calls::send_notice(const RequestNotice& notice, base::Instant now) {
    const std::string router = envelope::make_address("router", notice.job.machine);
    base::Bytes data;
    envelope::Packer(data)
        .array(3)
        .text(notice.job.answer_to)
        .number(notice.number)
        .number(notice.job.job_id);
    envelope::EnvelopeFields fields;
    fields.destination = router;
    fields.in_reply_to = notice.job.id;
    fields.data = data;
    send_error(fields, {std::string(notice.code), {}, {}, notice.job.service},
               notice.job.is_protected, now,
               notice.is_duplicate ? envelope::flag::possible_duplicate : 0);
}

void Calls::take_request_notice(const Transit& transit, const envelope::ErrorFields& error,
                                base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    const std::string machine(envelope::split_address(view.source).machine);
    RequestNotice notice{.code = error.code,
                         .job = {.id = {view.in_reply_to.begin(), view.in_reply_to.end()},
                                 .service = error.destination,
                                 .machine = machine,
                                 .far_end = machine,
                                 .is_protected = transit.is_protected},
                         .is_duplicate = (transit.flags & envelope::flag::possible_duplicate) != 0};
    envelope::Cursor data(view.data);
    std::uint32_t count = 0;
    if (!data.read_array(count) || count < 2 ||
        !envelope::read_short_text(data, notice.job.answer_to) ||
        !data.read_unsigned(notice.number) || view.in_reply_to.size() > InFlight::longest_id ||
        !envelope::valid_address(error.destination)) {
        return;
    }
    data.read_unsigned(notice.job.job_id);
    const bool is_trusted = transit.trust == Trust::tunnel;
    if (notice.code == RequestNotice::answered_code) {
        if (is_trusted || !options_.access.protects(notice.job.service)) {
            in_flight_.on_answered(notice.job.key(), notice.job.service, machine, now);
        }
        return;
    }
    if (take_back(notice, is_trusted, now)) {
        return;
    }
    // Each notice can lead to an error in this router's name, which its clients believe.
    const PoolJob* known = pools_.running().jobs().find(notice.job.key());
    const bool is_watch = notice.code == RequestNotice::watch_code;
    if (known != nullptr && !is_watch
            ? known->machine != machine || (known->is_protected && !is_trusted)
            : (is_watch && notice.job.answer_to.starts_with(envelope::client_prefix)) ||
                  !outlet_.access().may_fail(transit, notice.job.answer_to, notice.job.id)) {
        return;
    }
    if (is_watch) {
        notice.job.incarnation = notice.number;
        pools_.unowned().watch(std::move(notice.job), now);
    } else {
        send_job_error(notice.job, notice.is_duplicate ? Refusal::link_lost : Refusal::no_instance,
                       notice.code == RequestNotice::return_code
                           ? "the workers of " + machine + " have ended before they took the job"
                           : "the instance at " + machine + " has left before it got the envelope",
                       now);
    }
}

void Calls::give_back(Transit& transit, base::Instant now) {
    send_notice(RequestNotice::returning(RequestNotice::envelope_return_code, transit,
                                         transit.view.destination),
                now);
    transit.needs_no_error = true;
    outlet_.refuse_job(transit, Refusal::no_instance, {}, now);
}

// Returns false unless the notice returns an envelope whose copy is still here.
bool Calls::take_back(const RequestNotice& notice, bool is_from_tunnel, base::Instant now) {
    if (notice.code == RequestNotice::return_code && pools_.on_returned(notice, is_from_tunnel)) {
        ++counters_.returned;
        return true;
    }
    std::optional<WaitingQueue::Entry> copy =
        notice.code == RequestNotice::envelope_return_code
            ? protected_copies_.take({notice.job.machine, notice.job.key(), notice.number,
                                      notice.job.service, is_from_tunnel})
            : std::nullopt;
    if (!copy) {
        return false;
    }
    ++counters_.returned;
    Transit& transit = copy->ready(now);
    --transit.hops;  // so machines that all give it back don't do so for ever
    transit.expires = base::never;
    transit.flags |= notice.is_duplicate ? envelope::flag::possible_duplicate : 0;
    outlet_.send_elsewhere(transit, notice.job.machine, now);
    return true;
}

void Calls::send_job_error(const PoolJob& job, Refusal refusal, std::string_view why,
                           base::Instant now) {
    envelope::EnvelopeFields fields;
    fields.destination = job.answer_to;
    fields.in_reply_to = job.id;
    send_error(fields, {std::string(refusal_code(refusal)), std::string(why), {}, job.service},
               job.is_protected, now);
}

void Calls::fail_job(const PoolJob& job, std::string_view why, base::Instant now) {
    const envelope::ErrorFields error{std::string(refusal_code(Refusal::link_lost)),
                                      std::string(why), options_.machine, job.service};
    if (job.job_id != 0) {
        jobs().fail_for_owner(job, error, now);
    } else if ((job.attempt != 0 || pools_.policy_of(job.service) != nullptr) &&
               jobs().attempts().on_lost(job, error, now)) {
        tracer_.on_answer(job.key().hash(), error.code, error.message, now);
    } else {
        send_job_error(job, Refusal::link_lost, why, now);
    }
}

void Calls::expire_job(const PoolJob& job, base::Instant now) {
    jobs().attempts().on_ended(job.attempt, {}, now);
    if (job.has_session) {
        outlet_.ask_for_work(job.worker, now);
    }
}

// --- Cancellation

void Calls::cancel_job(const PoolJob& job, base::Instant now) {
    if (job.machine == options_.machine) {
        return cancel_here(job.service, {job.source, job.id}, Trust::local, now);
    }
    const std::string router = envelope::make_address("router", job.machine);
    envelope::EnvelopeFields fields;
    fields.source = job.source;
    fields.destination = router;
    fields.in_reply_to = job.id;
    send_error(fields, {std::string(RequestNotice::cancelled_code), {}, {}, job.service},
               options_.access.protects(job.service), now);
}

// Routers don't remember where they have bound a request, so each machine that may have it is told.
void Calls::on_cancel(Connection& from, const envelope::Cancel& cancel, base::Instant now) {
    const Destination to = destinations_.look_up(cancel.address);
    if (pools_.cancel({from.address, cancel.id}, now) || to.service == nullptr) {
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

void Calls::cancel_here(std::string_view service, const envelope::Cancel& cancel, Trust trust,
                        base::Instant now) {
    const ServiceEntry* known = table().service(service);
    const PoolJob* job = pools_.running().jobs().find({cancel.address, cancel.id});
    const bool is_protected = (job != nullptr && job->is_protected) ||
                              options_.access.protects(known != nullptr ? known->name : service);
    if ((trust == Trust::link && is_protected) || pools_.drop_waiting(cancel, now)) {
        return;
    }
    // A worker that shuts down has detached, and still has its jobs.
    std::set<TerminalId> instances{job != nullptr ? job->worker : 0};
    if (known != nullptr) {
        instances.insert(known->here.begin(), known->here.end());
    }
    const std::uint64_t request = envelope::RequestKey(cancel.address, cancel.id).hash();
    meters_.on_cancel(request, now);
    tracer_.on_answer(request, RequestNotice::cancelled_code, "the caller no longer waits", now);
    base::Bytes body;
    envelope::append_cancel_for_service(body, cancel);
    for (const TerminalId id : instances) {
        Connection* instance = connections_.find(id);
        if (instance != nullptr && instance->knows_calls &&
            instance->terminal.output().size() < options_.terminal.queue) {
            instance->terminal.send_control(envelope::Kind::cancel, body, now);
            connections_.list_for_write(*instance);
        }
    }
}

bool Calls::take_notice(const Transit& transit, base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    if (view.error.empty()) {
        return false;
    }
    const envelope::ErrorFields error = envelope::read_error(view.error);
    const envelope::Address from = envelope::split_address(view.source);
    std::uint64_t jobs = 0;
    bool has_room = true;
    if (error.code == RequestNotice::cancelled_code && !view.in_reply_to.empty()) {
        if (view.in_reply_to.size() <= InFlight::longest_id &&
            view.source.size() <= envelope::max_address) {
            cancel_here(error.destination, {view.source, view.in_reply_to}, transit.trust, now);
        }
    } else if (error.code == RequestNotice::return_code ||
               error.code == RequestNotice::watch_code ||
               error.code == RequestNotice::envelope_return_code ||
               error.code == RequestNotice::answered_code) {
        if (from.service == "router" && !view.in_reply_to.empty()) {
            take_request_notice(transit, error, now);
        }
    } else if (error.code == JobNote::notice_code && from.service == "router") {
        has_room = pools_.keeper().on_notes(transit, now);
    } else if (from.service == "router" && envelope::Cursor(view.data).read_unsigned(jobs)) {
        SlotNotice notice{error.code, from.machine, error.destination, jobs};
        notice.read_message(error.message);
        has_room = pools_.has_room_for(notice);
        if (has_room) {
            pools_.on_notice(notice, now);
        }
    }
    if (Connection* link = has_room ? nullptr : connections_.find(transit.from)) {
        ++link->terminal.counters().skipped;
    }
    return true;
}

}  // namespace jetway::router
