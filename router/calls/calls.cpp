#include "router/calls/calls.h"

#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "router/calls/envelope_spans.h"
#include "router/forwarding/access_check.h"

namespace jetway::router {

namespace {
constexpr std::string_view cancelled_code = "cancelled";
}  // namespace

// --- Requests and answers

void Calls::on_request(const Transit& transit, const Destination& to, const Decision& decision,
                       base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    const services::Policy& policy = *to.service->policy;
    const bool goes = decision.outcome == Decision::Outcome::delivered ||
                      decision.outcome == Decision::Outcome::forwarded;
    if (!goes || !policy.counts_requests() || view.id.empty() || view.is_answer() ||
        to.address.everywhere() || transit.dry() || view.answer_to().empty()) {
        return;
    }
    const bool first = decision.machine != nullptr;  // this router bound it
    const bool to_here = envelope::split_address(view.answer_to()).machine == options_.machine;
    const bool comes_back = decision.terminal != 0 || to_here;
    ServiceBalance& balance = *to.service->balancing;
    if (first && !balance.breakers.empty()) {
        balance.breakers.took(breaker_of(decision.machine->name), now);
    }
    balance.breakers_here.took(decision.terminal, now);
    // The caller's own router tells it that the time is over.
    const bool tells = policy.timeout > base::Duration{} && first && to_here;
    InFlight::Late late = tells ? InFlight::Late::told : InFlight::Late::failed;
    base::Duration timeout = tells ? policy.timeout : options_.request_timeout;
    if (const std::chrono::milliseconds own(view.timeout_ms); own.count() > 0 && own < timeout) {
        late = InFlight::Late::given_up;
        timeout = own;
    }
    const Pick* pick = decision.picks != nullptr ? &decision.picks->front() : nullptr;
    in_flight_.began(view.answer_to(), view.id, now + timeout,
                     {.service = to.service->balancing,
                      .machine = first ? decision.machine->name : std::string(),
                      .terminal = decision.terminal,
                      .caller = comes_back ? services::caller_number(view.source) : 0,
                      .began = now,
                      .late = late,
                      .version = pick != nullptr ? pick->among[pick->chosen].version : 0});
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

// A request has its meter and its span at the router that delivered it, where its answer begins.
void Calls::on_answer(const Transit& answer, base::Instant now) {
    const envelope::EnvelopeView& view = answer.view;
    in_flight_.note_answer(view, now);
    pools_.note_answer(answer);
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
    for (const InFlight::Expired& one : in_flight_.on_deadline(now)) {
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
    if (transit.trust == Trust::tunnel &&
        !options_.access.may_call(to.service->name, envelope::split_address(view.source).machine)) {
        return false;
    }
    const bool is_bound_here =
        !to.address.machine.empty() || (transit.origin == Origin::router && !decision.bound);
    pools_.add(transit, to, is_bound_here, now);
    return true;
}

void Calls::send_error(envelope::EnvelopeFields fields, envelope::ErrorFields error,
                       bool is_protected, base::Instant now) {
    error.at = options_.machine;
    fields.error = &error;
    outlet_.originate(fields, 0, now, is_protected);
}

void Calls::send_notice(const PoolNotice& notice, base::Instant now) {
    const std::string router = envelope::make_address("router", notice.machine);
    base::Bytes jobs;
    envelope::Packer(jobs).number(notice.jobs);
    envelope::EnvelopeFields fields;
    fields.destination = router;
    fields.data = jobs;
    send_error(fields, {std::string(notice.code), {}, {}, std::string(notice.pool)}, false, now);
}

void Calls::fail_job(const PoolJob& job, std::string_view why, base::Instant now) {
    envelope::EnvelopeFields fields;
    fields.destination = job.answer_to;
    fields.in_reply_to = job.id;
    send_error(fields,
               {std::string(refusal_code(Refusal::link_lost)), std::string(why), {}, job.service},
               job.is_protected, now);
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
    send_error(fields, {std::string(cancelled_code), {}, {}, job.service},
               options_.access.protects(job.service), now);
}

// Routers don't remember where they have bound a request, so each machine that may have it is told.
void Calls::on_cancel(Connection& from, const envelope::Cancel& cancel, base::Instant now) {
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

void Calls::cancel_here(std::string_view service, const envelope::Cancel& cancel, Trust trust,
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

bool Calls::take_notice(const Transit& transit, base::Instant now) {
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
