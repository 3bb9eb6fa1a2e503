#include "router/jobs/kept_answers.h"

#include <algorithm>

namespace jetway::router {

namespace {

// In limits.queue.
constexpr std::size_t answer_queues_of_one_owner = 4;
constexpr std::size_t answer_queues_of_all = 8;

std::size_t kept_size_of(const KeptAnswer& answer) {
    return sizeof(KeptAnswer) + answer.body->size();
}

void forget_receiver(KeptAnswer& answer) {
    answer.machine.clear();
    answer.is_released = answer.may_have_arrived = answer.is_parked = false;
    answer.cut_off_since = answer.release_deadline = base::never;
}

}  // namespace

void KeptAnswers::keep(KeptAnswer answer, const Transit& transit, base::Instant now) {
    answer.body = std::make_shared<base::Bytes>(transit.body.begin(), transit.body.end());
    answer.flags = transit.flags;
    answer.hops = transit.hops;
    answer.from = transit.from;
    answer.span = transit.span;
    answer.is_protected = answer.is_protected || transit.is_protected;
    answer.may_have_arrived = !answer.machine.empty();
    answer.kept_at = now;
    const JobId id = answer.tag.answer;
    drop(id, now);
    put(std::move(answer));
    KeptAnswer& kept = answers_.at(id);
    advance(kept, now);
    if (has_unknown_receiver(kept, now)) {
        give_up(kept, now);
    }
}

void KeptAnswers::keep_error(KeptAnswer answer, std::string_view to, base::ByteView id,
                             const envelope::ErrorFields& error, base::Instant now) {
    const std::string source = envelope::make_address("router", peers_.options().machine);
    const envelope::EnvelopeFields fields{
        .source = source, .destination = to, .in_reply_to = id, .error = &error};
    base::Bytes body;
    envelope::append_envelope(body, fields);
    ++counters_.originated;
    Transit transit{.hops = peers_.options().hop_limit, .body = body};
    keep(std::move(answer), transit, now);
}

void KeptAnswers::put(KeptAnswer answer) {
    bytes_ += kept_size_of(answer);
    bytes_by_pool_.add(answer.service, kept_size_of(answer));
    bytes_by_caller_.add(envelope::make_address(answer.service, answer.tag.owner),
                         kept_size_of(answer));
    uncounted_ += answer.is_counted ? 0 : 1;
    const JobId id = answer.tag.answer;
    answers_.emplace(id, std::move(answer));
}

std::optional<KeptAnswer> KeptAnswers::take(JobId id) {
    auto node = answers_.extract(id);
    if (node.empty()) {
        return std::nullopt;
    }
    KeptAnswer& answer = node.mapped();
    bytes_ -= kept_size_of(answer);
    bytes_by_pool_.remove(answer.service, kept_size_of(answer));
    bytes_by_caller_.remove(envelope::make_address(answer.service, answer.tag.owner),
                            kept_size_of(answer));
    uncounted_ -= answer.is_counted ? 0 : 1;
    return std::move(answer);
}

void KeptAnswers::drop(JobId id, base::Instant now) {
    if (const std::optional<KeptAnswer> answer = take(id); answer && !answer->is_counted) {
        Transit transit = transit_of(*answer, now);
        peers_.outlet().drop_job(transit, Refusal::link_lost, now);
    }
}

const KeptAnswer* KeptAnswers::find(JobId answer) const {
    const auto found = answers_.find(answer);
    return found != answers_.end() ? &found->second : nullptr;
}

bool KeptAnswers::has_room_for(std::string_view owner, std::string_view service) const {
    const std::size_t queue = peers_.options().terminal.queue;
    return bytes_ < answer_queues_of_one_owner * queue ||
           (bytes_by_pool_.of(service) < answer_queues_of_all * queue &&
            bytes_by_caller_.of(envelope::make_address(service, owner)) <
                answer_queues_of_one_owner * queue);
}

bool KeptAnswers::has_spare_room() const {
    return bytes_ < answer_queues_of_all * peers_.options().terminal.queue;
}

Transit KeptAnswers::transit_of(const KeptAnswer& answer, base::Instant now) {
    Transit transit;
    transit.origin = answer.from != 0 ? Origin::service : Origin::self;
    transit.from = answer.from;
    transit.flags = answer.flags;
    transit.hops = answer.hops;
    transit.arrived = now;
    transit.is_protected = answer.is_protected;
    transit.span = answer.span;
    transit.set_body(answer.body);
    return transit;
}

void KeptAnswers::advance(KeptAnswer& answer, base::Instant now) {
    Transit transit = transit_of(answer, now);
    answer.has_known_receiver =
        answer.has_known_receiver || peers_.availability().has_heard_of(transit.view.destination);
    if (!has_receiver(answer, transit, now) || !is_released(answer, transit, now)) {
        return;
    }
    if (now >= answer.send_at) {
        send(answer, transit, now);
    } else if (answer.send_at == base::never && now >= answer.query_at &&
               answer.machine != peers_.options().machine) {
        answer.query_at = now + JobPeers::beat_interval / 2;
        peers_.post(
            {answer.machine, answer.is_protected},
            {JobNote::Verb::query, answer.tag.answer, 0, std::string(JobNote::answer_query)}, now);
    }
}

// An answer that may have arrived stays bound to its machine, until that machine is lost.
bool KeptAnswers::has_receiver(KeptAnswer& answer, Transit& transit, base::Instant now) {
    if (answer.machine.empty() || peers_.is_sound(answer.machine)) {
        if (std::exchange(answer.cut_off_since, base::never) != base::never) {
            answer.is_caller_absent = false;
            if (answer.body->size() < FairQueue::large) {  // it costs no more than a query
                answer.send_at = std::min(answer.send_at, now + JobPeers::beat_interval / 2);
            }
        }
    } else {
        answer.cut_off_since = std::min(answer.cut_off_since, now);
        answer.release_deadline = base::never;
        // That router may have crashed, and a copy can reach its successor before this one knows.
        if (answer.may_have_arrived && answer.tries > 0) {
            transit.flags = answer.flags |= envelope::flag::possible_duplicate;
        }
        const bool has_other = envelope::split_address(transit.view.destination).machine.empty() &&
                               !peers_.is_cut_off_from(transit.view.destination);
        if (has_other && answer.may_have_arrived &&
            now >= answer.cut_off_since + answer.loss_timeout) {
            transit.flags = answer.flags |= envelope::flag::possible_duplicate;
            answer.may_have_arrived = false;
            answer.send_at = now;
        }
        if (has_other && !answer.may_have_arrived) {
            forget_receiver(answer);
        }
    }
    if (answer.machine.empty() && now >= answer.send_at) {
        const JobOutlet::Receiver chosen = peers_.outlet().choose_receiver(transit, now);
        if (chosen.machine != nullptr) {
            answer.machine = chosen.machine->name;
            answer.terminal = chosen.terminal;
        } else {
            answer.refused_since = peers_.is_cut_off_from(transit.view.destination)
                                       ? base::never
                                       : std::min(answer.refused_since, now);
        }
    }
    return peers_.is_reachable(answer.machine);
}

bool KeptAnswers::is_released(KeptAnswer& answer, const Transit& transit, base::Instant now) {
    using enum KeptAnswer::Release;
    if (answer.release == if_several && !answer.may_have_arrived) {
        const ServiceEntry* service = peers_.table().service(transit.view.destination);
        if (service != nullptr && service->is_on_several_machines()) {
            answer.release = needed;
        }
    }
    const ServiceEntry* service = peers_.table().service(answer.service);
    if (answer.tag.owner.empty() && looks_like_alias(transit.view.in_reply_to)) {
        answer.release_timeout = answer.loss_timeout;  // only the owner knows the caller's id
    } else if (answer.tag.owner.empty() && service != nullptr &&
               service->policy->kind != services::Policy::Kind::pool) {
        answer.is_released = true;  // no owner will ask for this answer
    }
    if (answer.release == not_needed || answer.release == if_several || answer.is_released) {
        return true;
    }
    if (answer.release_deadline == base::never) {
        answer.release_deadline = now + answer.release_timeout;
        if (answer.release == needed) {
            peers_.post({answer.tag.owner, answer.is_protected},
                        {JobNote::Verb::finished, answer.tag.answer, 0, answer.machine}, now);
        }
    }
    answer.is_released = now >= answer.release_deadline;
    return answer.is_released;
}

void KeptAnswers::count_use(KeptAnswer& answer) {
    if (std::exchange(answer.is_counted, true)) {
        ++counters_.returned;
    } else {
        --uncounted_;
    }
}

void KeptAnswers::send(KeptAnswer& answer, Transit& transit, base::Instant now) {
    const MachineEntry& machine = *peers_.table().machine(answer.machine);
    count_use(answer);
    answer.send_at = base::never;
    answer.query_at = now + JobPeers::beat_interval / 2;
    answer.is_parked = false;
    ++answer.tries;
    // A router that has crashed no longer knows which outcomes it has passed on.
    const std::uint64_t before = std::exchange(answer.sent_to, machine.incarnation());
    if (answer.may_have_arrived && before != 0 && before != answer.sent_to && !machine.self &&
        (machine.catalog == nullptr || machine.catalog->continues != before)) {
        transit.flags = answer.flags |= envelope::flag::possible_duplicate;
    }
    answer.may_have_arrived = true;
    answer.span = {};
    if (machine.self) {
        transit.job.carriage = Carriage::kept;
        return gate_.deliver(transit, answer.tag, std::exchange(answer.terminal, 0), now);
    }
    std::shared_ptr<base::Bytes> tagged;
    if (transit.body.size() + job_tag_bytes_max <= peers_.options().terminal.max_frame) {
        tagged = std::make_shared<base::Bytes>(with_tag(transit.body, transit.view, answer.tag));
        transit.set_body(tagged);
        answer.transfer = {};
        peers_.choose_carriage(transit, machine, answer.tries - 1);
    } else {  // nobody will confirm it
        transit.flags |= answer.tries > 1 ? envelope::flag::possible_duplicate : 0;
        peers_.post({peers_.options().machine}, {JobNote::Verb::received, answer.tag.answer}, now);
    }
    peers_.outlet().send_job(transit, machine, 0, now);
}

void KeptAnswers::release(JobId id, std::string_view machine, base::Instant now) {
    const auto found = answers_.find(id);
    if (found == answers_.end()) {
        return;
    }
    KeptAnswer& answer = found->second;
    if (machine.empty()) {
        answer.release = KeptAnswer::Release::not_needed;
    } else if (machine == answer.machine) {
        answer.is_released = true;
    }
    advance(answer, now);
}

// Any router on the way can refuse or reject an answer, unless the answer takes a tunnel.
void KeptAnswers::on_note(const JobPeer& from, const JobNote& note, base::Instant now) {
    const auto found = answers_.find(note.id);
    if (found == answers_.end() || (found->second.is_protected && !from.is_protected)) {
        return;
    }
    KeptAnswer& answer = found->second;
    if (note.verb == JobNote::Verb::carried || note.verb == JobNote::Verb::parked) {
        answer.transfer.on_carried();
        answer.query_at = now + Transfer::report_timeout;
        answer.is_parked = note.verb == JobNote::Verb::parked;
    } else if (note.verb == JobNote::Verb::absent) {
        if (answer.send_at == base::never && answer.transfer.on_absent(now)) {
            answer.send_at = now;
            advance(answer, now);
        }
    } else if (note.verb == JobNote::Verb::rejected && !answer.is_protected &&
               peers_.protects({answer.service, transit_of(answer, now).view.destination})) {
        answer.is_protected = true;  // the rule came while it was on its way
        on_bounced(note.id, now);

    } else if (note.verb != JobNote::Verb::refused) {
        const std::string receiver = answer.machine;
        drop(note.id, now);
        on_ended_(note.id, note.text, receiver, now);
    } else if (from.machine != answer.machine) {
        on_bounced(note.id, now);
    } else {
        forget_receiver(answer);
        answer.refused_since = std::min(answer.refused_since, now);
        answer.send_at =
            now + std::min((now - answer.refused_since) / 4, Availability::reunion_timeout);
    }
}

void KeptAnswers::on_bounced(JobId id, base::Instant now) {
    if (const auto found = answers_.find(id); found != answers_.end()) {
        found->second.send_at = std::min(found->second.send_at, now + JobPeers::beat_interval / 2);
    }
}

void KeptAnswers::give_up(KeptAnswer& answer, base::Instant now) {
    Transit transit = transit_of(answer, now);
    const std::string why =
        "`" + std::string(transit.view.destination) + "` did not take it in time";
    const JobId id = answer.tag.answer;
    count_use(answer);
    const bool is_listed =
        peers_.table().service(envelope::split_address(transit.view.destination).service) !=
        nullptr;
    peers_.outlet().refuse_job(transit, is_listed ? Refusal::no_instance : Refusal::no_route, why,
                               now);
    drop(id, now);
    on_ended_(id, why, {}, now);
}

// A receiver that is drained or has ended will probably be back. A misspelt one will not.
bool KeptAnswers::has_unknown_receiver(const KeptAnswer& answer, base::Instant now) const {
    return !answer.has_known_receiver && answer.machine.empty() &&
           answer.refused_since <=
               (has_room_for(answer.tag.owner, answer.service) ? now - answer.loss_timeout : now);
}

bool KeptAnswers::has_one_under_way() const {
    return std::ranges::any_of(answers_, [](const auto& one) {
        const KeptAnswer& answer = one.second;
        return answer.refused_since == base::never && !answer.is_parked && !answer.is_caller_absent;
    });
}

bool KeptAnswers::is_sending_large() const {
    return std::ranges::any_of(answers_, [this](const auto& one) {
        const KeptAnswer& answer = one.second;
        return answer.body->size() >= FairQueue::large && answer.refused_since == base::never &&
               !answer.is_parked && peers_.is_sound(answer.machine);
    });
}

void KeptAnswers::review(base::Instant now) {
    for (auto next = answers_.begin(); next != answers_.end();) {
        KeptAnswer& answer = (next++)->second;
        if (now - answer.kept_at >= std::max(JobPeers::absence_max, answer.loss_timeout) ||
            has_unknown_receiver(answer, now)) {
            give_up(answer, now);
        } else {
            advance(answer, now);
        }
    }
}

void KeptAnswers::stop() {
    counters_.handed_over += std::exchange(uncounted_, 0);
    for (auto& [id, answer] : answers_) {
        answer.is_counted = true;
    }
}

std::vector<KeptAnswer> KeptAnswers::store() const {
    std::vector<KeptAnswer> all;
    all.reserve(answers_.size());
    for (const auto& [id, answer] : answers_) {
        all.push_back(answer);
    }
    return all;
}

}  // namespace jetway::router
