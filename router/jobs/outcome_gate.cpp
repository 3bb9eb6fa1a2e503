#include "router/jobs/outcome_gate.h"

namespace jetway::router {

void OutcomeGate::deliver(Transit& outcome, const OutcomeTag& tag, TerminalId terminal,
                          base::Instant now) {
    const JobPeer sender{std::string(envelope::split_address(outcome.view.source).machine),
                         outcome.is_protected};
    reply_ = {JobNote::Verb::received, tag.answer};
    if (concluded_.contains(tag.job)) {
        outcome.needs_no_error = true;
        peers_.outlet().refuse_job(outcome, Refusal::link_lost, "the job has an outcome", now);
    } else {
        outcome.job_role = JobRole::outcome;
        peers_.outlet().deliver_answer(outcome, terminal, now);
    }
    if (reply_.verb == JobNote::Verb::received && tag.job != 0) {
        concluded_.add(tag.job);
        peers_.post({tag.owner, sender.is_protected}, {JobNote::Verb::concluded, tag.job}, now);
    }
    peers_.post(sender, reply_, now);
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
