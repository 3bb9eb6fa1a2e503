#include "router/outbox/outbox.h"

namespace jetway::router::outbox {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::size_t queues_max = 10'000;
constexpr std::uint64_t small_queue_bytes = std::uint64_t{1} << 20U;
constexpr base::Duration lazy_commit_delay = seconds(1);
constexpr base::Duration table_review_interval = milliseconds(100);
constexpr base::Duration death_report_interval = seconds(1);
constexpr base::Duration hanging_disk_time = seconds(10);
constexpr unsigned reopen_doublings_max = 8;
constexpr const char* missing_rows = "some of its rows can't be found";

}  // namespace

Outbox::Outbox(Forwarding& forwarding, const MeshRecords& records,
               std::vector<base::Report>& reports, std::uint64_t secret)
    : parts_{forwarding, Ways(forwarding, records),
             std::string(envelope::keeper_prefix) + forwarding.options.machine},
      reports_(reports),
      intake_(parts_, secret) {
    forwarding.delivery.attach(*this);
}

// --- Messages come

std::uint64_t Outbox::capacity() const {
    const std::uint64_t size = parts_.forwarding.options.outbox_size;
    const std::uint64_t room = room_ - std::min<std::uint64_t>(room_, parts_.changes.bytes());
    return is_open_ ? std::min(size, totals().bytes() + std::min(size, room)) : size;
}

Queue* Outbox::find_or_add(const std::string& destination) {
    if (const auto known = ids_.find(destination); known != ids_.end()) {
        return &queues_.at(known->second);
    }
    if (queues_.size() >= queues_max) {
        return nullptr;
    }
    QueueId id = first_queue;
    for (auto one = queues_.begin(); one != queues_.end() && one->first == id; ++one) {
        ++id;
    }
    ids_[destination] = id;
    const QueueRecord record{
        .id = id, .destination = destination, .first = meta_.next, .next = meta_.next};
    return &queues_.try_emplace(id, parts_, record).first->second;
}

// The last eighth is for small queues, so that one backlog doesn't stop all other messages.
std::optional<Why> Outbox::store(const std::string& destination, const Letter& letter) {
    if (!is_open_) {
        return Why{"not-stored", why_closed()};
    }
    const std::uint64_t size = parts_.forwarding.options.outbox_size;
    const std::uint64_t needed =
        totals().bytes() + letter.envelope.size() + 2 * Stock::row_overhead;
    const auto known = ids_.find(destination);
    const bool is_small = known == ids_.end() || queues_.at(known->second).stocks().bytes() <
                                                     std::min(small_queue_bytes, size / 16);
    if (needed > size - (is_small ? 0 : size / 8)) {
        return Why{"overloaded", "the outbox is full (outbox.size): see `jetway outbox`"};
    }
    if (needed > capacity()) {
        return Why{"overloaded", "the disk of the outbox is full"};
    }
    Queue* queue = find_or_add(destination);
    if (queue == nullptr) {
        return Why{"overloaded", "the outbox has too many destinations: see `jetway outbox`"};
    }
    queue->append(letter.error != nullptr ? Shelf::orphans : Shelf::waiting, letter);
    if (letter.error == nullptr) {
        parts_.changes.hurry();
        readers_.insert(known != ids_.end() ? known->second : ids_.at(destination));
    }
    return std::nullopt;
}

// Orphans must not take the room, the memory or the queues of durable messages.
void Outbox::on_orphan(const Transit* message, const envelope::ErrorFields& error,
                       base::Instant now) {
    envelope::EnvelopeView view = message != nullptr ? message->view : envelope::EnvelopeView();
    view.destination = message != nullptr ? view.destination : error.destination;
    if (!is_open_ || why_not_durable(view) != nullptr || view.is_durable ||
        is_from_keeper(view.source)) {
        return;
    }
    const std::string destination(view.destination);
    const Letter letter{
        .stored_at = clock(now),
        .is_marked = !error.is_not_run,
        .died_at = clock(now),
        .error = envelope::shared_error(error),
        .envelope = message != nullptr ? intake_.as_stored(*message) : base::Bytes()};
    if (totals()[Shelf::orphans].bytes > errands_.orphans_bytes_max() * 9 / 8 ||
        parts_.changes.bytes() > 2 * parts_.forwarding.options.terminal.queue ||
        (queues_.size() >= queues_max / 2 && !ids_.contains(destination)) ||
        store(destination, letter)) {
        ++errands_.dropped_orphans;
    } else if (parts_.changes.bytes() > small_queue_bytes / 16) {
        parts_.changes.hurry();
    }
    has_news_ = true;
}

