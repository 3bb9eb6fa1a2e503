#include "router/outbox/queue.h"

#include "envelope/packer.h"
#include "router/outbox/verdict.h"

namespace jetway::router::outbox {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::uint64_t trial_failures_max = 5;
constexpr std::uint64_t pause_doublings_max = 9;
constexpr unsigned vain_doublings_max = 7;
constexpr base::Duration flow_silence_max = seconds(2);
constexpr base::Duration idle_round_lifetime =
    seconds(90);  // 0.6.0 forgets a flow after two minutes
constexpr base::Duration room_interval = milliseconds(10);
constexpr base::Duration rules_interval = milliseconds(50);
constexpr std::size_t window_bytes_min = std::size_t{16} << 10U;
constexpr std::size_t window_bytes_max = std::size_t{2} << 20U;
constexpr std::size_t all_windows_bytes = std::size_t{16} << 20U;
constexpr Serial headroom_min = 64;
constexpr Serial round_length_max = Serial{1} << 30U;

}  // namespace

Queue::Queue(QueueParts& parts, QueueRecord record)
    : of_(parts),
      record_(std::move(record)),
      window_(record_.first),
      round_(record_.flow != 0 ? Round::suspended : Round::none),
      back_at_(record_.stocks.count() > 0 ? base::never : base::Instant{}) {
    record_.reach = std::min(record_.reach, record_.next - 1);
#ifndef JETWAY_WITHOUT_RESTORED_MARKS  // a test build with this bug: the simulator must find it
    record_.marked_to = std::max(record_.marked_to, record_.reach);
#endif
}

QueueRecord Queue::record() const {
    QueueRecord record = record_;
    record.first = record_.stocks[Shelf::waiting].count > 0 ? first() : record_.next;
    return record;
}

Why Queue::why(base::Instant now) const {
    if (record_.stocks[Shelf::waiting].count == 0 || window_.under_way() > 0) {
        return {};
    }
    if (now >= paused_until_) {
        const Message* first = window_.front();
        if (why_.code.empty() || first == nullptr || first->letter.error != nullptr) {
            return why_;
        }
        Transit transit = transit_of(*first, now);  // the reason can name a time
        return way_of(transit, now).why;
    }
    const auto left = std::chrono::ceil<seconds>(paused_until_ - now).count();
    return {failure_.code, failure_.message + "; next try in " + std::to_string(left) + " s"};
}

// --- Messages come and go

void Queue::append(Shelf shelf, const Letter& letter) {
    if (shelf == Shelf::waiting && record_.stocks[shelf].count == 0) {
        record_.oldest_at = letter.stored_at;
    }
    of_.changes.put(record_, shelf, record_.next++, letter);
}

void Queue::remove(Shelf shelf, Serial serial, std::size_t size) {
    of_.changes.erase(record_, shelf, serial, size);
    if (shelf == Shelf::waiting) {
        await_commit();
        if (Message* message = window_.find(serial)) {
            window_.remove(*message);
        }
    }
}

void Queue::bury(Message& message, envelope::SharedError error, base::Instant now) {
    Letter& letter = message.letter;
    letter.is_marked = letter.is_marked || message.serial <= record_.marked_to ||
                       (message.serial <= record_.reach && round_ >= Round::suspended);
    letter.died_at = of_.clock(now);
    letter.error = std::move(error);
    auto& [count, last_error] = of_.deaths[record_.destination];
    ++count;
    last_error = letter.error;
    of_.changes.erase(record_, Shelf::waiting, message.serial, message.size);
    of_.changes.put(record_, Shelf::dead, message.serial, letter);
    window_.remove(message);
}

// Returns true if the message may not be sent, and has left the window.
bool Queue::bury_if_due(Message& message, base::Instant now) {
    const Letter& letter = message.letter;
    const bool has_expired = letter.expires_at != 0 && of_.clock(now) >= letter.expires_at;
    if (letter.error == nullptr && !has_expired && message.serial > record_.condemned_to) {
        return false;
    }
    if (message.lacks_data) {
        window_.reset(message.serial);
        return true;
    }
    const std::string& here = of_.forwarding.options.machine;
    bury(message,
         letter.error != nullptr ? letter.error
         : has_expired
             ? envelope::shared_error({"expired", "it has expired in the outbox", here, {}})
             : envelope::shared_error({"forbidden", "its machine is revoked", here, {}}),
         now);
    await_commit();
    return true;
}

