#include "router/jobs/job_keeper.h"

#include <algorithm>

namespace jetway::router {

namespace {

bool is_temporary_on_the_way(const Transit& transit, Refusal refusal) {
    return refusal == Refusal::no_route || refusal == Refusal::no_instance ||
           refusal == Refusal::link_lost || refusal == Refusal::overloaded ||
           refusal == Refusal::timeout || transit.is_possible_duplicate();
}

std::string source_machine_of(const envelope::EnvelopeView& view) {
    return std::string(envelope::split_address(view.source).machine);
}

}  // namespace

JobKeeper::JobKeeper(JobPeers peers, const ConnectionTable& connections, PoolJobs& running,
                     Counters& counters, JobAttempts::Cancel cancel, base::Instant now)
    : peers_(std::move(peers)),
      answers_(peers_, gate_, counters, std::bind_front(&JobAttempts::on_ended, &attempts_)),
      owned_(peers_, answers_, connections, gate_.concluded(), gate_.fates()),
      attempts_(peers_, answers_, running, std::move(cancel), now) {}

bool JobKeeper::on_tagged(Transit& transit, std::shared_ptr<base::Bytes>& body, base::Instant now) {
    const std::optional<JobTicket> ticket = read_ticket(transit.body, transit.view);
    const std::optional<OutcomeTag> tag = read_outcome_tag(transit.body, transit.view);
    body = std::make_shared<base::Bytes>(without_tag(transit.body, transit.view));
    transit.set_body(body);
    const envelope::AccessRules& access = peers_.options().access;
    if (ticket && ticket->is_open && !access.is_confined &&
        access.limits_of(envelope::split_address(transit.view.source).machine) == nullptr) {
        transit.is_protected = false;
        transit.trust = Trust::link;
    }
    const envelope::Address to = envelope::split_address(transit.view.destination);
    if ((!ticket && !tag) || to.everywhere() || to.service == "router" || transit.dry() ||
        has_job_tag(transit.body, transit.view) ||
        transit.view.source.size() > envelope::max_address ||
        source_machine_of(transit.view) == peers_.options().machine) {
        peers_.outlet().refuse_job(transit, Refusal::bad_envelope, "`jetway:job` is malformed",
                                   now);
    } else if (tag) {
        // The worker's router has restarted, and no longer knows that it was told to forget the job.
        if (tag->owner.empty() &&
            gate_.concluded().contains(
                envelope::RequestKey(transit.view.destination, transit.view.in_reply_to).hash())) {
            gate_.concluded().add(tag->job);
        }
        owned_.on_answer(tag->job, transit.body.size());
        gate_.deliver(transit, *tag, 0, now);
    } else if (attempts_.admit(transit, *ticket, now)) {
        return true;
    } else {
        peers_.outlet().drop_job(transit, Refusal::link_lost, now);
    }
    return false;
}

void JobKeeper::on_note(const JobPeer& from, const JobNote& note, base::Instant now) {
    using enum JobNote::Verb;
    has_heard_ = true;
    const KeptAnswer* answer = note.verb == absent ? answers_.find(note.id) : nullptr;
    if (note.verb == inquire) {
        gate_.fates().on_inquiry(note.id, from, now);
    } else if (note.verb <= disown) {
        if (!attempts_.all().contains(note.id) && note.text != JobNote::answer_query) {
            announced_.push_back({from.machine, note.id, note.text,
                                  note.verb == query || note.verb == cancel, note.grant});
        }
        attempts_.on_note(from, note, now);
    } else if ((note.verb >= received && note.verb <= rejected) ||
               (answer != nullptr && answer->machine == from.machine)) {
        answers_.on_note(from, note, now);
    } else {
        if (note.verb >= carried) {
            answers_.on_note(from, note, now);
        }
        owned_.on_note(from, note, now);
    }
}

bool JobKeeper::on_carried(base::ByteView body, base::Instant now) {
    envelope::EnvelopeView view;
    if (envelope::read_envelope(body, view) != nullptr || !has_job_tag(body, view)) {
        return true;
    }
    const std::optional<JobTicket> ticket = read_ticket(body, view);
    const JobId id =
        ticket ? ticket->attempt : read_outcome_tag(body, view).value_or(OutcomeTag{}).answer;
    const JobPeer sender{source_machine_of(view)};
    peers_.post(sender, {JobNote::Verb::carried, id}, now);
    return sender.machine != peers_.options().machine || owned_.attempts().contains(id) ||
           answers_.find(id) != nullptr;
}

bool JobKeeper::on_notes(const Transit& notice, base::Instant now) {
    bool has_taken_all = true;
    const JobPeer from{source_machine_of(notice.view), notice.trust == Trust::tunnel};
    if (envelope::valid_name(from.machine) && from.machine != peers_.options().machine) {
        for (const JobNote& note : read_notes(notice.view.data)) {
            on_note(from, note, now);
            if (note.verb == JobNote::Verb::search && !attempts_.all().contains(note.id)) {
                has_taken_all = false;
            }
        }
    }
    return has_taken_all;
}

void JobKeeper::on_untagged_answer(const Transit& answer, base::Instant now) {
    const JobId id = owned_.jobs().empty()
                         ? 0
                         : owned_.find_running({answer.view.destination, answer.view.in_reply_to});
    if (id == 0) {
        return;
    }
    const SentAttempt& attempt = owned_.attempts().at(owned_.jobs().at(id).attempt);
    const JobPeer sender{source_machine_of(answer.view), answer.trust == Trust::tunnel};
    if (!attempt.request.is_hairpin() &&
        sender.speaks_for(attempt.machine, attempt.request.is_protected)) {
        owned_.end(id, now);
    }
}

void JobKeeper::fail_for_owner(const PoolJob& job, const envelope::ErrorFields& error,
                               base::Instant now) {
    answers_.keep_error({.tag = {job.job_id, peers_.new_id(), job.machine},
                         .service = job.service,
                         .is_protected = job.is_protected,
                         .loss_timeout = peers_.loss_timeout(nullptr)},
                        job.answer_to, job.id, error, now);
}

void JobKeeper::on_timed_out(const envelope::RequestKey& request) {
    if (const JobId job = owned_.find_running(request); job != 0) {
        owned_.on_timed_out(job);
        gate_.concluded().add(job);
    }
}

bool JobKeeper::absorbs(const Transit& transit, Refusal refusal, std::string_view why,
                        base::Instant now) {
    if (transit.job.role == JobRole::outcome) {
        return gate_.on_refused(transit, refusal, why, now);
    }
    if (transit.job.role == JobRole::attempt) {
        if (refusal == Refusal::no_instance) {
            attempts_.on_returned(transit.job.id, now);
        }
        return refusal == Refusal::no_instance || !attempts_.all().contains(transit.job.id);
    }
    const JobPeer sender{source_machine_of(transit.view)};
    const bool is_temporary = is_temporary_on_the_way(transit, refusal);
    if (const std::optional<JobTicket> ticket = read_ticket(transit.body, transit.view)) {
        owned_.on_bounced(ticket->attempt);
        if (transit.trust == Trust::link && sender.machine != peers_.options().machine) {
            peers_.post(sender, {JobNote::Verb::absent, ticket->attempt}, now);
        }
        // A job that was let out before has lost its tunnel, as when its worker's machine is revoked.
        const auto own = owned_.jobs().find(ticket->job);
        return is_temporary ||
               (refusal == Refusal::forbidden && own != owned_.jobs().end() &&
                own->second.sent_at < now && own->second.lost_workers.size() < own->second.reruns);
    }
    const std::optional<OutcomeTag> tag = read_outcome_tag(transit.body, transit.view);
    const bool is_own = sender.machine == peers_.options().machine;
    if (tag && is_own && (is_temporary || transit.trust != Trust::local)) {
        answers_.on_bounced(tag->answer, now);
    } else if (tag) {
        peers_.post(sender,
                    {is_temporary ? JobNote::Verb::refused : JobNote::Verb::rejected, tag->answer,
                     0, std::string(why)},
                    now);
    }
    return tag && is_temporary;
}

bool JobKeeper::take_error(const Transit& transit, std::string_view to,
                           envelope::ErrorFields& error, base::Instant now) {
    const std::optional<JobTicket> ticket = read_ticket(transit.body, transit.view);
    std::optional<KeptAnswer> outcome;
    base::ByteView id = transit.view.id;
    bool is_followed = true;  // another outcome could compete with the error
    if (transit.job.role == JobRole::attempt) {
        outcome = attempts_.on_refused(transit.job.id);
        id = outcome ? base::ByteView(attempts_.all().at(transit.job.id).request.id) : id;
    } else if (transit.job.role == JobRole::owned || ticket) {
        const JobId job = ticket ? ticket->job : transit.job.id;
        is_followed = owned_.jobs().contains(job);
        outcome = {
            .tag = {job, peers_.new_id(), source_machine_of(transit.view)},
            .service = std::string(envelope::split_address(transit.view.destination).service),
            .loss_timeout = peers_.loss_timeout(nullptr)};
        owned_.on_refused(job, *outcome, error, now);
    }
    const bool has_to_travel = ticket || to != transit.view.source;
    if (!outcome || !(is_followed || (has_to_travel && answers_.has_spare_room()))) {
        return false;
    }
    if (to.empty()) {
        attempts_.on_ended(transit.job.id, {}, {}, now);
        return false;
    }
    if (to != transit.view.answer_to()) {  // its sender hears that it is forbidden
        outcome->machine.clear();
    }
    answers_.keep_error(std::move(*outcome), to, id, error, now);
    return true;
}

void JobKeeper::review(base::Instant now) {
    const bool is_beat = now >= beat_at_;
    if (is_beat && now - beat_at_ > 2 * JobPeers::beat_interval) {  // this process was paused
        peers_.on_paused(now);
    }
    beat_at_ = is_beat ? base::never : beat_at_;
    has_changed_ = false;
    has_heard_ = true;
    loss_at_ = owned_.review(is_beat, now);
    attempts_.review(is_beat, now);
    answers_.review(now);
    if (is_beat) {
        gate_.fates().review(now);
    }
}

bool JobKeeper::turn(base::Instant now) {
    gate_.turn(now >= beat_at_, now);
    if (is_stopped_) {
        answers_.stop();
    } else if (has_changed_ || now >= std::min(beat_at_, loss_at_)) {
        review(now);
    }
    while (peers_.has_own()) {
        const JobPeer self{peers_.options().machine, true};
        for (const JobNote& note : peers_.take_own()) {
            on_note(self, note, now);
        }
    }
    if (now >= peers_.flush_at()) {
        peers_.flush(now);
    }
    beat_at_ = is_empty() ? base::never : std::min(beat_at_, now + JobPeers::beat_interval);
    return std::exchange(has_heard_, false);
}

base::Instant JobKeeper::next_deadline() const {
    if (peers_.has_own() || has_heard_) {
        return {};
    }
    if (is_stopped_ || is_empty()) {
        return peers_.flush_at();
    }
    return has_changed_ || beat_at_ == base::never
               ? base::Instant{}
               : std::min({beat_at_, loss_at_, peers_.flush_at(), gate_.next_deadline()});
}

void JobKeeper::stop(base::Instant now) {
    gate_.stop(now);
    is_stopped_ = true;
    turn(now);
    peers_.flush(now);
}

KeptJobs JobKeeper::store() {
    answers_.stop();
    return {peers_.incarnations(), owned_.store(),          attempts_.store(),
            answers_.store(),      gate_.concluded().all(), gate_.fates().store()};
}

void JobKeeper::restore(KeptJobs kept, base::Duration shift, base::Instant now) {
    peers_.set_predecessors(std::move(kept.incarnations));
    owned_.restore(std::move(kept.owned), shift, now);
    attempts_.restore(std::move(kept.attempts), shift, now);
    for (KeptAnswer& answer : kept.answers) {
        answer.kept_at = answer.send_at = now;
        answer.is_counted = true;
        answer.from = answer.terminal = 0;
        if (answer.body != nullptr) {
            answers_.put(std::move(answer));
        }
    }
    gate_.fates().restore(std::move(kept.fates), now);
    for (const JobId id : kept.concluded) {
        gate_.concluded().add(id);
    }
    has_heard_ = true;
}

}  // namespace jetway::router