void Outbox::inherit(const ReportTo& job) {
    if (job.kind == ReportTo::Kind::keeper) {
        parts_.inherited[{job.party, job.number}] = false;
    }
}

void Outbox::run(Errand errand, base::Instant now) {
    has_news_ = true;
    if (!is_open_) {
        return errand.then(base::Error{"not-stored", why_closed()});
    }
    if (const auto id = ids_.find(errand.destination);
        id != ids_.end() && errand.action == Errand::Action::retry) {
        queues_.at(id->second).end_pause();
        wake(id->second);
    }
    errands_.add(std::move(errand), now);
}

// --- News for the queues

void Outbox::wake(QueueId id) {
    if (const auto [at, is_new] = due_at_.try_emplace(id);
        is_new || at->second != base::Instant{}) {
        due_.erase({std::exchange(at->second, {}), id});
        due_.emplace(base::Instant{}, id);
    }
}

void Outbox::on_table_changed(base::Instant now) {
    if (!queues_.empty()) {
        wake_all_at_ = std::max(now, woke_all_at_ + table_review_interval);
        has_news_ = true;
    }
}

// What a flow would send again must pass the new rules, too.
void Outbox::on_new_rules(base::Instant now) {
    apply_fates(now);
    for (auto& [id, queue] : queues_) {
        queue.suspend(now);
        wake(id);
    }
}

void Outbox::stop() {
    parts_.is_stopping = true;
    for (auto& [id, queue] : queues_) {
        queue.stop();
    }
}

void Outbox::apply_fates(base::Instant now) {
    for (const auto& [id, fate] : std::exchange(fates_, {})) {
        const auto queue = queues_.find(id);
        if (const auto job = parts_.inherited.find({id, fate.first});
            job != parts_.inherited.end()) {
            job->second = fate.kind == envelope::Fate::Kind::handled;
            if (!job->second) {
                parts_.inherited.erase(job);
            }
        } else if (queue != queues_.end()) {
            for (Serial serial = fate.first; serial < fate.end(); ++serial) {
                queue->second.on_fate(serial, fate, now);
            }
            wake(id);
        }
    }
}

// A new machine of that name must get no old commands.
void Outbox::condemn_revoked(base::Instant now) {
    for (auto next = queues_.begin(); next != queues_.end() && !revoked_.empty(); ++next) {
        if (revoked_.contains(
                std::string(envelope::split_address(next->second.destination()).machine))) {
            next->second.condemn(now);
        }
        wake(next->first);
    }
    revoked_.clear();
}

void Outbox::turn_queues(base::Instant now) {
    if (now >= wake_all_at_) {
        wake_all_at_ = base::never;
        woke_all_at_ = now;
        for (const auto& [id, queue] : queues_) {
            wake(id);
        }
    }
    std::vector<QueueId> ids;
    while (!due_.empty() && due_.begin()->first <= now) {
        ids.push_back(due_.extract(due_.begin()).value().second);
        due_at_.erase(ids.back());
    }
    for (const QueueId id : ids) {
        const auto found = queues_.find(id);
        if (found == queues_.end()) {
            continue;
        }
        Queue& queue = found->second;
        if (const base::Instant due = queue.turn(now); due != base::never) {
            due_.emplace(due_at_[id] = due, id);
        }
        if (queue.misses_rows()) {
            why_damaged_ = missing_rows;
        } else if (queue.has_ended()) {
            meta_.next = std::max(meta_.next, queue.record().next);
            parts_.changes.touch(id);
            ids_.erase(queue.destination());
            queues_.erase(found);
        } else if (queue.next_read()) {
            readers_.insert(id);
        }
    }
}