void Queue::on_fate(Serial serial, const envelope::Fate& fate, base::Instant now) {
    Message* message = window_.find(serial);
    if (message == nullptr || message->state != Message::State::under_way) {
        return;
    }
    used_at_ = now;
    const Verdict verdict = verdict_on(fate);
    if (verdict == Verdict::handled) {
        handled_to_ = std::max(handled_to_, serial);
        record_.pauses = vain_rounds_ = 0;
        of_.changes.erase(record_, Shelf::waiting, serial, message->size);
        return window_.remove(*message);
    }
    if (verdict == Verdict::hopeless ||
        (verdict == Verdict::failure && serial <= record_.trial_to &&
         record_.failures + 1 >= trial_failures_max)) {
        message->letter.is_marked = message->letter.is_marked || may_have_run(fate);
        record_.pauses = serial < handled_to_ ? 0 : record_.pauses;  // the service works
        return bury(*message, fate.error, now);
    }
    record_.marked_to = std::max(record_.marked_to, may_have_run(fate) ? serial : 0);
    const bool is_failure = verdict == Verdict::failure;
    if (!course_.has_failure && (is_failure || course_.returned_from == serials_end)) {
        failure_ = fate.error == nullptr ? Why{"no-instance", "its instance has ended"}
                   : is_failure ? Why{"failing", fate.error->code + ": " + fate.error->message}
                                : Why{fate.error->code, fate.error->message};
    }
    course_.returned_from = std::min(course_.returned_from, serial);
    course_.has_failure = course_.has_failure || is_failure;
    course_.has_crash = course_.has_crash || (is_failure && fate.error->code == "link-lost");
    course_.is_ending = true;
    window_.remove(*message);
}

// --- Rounds

void Queue::await_commit() {
    of_.changes.touch(record_.id);
    awaited_ = of_.changes.hurry();
    committed_reach_ = 0;
}

void Queue::enter(Round round) {
    const auto weight = [](Round one) {
        return one == Round::none || one == Round::suspended ? 0U : 1U;
    };
    of_.rounds = of_.rounds + weight(round) - weight(round_);
    round_ = round;
    silent_since_ = replaced_since_ = base::never;
}

void Queue::suspend(base::Instant now) {
    if (flow_ == nullptr) {
        return;
    }
    if (round_ == Round::flow) {
        record_.reach = course_.sent_to;
    }
    of_.forwarding.delivery.outflows().end_kept(*std::exchange(flow_, nullptr), false, now);
    window_.reset(first());
    course_ = {};
    is_resting_ = true;
    back_at_ = base::never;
    enter(Round::suspended);
    await_commit();
}

void Queue::condemn(base::Instant now) {
    suspend(now);
    record_.condemned_to = record_.next - 1;
    await_commit();
}

void Queue::stop() {
    if (round_ == Round::flow || round_ == Round::jobs) {
        record_.reach = course_.sent_to;
        await_commit();
    }
}

void Queue::abandon(base::Instant now) {
    suspend(now);
    for (const Message* one = window_.from(0); one != nullptr;
         one = window_.from(one->serial + 1)) {
        if (one->state == Message::State::under_way) {
            of_.inherited[{record_.id, one->serial}] = false;
        }
    }
    enter(Round::none);
}

void Queue::watch_flow(base::Instant now) {
    const MachineEntry* machine = of_.forwarding.table().machine(record_.machine);
    if (machine != nullptr && machine->reachable() && machine->is_sound()) {
        silent_since_ = base::never;
        course_.is_ending = course_.is_ending || flow_->is_closed || flow_->is_cut ||
                            flow_->incarnation != machine->incarnation();
        return;
    }
    silent_since_ = std::min(silent_since_, now);
    if (now >= silent_since_ + flow_silence_max) {
        return suspend(now);
    }
    wake_at(silent_since_ + flow_silence_max);
}

