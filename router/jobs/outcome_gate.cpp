#include "router/jobs/outcome_gate.h"

namespace jetway::router {

namespace {

// In limits.queue, for each receiver.
constexpr std::size_t parked_queues_for_hold = 2;
constexpr std::size_t parked_queues_max = 16;

JobPeer sender_of(const Transit& outcome) {
    return {std::string(envelope::split_address(outcome.view.source).machine),
            outcome.is_protected};
}

std::string_view receiver_of(const Transit& outcome) {
    return envelope::split_address(outcome.view.destination).service;
}

std::size_t parked_size_of(const Transit& outcome) {
    return WaitingQueue::entry_overhead + outcome.body.size();
}

}  // namespace

void OutcomeGate::deliver(Transit& outcome, const OutcomeTag& tag, TerminalId terminal,
                          base::Instant now) {
    if ((lines_.contains(receiver_of(outcome)) && !concluded_.contains(tag.job)) ||
        !pass(outcome, tag, terminal, now)) {
        park(outcome, tag, now);
    }
}

// Returns false if the receiver is busy.
bool OutcomeGate::pass(Transit& outcome, const OutcomeTag& tag, TerminalId terminal,
                       base::Instant now) {
    const auto can_take = [&](const Connection& client, const ServiceEntry* service) {
        if (!is_stopped_ && !peers_.has_room(client, outcome.body.size())) {
            retry_at_ = std::min(retry_at_, now + JobPeers::room_check_interval);
            return false;
        }
        return is_stopped_ || service == nullptr || slots_.take(client, *service, retry_at_, now);
    };
    const JobPeer sender = sender_of(outcome);
    reply_ = {JobNote::Verb::received, tag.answer};
    if (concluded_.contains(tag.job)) {
        peers_.outlet().drop_job(outcome, Refusal::link_lost, now);
    } else {
        outcome.job.role = JobRole::outcome;
        fates_.follow(tag.job, outcome);
        const bool is_offered =
            peers_.outlet().deliver_answer(outcome, terminal, std::cref(can_take), now);
        outcome.delivery.report_to = {};
        if (!is_offered || reply_.verb != JobNote::Verb::received) {
            fates_.withdraw(tag.job);
        }
        if (!is_offered) {
            return false;
        }
    }
    if (reply_.verb == JobNote::Verb::received && tag.job != 0) {
        concluded_.add(tag.job);
        fates_.conclude(tag.job, {tag.owner, sender.is_protected}, now);
    }
    peers_.post(sender, reply_, now);
    return true;
}

void OutcomeGate::park(Transit& outcome, const OutcomeTag& tag, base::Instant now) {
    Line& line = lines_[std::string(receiver_of(outcome))];
    const std::size_t queue = peers_.options().terminal.queue;
    const bool is_repeated = parked_ids_.contains(tag.answer);
    if (is_repeated || line.bytes >= parked_queues_max * queue) {
        peers_.post(sender_of(outcome),
                    {is_repeated ? JobNote::Verb::parked : JobNote::Verb::refused, tag.answer},
                    now);
        return peers_.outlet().drop_job(outcome, Refusal::overloaded, now);
    }
    parked_ids_.insert(tag.answer);
    line.outcomes.push_back({WaitingQueue::Entry::sharing(outcome, now), tag});
    line.bytes += parked_size_of(outcome);
    if (line.bytes >= parked_queues_for_hold * queue) {
        peers_.outlet().backpressure().hold_for(line.hold, outcome, now);
    }
}

// An outcome stays for a receiver that has ended, unless another instance can take it. Its worker's
// machine may be gone by the time that the receiver is back.
bool OutcomeGate::awaits_receiver(const Parked& outcome, base::Instant now) const {
    const envelope::Address to = envelope::split_address(outcome.entry.transit.view.destination);
    const ServiceEntry* service = peers_.table().service(to.service);
    const auto can_take_it = [&](const Offer& offer) {
        const MachineEntry& machine = peers_.table().machine_at(offer.machine);
        return offer.up() && (machine.self || (to.machine.empty() && machine.reachable()));
    };
    return !is_stopped_ && !envelope::reserved_name(to.service) &&
           now - outcome.entry.since < JobPeers::absence_max &&
           (service == nullptr ||
            (std::ranges::none_of(service->offers, can_take_it) && service->policy->rules.empty()));
}

void OutcomeGate::advance(Line& line, base::Instant now) {
    for (; !line.outcomes.empty(); line.outcomes.pop_front()) {
        Parked& first = line.outcomes.front();
        if (awaits_receiver(first, now) || !pass(first.entry.ready(now), first.tag, 0, now)) {
            break;
        }
        line.bytes -= parked_size_of(first.entry.transit);
        parked_ids_.erase(first.tag.answer);
    }
    if (line.hold.is_on()) {
        Backpressure& backpressure = peers_.outlet().backpressure();
        line.bytes < peers_.options().terminal.queue ? backpressure.end_hold(line.hold, now)
                                                     : backpressure.renew_hold(line.hold, now);
    }
}

void OutcomeGate::turn(bool is_beat, base::Instant now) {
    retry_at_ = base::never;
    for (auto& [receiver, line] : lines_) {
        advance(line, now);
        for (std::size_t i = 0; is_beat && i < line.outcomes.size(); ++i) {
            const auto& [entry, tag] = line.outcomes[i];
            for (const JobPeer& peer :
                 {sender_of(entry.transit), JobPeer{tag.owner, entry.transit.is_protected}}) {
                peers_.post(peer, {JobNote::Verb::parked, tag.answer}, now);
            }
        }
    }
    std::erase_if(lines_, [](const auto& one) { return one.second.outcomes.empty(); });
}

void OutcomeGate::stop(base::Instant now) {
    is_stopped_ = true;
    turn(false, now);
}

bool OutcomeGate::on_refused(const Transit& outcome, Refusal refusal, std::string_view why,
                             base::Instant now) {
    const std::string_view receiver = envelope::split_address(outcome.view.destination).service;
    const bool is_absent = refusal == Refusal::no_route || refusal == Refusal::no_instance;
    if (is_absent && receiver.starts_with(envelope::client_prefix) &&
        !peers_.availability().awaits({receiver, {}}, now)) {
        return false;  // the caller has ended, which concludes its job
    }
    const bool is_temporary = is_absent || refusal == Refusal::overloaded;
    reply_.verb = is_temporary ? JobNote::Verb::refused : JobNote::Verb::rejected;
    reply_.text = why;
    return is_temporary;
}

}  // namespace jetway::router