void Outbox::report_deaths(base::Instant now) {
    if (parts_.deaths.empty() || now < deaths_reported_at_ + death_report_interval) {
        return;
    }
    deaths_reported_at_ = now;
    for (const auto& [destination, deaths] : std::exchange(parts_.deaths, {})) {
        reports_.push_back({base::Report::Level::warning,
                            "dead letters",
                            {{"destination", destination},
                             {"count", std::to_string(deaths.first)},
                             {"code", deaths.second->code},
                             {"why", deaths.second->message}}});
    }
}

void Outbox::turn(base::Instant now) {
    has_news_ = false;
    apply_fates(now);
    intake_.turn(std::bind_front(&Outbox::store, this), now);
    if (is_open_) {
        condemn_revoked(now);
        turn_queues(now);
        errands_.turn(now);
        changed_at_ = parts_.changes.empty() ? base::never : std::min(changed_at_, now);
    }
    report_deaths(now);
    if (now >= job_due()) {
        begin_job(now);
    }
}

base::Instant Outbox::next_deadline() const {
    if (has_news_ || !fates_.empty()) {
        return {};
    }
    return std::min(
        {intake_.next_deadline(), job_due(), is_open_ ? errands_.next_deadline() : base::never,
         is_open_ ? wake_all_at_ : base::never, due_.empty() ? base::never : due_.begin()->first,
         parts_.deaths.empty() ? base::never : deaths_reported_at_ + death_report_interval});
}

// --- The disk

// While senders wait for room, an empty job asks whether the disk has some again.
base::Instant Outbox::job_due() const {
    if (is_busy_ || !is_open_) {
        return is_busy_ ? base::never : open_at_;
    }
    if (parts_.changes.is_urgent() || !readers_.empty() || errands_.next_read() ||
        !why_damaged_.empty() || (parts_.is_stopping && !parts_.changes.empty())) {
        return intake_.batch_ends();
    }
    return std::min(changed_at_ == base::never ? base::never : changed_at_ + lazy_commit_delay,
                    intake_.has_waiting() ? job_at_ + lazy_commit_delay / 2 : base::never);
}

DiskJob Outbox::begin_commit(base::Instant now) {
    Changes& changes = parts_.changes;
    written_ = changes.take_touched();
    DiskJob job = changes.begin_commit();
    for (const QueueId id : written_) {
        if (const auto queue = queues_.find(id); queue != queues_.end()) {
            job.puts.push_back({id, pack(queue->second.record())});
        } else {
            job.erases.push_back({id, id + 1});
        }
    }
    if (job.has_changes()) {
        Meta meta = meta_;
        meta.clock = clock(now);
        meta.wall_ms += meta.clock - meta_.clock;
        job.puts.push_back({meta_key, pack(meta)});
    }
    changed_at_ = base::never;
    intake_.on_commit_begun();
    return job;
}

void Outbox::begin_job(base::Instant now) {
    if (is_open_ && !why_damaged_.empty() && parts_.changes.empty()) {
        return close({}, now);
    }
    is_busy_ = true;
    job_at_ = now;
    if (!is_open_) {
        loader_ = loader_ ? std::move(loader_) : Loader();
        job_ = {.why_damaged = std::exchange(why_damaged_, {}), .reads = {loader_->next_read()}};
        return;
    }
    job_ = begin_commit(now);
    reads_.clear();
    if (const std::optional<Read> read = errands_.next_read()) {
        reads_.emplace_back(0, *read);
    }
    for (const QueueId id : std::exchange(readers_, {})) {
        const auto queue = queues_.find(id);
        if (const auto read = queue != queues_.end() ? queue->second.next_read() : std::nullopt) {
            reads_.emplace_back(id, *read);
        }
    }
    for (const auto& [id, read] : reads_) {
        job_->reads.push_back(read);
    }
}