bool Queue::is_round_over(base::Instant now) {
    if (round_ == Round::none || window_.under_way() > 0) {
        return false;
    }
    if (round_ == Round::flow || round_ == Round::jobs) {
        wake_at(now < used_at_ + idle_round_lifetime ? used_at_ + idle_round_lifetime
                                                     : base::never);
        return course_.is_ending || now >= used_at_ + idle_round_lifetime;
    }
    if (flow_ != nullptr && flow_->is_abandoned) {
        record_.marked_to = std::max(record_.marked_to, record_.reach);
        return true;
    }
    return window_.first() > record_.reach;
}

// A failure that later messages have overtaken lies with its message. Several of those share a trial,
// so that they block the queue no longer than one does.
void Queue::pause(base::Instant now) {
    if (!course_.has_failure) {
        const unsigned doublings = std::min(vain_rounds_, vain_doublings_max);
        paused_until_ = vain_rounds_++ == 0 ? now : now + milliseconds(100) * (1U << doublings);
        return;
    }
    const Serial first = course_.returned_from;
    if (record_.trial_to < first || (course_.has_crash && record_.trial_to > first)) {
        record_.trial_to = std::max(first, course_.has_crash ? 0 : handled_to_);
        record_.failures = 0;
    } else {
        ++record_.failures;
        record_.trial_to = std::min(record_.trial_to, course_.sent_to);  // the rest wasn't tried
    }
    paused_until_ = now + seconds(1) * (1U << std::min(record_.pauses++, pause_doublings_max));
}

void Queue::end_round(base::Instant now) {
    if (flow_ != nullptr) {
        of_.retired.emplace_back(of_.changes.next(), std::exchange(flow_, nullptr));
    }
    if (course_.returned_from != serials_end) {
        pause(now);
        window_.reset(first());
        is_resting_ = true;
    }
    course_ = {};
    record_.flow = record_.reach = committed_reach_ = 0;
    record_.machine.clear();
    of_.changes.touch(record_.id);
    enter(Round::none);
}

void Queue::begin_round(const Way& way, Transit& message, Serial serial, base::Instant now) {
    Forwarding& forwarding = of_.forwarding;
    const bool is_resumed = round_ == Round::suspended;
    enter(is_resumed ? Round::resumed : way.machine != nullptr ? Round::flow : Round::jobs);
    used_at_ = now;
    if (way.machine == nullptr) {
        return;
    }
    if (!is_resumed) {
        forwarding.clearance.note_choice(message.view, forwarding.find(message),
                                         forwarding.delivery_outlet.choose(message, nullptr, now),
                                         true, now);
        record_.flow = forwarding.delivery.outflow_table().new_id(*way.machine);
        record_.machine = way.machine->name;
        record_.base = serial - 1;
        record_.reach = committed_reach_ = 0;
        record_.is_protected = way.is_protected;
        record_.was_plain = !way.is_protected;
        opened_at_ = now;
    }
    flow_ = &forwarding.delivery.outflows().open_kept(record_.flow, of_.source, record_.destination,
                                                      *way.machine, now);
    flow_->is_resumed = is_resumed;
    flow_->is_protected = record_.is_protected;
    flow_->was_plain = record_.was_plain;
    flow_->opened_at = std::min(opened_at_, now);
}

// --- Sending

// The reach runs ahead, so that the commit of a new message usually covers it.
bool Queue::is_within_reach(Serial serial) {
    const Serial last = window_.read_from() - 1;
    const Serial headroom = std::clamp<Serial>(2 * window_.size(), headroom_min, Window::count_max);
    if (round_ != Round::resumed && of_.changes.is_committed(awaited_) &&
        record_.reach < last + headroom / 2) {
        record_.reach = last + headroom;
        awaited_ = of_.changes.next();
        of_.changes.touch(record_.id);
    }
    if (serial > committed_reach_ && awaited_ == of_.changes.next()) {
        of_.changes.hurry();
    }
    return serial <= committed_reach_;
}

