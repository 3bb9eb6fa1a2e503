// Queue: the durable messages to one destination. It sends them in rounds, each of which is one flow, or
// for a pool a series of jobs. Any fate but `handled` ends the round, and the next one begins with the
// first message that is left.
//
//   none ──► flow, jobs ──► none               when all fates have come
//              │
//              ▼                               its machine is away, or this router has started
//          suspended ◄──► resumed ──► none     the last router has told the fates
//
// Promises: a message leaves only when the disk has its flow, and a `reach` that covers it. It enters
// another flow only when its fate is known, or else it is marked. A flow skips only numbers whose
// removal is committed, because a resumed flow would wait for their fates for ever.
#pragma once

#include <map>

#include "router/outbox/changes.h"
#include "router/outbox/ways.h"
#include "router/outbox/window.h"

namespace jetway::router::outbox {

// What all queues share.
struct QueueParts {
    Forwarding& forwarding;
    Ways ways;
    std::string source;
    Changes changes{};
    base::Instant epoch{};  // when the outbox's clock was 0
    // Jobs that the farm still has from before the queues were loaded. True once they are handled.
    std::map<std::pair<QueueId, Serial>, bool> inherited{};
    // Flows whose last router must remember them until that commit.
    std::vector<std::pair<Changes::Commit, Outflow*>> retired{};
    std::map<std::string, std::pair<std::uint64_t, envelope::SharedError>> deaths{};  // for the log
    std::size_t rounds = 0;  // that are under way
    bool is_stopping = false;

    Millis clock(base::Instant now) const {
        return static_cast<Millis>((now - epoch) / std::chrono::milliseconds(1));
    }
};

class Queue {
public:
    // `parts` must outlive this object.
    Queue(QueueParts& parts, QueueRecord record);

    // With another shelf than `waiting`, the letter needs its error.
    void append(Shelf shelf, const Letter& letter);
    void remove(Shelf shelf, Serial serial, std::size_t size);
    void end_pause() { paused_until_ = {}; }
    void on_fate(Serial serial, const envelope::Fate& fate, base::Instant now);
    // Its flow leaves the memory, until its machine can be asked again.
    void suspend(base::Instant now);
    // Its machine is revoked.
    void condemn(base::Instant now);
    void stop();
    // Call it before the queue is loaded anew.
    void abandon(base::Instant now);

    // Returns when to call it again, unless there is news.
    base::Instant turn(base::Instant now);
    std::optional<Read> next_read() const;
    void on_read(const Read& read, std::vector<Row> rows) { window_.add(read, std::move(rows)); }

    QueueRecord record() const;
    const std::string& destination() const { return record_.destination; }
    const Stocks& stocks() const { return record_.stocks; }
    std::size_t under_way() const { return window_.under_way(); }
    bool is_under_way(Serial serial) {
        const Message* message = window_.find(serial);
        return message != nullptr && message->state == Message::State::under_way;
    }
    Why why(base::Instant now) const;
    bool has_ended() const { return record_.stocks.count() == 0 && round_ == Round::none; }
    // True if the disk has fewer messages than it should.
    bool misses_rows() const {
        return record_.stocks[Shelf::waiting].count > 0 && first() >= record_.next;
    }

private:
    enum class Round : std::uint8_t { none, flow, jobs, suspended, resumed };
    using Message = Window::Message;

    // What has happened in the present round.
    struct Course {
        Serial sent_to = 0;
        std::uint64_t sent = 0;
        Serial returned_from = serials_end;  // these have left the window, and must be read again
        bool has_failure = false;
        bool has_crash = false;
        bool is_ending = false;
    };

    Serial first() const { return std::min(course_.returned_from, window_.first()); }
    void wake_at(base::Instant when) { due_ = std::min(due_, when); }
    void await_commit();
    void enter(Round round);
    void watch_flow(base::Instant now);
    bool is_round_over(base::Instant now);
    void end_round(base::Instant now);
    void pause(base::Instant now);
    bool bury_if_due(Message& message, base::Instant now);
    void bury(Message& message, envelope::SharedError error, base::Instant now);
    void feed(base::Instant now);
    bool adopt(Message& message);
    Transit transit_of(const Message& message, base::Instant now) const;
    Way way_of(Transit& message, base::Instant now) const;
    bool fits_round(const Way& way, Serial serial) const;
    bool send(Message& message, base::Instant now);
    bool may_resume(Transit& message, const Way& way, base::Instant now);
    bool awaits_rules(const Way& way, base::Instant now);
    void begin_round(const Way& way, Transit& message, Serial serial, base::Instant now);
    bool is_within_reach(Serial serial);
    void send_job(Transit& message, Serial serial, base::Instant now);
    void rest(const Message& first);

    QueueParts& of_;
    QueueRecord record_;
    Window window_;
    Round round_;
    Course course_;
    Outflow* flow_ = nullptr;
    base::Instant opened_at_ = base::never;  // of the flow, if this router has opened it
    Changes::Commit awaited_ = 0;
    Serial committed_reach_ = 0;  // it is 0 while the queue must wait for that commit
    Serial handled_to_ = 0;
    Why why_;
    Why failure_;
    bool is_resting_ = true;  // so it reads only its first messages
    unsigned vain_rounds_ = 0;
    base::Instant paused_until_{};
    base::Instant used_at_{};
    base::Instant silent_since_ = base::never;    // of its machine
    base::Instant back_at_;                       // of its route; never while it has none
    base::Instant replaced_since_ = base::never;  // another machine could take what is in doubt
    base::Instant due_ = base::never;
};

}  // namespace jetway::router::outbox