// The clock goes on by the time that the router was off, unless the wall clock has gone back.
void Outbox::on_loaded(std::uint64_t wall_ms, base::Instant now) {
    Loader loaded = *std::exchange(loader_, std::nullopt);
    meta_ = loaded.meta.value_or(Meta{});
    if (meta_.format > format) {
        close("a later release has written the outbox, so this one leaves it alone", now);
        open_at_ = base::never;
        return;
    }
    meta_.clock += meta_.wall_ms != 0 && wall_ms > meta_.wall_ms ? wall_ms - meta_.wall_ms : 1;
    meta_.wall_ms = wall_ms;
    parts_.epoch = now - milliseconds(meta_.clock);
    for (auto& [id, record] : loaded.queues) {
        for (const Shelf shelf : shelves) {
            parts_.changes.totals[shelf].count += record.stocks[shelf].count;
            parts_.changes.totals[shelf].bytes += record.stocks[shelf].bytes;
        }
        ids_[record.destination] = id;
        queues_.try_emplace(id, parts_, std::move(record));
        wake(id);
    }
    if (!loaded.damage.empty()) {
        damage_ = loaded.damage;
        reports_.push_back({base::Report::Level::error, "outbox damaged", {{"why", damage_}}});
    }
    is_open_ = true;
    problem_.clear();
}

void Outbox::close(const std::string& why, base::Instant now) {
    if (!why.empty() && why != problem_) {
        reports_.push_back({base::Report::Level::error, "outbox failed", {{"why", why}}});
    }
    problem_ = why;
    intake_.on_failed(why, now);
    errands_.fail_all({"not-stored", why.empty() ? "the outbox is being repaired" : why});
    for (auto& [id, queue] : queues_) {
        queue.abandon(now);
    }
    for (const auto& [commit, flow] : std::exchange(parts_.retired, {})) {
        parts_.forwarding.delivery.outflows().end_kept(*flow, false, now);
    }
    queues_.clear();
    ids_.clear();
    due_.clear();
    due_at_.clear();
    readers_.clear();
    parts_.changes = {};
    loader_.reset();
    is_open_ = false;
    open_at_ = now + milliseconds(100) * (1U << std::min(failed_opens_++, reopen_doublings_max));
}

void Outbox::on_result(DiskResult result, base::Instant now) {
    is_busy_ = false;
    has_news_ = true;
    apply_fates(now);
    if (!result.error.empty()) {
        return close(result.error, now);
    }
    room_ = result.room;
    intake_.on_result();
    if (!is_open_) {
        problem_.clear();
        return loader_->on_read(result.rows.at(0), parts_.changes) ? on_loaded(result.wall_ms, now)
                                                                   : void();
    }
    meta_.clock = clock(now);
    meta_.wall_ms = result.wall_ms;
    failed_opens_ = written_.empty() ? failed_opens_ : 0;
    parts_.changes.on_committed();
    intake_.on_committed(now);
    std::erase_if(parts_.retired, [&](const auto& one) {
        const bool is_over = parts_.changes.is_committed(one.first);
        if (is_over) {
            parts_.forwarding.delivery.outflows().end_kept(*one.second, true, now);
        }
        return is_over;
    });
    std::ranges::for_each(written_, std::bind_front(&Outbox::wake, this));
    // An errand may remove letters, so the queues must have theirs before it.
    for (std::size_t i = reads_.size(); i-- > 0;) {
        const auto& [id, read] = reads_[i];
        const auto queue = queues_.find(id);
        if (id == 0 && !errands_.on_read(std::move(result.rows.at(i)), now)) {
            why_damaged_ = missing_rows;
        } else if (queue != queues_.end() && i < result.rows.size()) {
            queue->second.on_read(read, std::move(result.rows[i]));
        }
        wake(queue_of(read.range.first));
    }
}

std::string Outbox::problem(base::Instant now) const {
    return is_busy_ && now >= job_at_ + hanging_disk_time
               ? "its disk has not answered for " + std::to_string((now - job_at_) / seconds(1)) +
                     " s"
               : problem_;
}

}  // namespace jetway::router::outbox