bool Queue::awaits_rules(const Way& way, base::Instant now) {
    back_at_ = std::min(back_at_, now);
    if ((way.machine == nullptr || !way.machine->self) && of_.ways.awaits_rules(back_at_, now)) {
        wake_at(now + rules_interval);
        return true;
    }
    back_at_ = {};
    return false;
}

// Returns false if the round in doubt is given up, so that another machine gets its messages.
bool Queue::may_resume(Transit& message, const Way& way, base::Instant now) {
    const auto delay =
        way.is_open() ? std::nullopt : of_.ways.failover_delay(message, record_.machine, now);
    replaced_since_ = delay ? std::min(replaced_since_, now) : base::never;
    if (delay && now < replaced_since_ + *delay) {
        wake_at(replaced_since_ + *delay);
    }
    return !delay || now < replaced_since_ + *delay;
}

// `echo` drops the answer of a job that nobody wants. Between routers, a job's flag marks a copy of one
// attempt, so `attempt` carries the mark to the worker's router.
void Queue::send_job(Transit& message, Serial serial, base::Instant now) {
    auto body = std::make_shared<base::Bytes>();
    envelope::Packer packer(*body);
    const bool is_hairpin = !message.view.reply_to.empty();
    const bool is_marked = std::exchange(message.flags, 0) != 0;
    packer.map(std::size_t{message.view.entries} + (is_hairpin ? 0 : 2) + (is_marked ? 1 : 0));
    if (is_marked) {
        packer.text("attempt").number(2);
    }
    if (!is_hairpin) {
        packer.text("replyTo").text("echo").text("id").number(serial);
    }
    packer.raw(message.body.subspan(message.view.first_entry));
    message.set_body(body);
    ++of_.forwarding.counters.originated;
    DeliveryOutlet& outlet = of_.forwarding.delivery_outlet;
    outlet.send_as(message, outlet.choose(message, nullptr, now), now);
}

Transit Queue::transit_of(const Message& message, base::Instant now) const {
    const bool is_marked = message.letter.is_marked || message.serial <= record_.marked_to;
    Transit transit{.flags = is_marked ? envelope::flag::possible_duplicate : std::uint8_t{0},
                    .hops = of_.forwarding.options.hop_limit,
                    .body = message.letter.envelope,
                    .arrived = now};
    transit.delivery.report_to = {record_.id, message.serial, ReportTo::Kind::keeper};
    transit.parse();
    return transit;
}

Way Queue::way_of(Transit& message, base::Instant now) const {
    return round_ >= Round::suspended ? of_.ways.back_to(message, record_.machine, now)
                                      : of_.ways.find(message, record_.machine, now);
}

// A program can restore a flow for a killed router only if it has got every number. So only a trial,
// whose messages must stay together, may have gaps.
bool Queue::fits_round(const Way& way, Serial serial) const {
    const Serial number = serial - record_.base;
    return way.is_open() && (way.machine != nullptr ? way.machine->name : "") == record_.machine &&
           (flow_ == nullptr ||
            (way.is_protected == flow_->is_protected && number <= round_length_max &&
             (number == course_.sent + 1 || serial <= record_.trial_to)));
}

// Returns true if the next message may follow.
bool Queue::send(Message& message, base::Instant now) {
    const Serial serial = message.serial;
    const bool is_in_doubt = round_ >= Round::suspended;
    Transit transit = transit_of(message, now);
    const Way way = way_of(transit, now);
    if (round_ == Round::suspended && !may_resume(transit, way, now)) {
        record_.marked_to = std::max(record_.marked_to, record_.reach);
        end_round(now);
        return true;
    }
    why_ = way.why;
    if (!way.is_open()) {
        back_at_ = why_.code == "no-instance" ? back_at_ : base::never;
    }
    const bool has_round = round_ != Round::none && round_ != Round::suspended;
    if (has_round && !is_in_doubt && !fits_round(way, serial)) {
        course_.is_ending = true;
        return false;
    }
    if (is_in_doubt && way.is_open() && way.is_protected && !record_.is_protected) {
        record_.is_protected = true;
        suspend(now);
        await_commit();
        return false;
    }
    if (!way.is_open() || (!has_round && awaits_rules(way, now))) {
        return false;
    }
    is_resting_ = false;
    if (message.lacks_data) {
        window_.reset(serial);
        return false;
    }
    if (!has_round) {
        begin_round(way, transit, serial, now);
    }
    if (!is_within_reach(serial) || (!is_in_doubt && window_.under_way() >= way.window)) {
        return false;
    }
    if (round_ == Round::flow &&
        (flow_->resend_from != 0 || !of_.ways.has_room(transit, *way.machine, now))) {
        wake_at(now + room_interval);
        return false;
    }
    window_.begin(message);
    course_.sent_to = serial;
    ++course_.sent;
    if (flow_ == nullptr) {
        send_job(transit, serial, now);
    } else {
        transit.delivery.order = serial;
        of_.forwarding.delivery.outflows().send_kept(*flow_,
                                                     static_cast<FlowNumber>(serial - record_.base),
                                                     kept_of(transit, now), transit.body, now);
    }
    return true;
}

// Returns true if the farm has had the message since before the queue was loaded.
bool Queue::adopt(Message& message) {
    const auto job = of_.inherited.extract({record_.id, message.serial});
    if (job && job.mapped()) {
        remove(Shelf::waiting, message.serial, message.size);
    } else if (job) {
        if (round_ == Round::none) {
            enter(Round::jobs);
        }
        course_.sent_to = message.serial;
        window_.begin(message);
    }
    return !job.empty();
}

void Queue::rest(const Message& first) {
    if (first.letter.expires_at != 0) {
        wake_at(of_.epoch + milliseconds(first.letter.expires_at));
    }
    if (round_ == Round::none || round_ == Round::suspended) {
        is_resting_ = true;
        window_.shrink();
    }
}

void Queue::feed(base::Instant now) {
    while (Message* message = window_.from(course_.sent_to + 1)) {
        const bool is_in_doubt = round_ >= Round::suspended;
        if (is_in_doubt
                ? message->serial > record_.reach || (flow_ != nullptr && flow_->is_abandoned)
                : course_.is_ending) {
            return;
        }
        if (adopt(*message) || bury_if_due(*message, now)) {
            continue;
        }
        if (first() > record_.trial_to) {
            record_.trial_to = record_.failures = 0;
        }
        if (now < paused_until_) {
            wake_at(paused_until_);
            return rest(*message);
        }
        if (!is_in_doubt && record_.trial_to != 0 && message->serial > record_.trial_to) {
            return;
        }
        if (!send(*message, now)) {
            const Message* first = window_.from(0);
            return first != nullptr && !why_.code.empty() && window_.under_way() == 0 ? rest(*first)
                                                                                      : void();
        }
    }
}

base::Instant Queue::turn(base::Instant now) {
    due_ = base::never;
    if (of_.changes.is_committed(awaited_)) {
        committed_reach_ = record_.reach;
    }
    if (flow_ != nullptr) {
        watch_flow(now);
    }
    for (bool goes_on = true; goes_on;) {
        if (is_round_over(now)) {
            end_round(now);
        }
        if (!of_.is_stopping) {
            feed(now);
        }
        goes_on = is_round_over(now);
    }
    if (const Message* first = window_.from(0);
        first != nullptr && first->serial < course_.returned_from) {
        record_.oldest_at = first->letter.stored_at;
    }
    return due_;
}

std::optional<Read> Queue::next_read() const {
    const bool wants_more =
        round_ == Round::resumed ? window_.read_from() <= record_.reach : !course_.is_ending;
    if (of_.is_stopping || !wants_more || (is_resting_ && window_.size() > 0)) {
        return std::nullopt;
    }
    const std::size_t share =
        std::min({all_windows_bytes / std::max<std::size_t>(of_.rounds, 1),
                  of_.forwarding.options.terminal.queue / 2, window_bytes_max});
    return window_.next_read(record_, std::max(is_resting_ ? 0 : share, window_bytes_min));
}

}  // namespace jetway::router::outbox
