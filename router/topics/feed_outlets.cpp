#include "router/topics/feed_outlets.h"

#include "envelope/address.h"
#include "router/topics/filter.h"

namespace jetway::router::topics {

namespace {

constexpr std::size_t places_of_feed = 16;
constexpr std::size_t replayed_per_second_max = 2'000'000;
constexpr std::size_t feed_batch_bytes = std::size_t{60} << 10U;

}  // namespace

class FeedOutlets::FeedOutlet final : public Outlet {
public:
    FeedOutlet(FeedOutlets& all, const FeedKey& key, const Quota::Holder& holder,
               Quota::Lease lease)
        : Outlet(all.context_, holder, key.is_latest, true),
          stream(all.context_, *this, key, [this](const Record& record) { on_record(record); }),
          all_(all),
          number_(all.outlet_count_),
          lease_(std::move(lease)) {}

    void run() override {
        tell_drops();
        continue_scans();
        stream.flush();
        while (!unconfirmed_.empty() && unconfirmed_.front().end <= stream.acknowledged()) {
            unconfirmed_.pop_front();
        }
        for (std::size_t room = 0; queue.front() != nullptr && (room = room_for_more()) > 0;) {
            reserve_for(room);
            const base::Instant since = queue.front()->since;
            do {
                if (!is_latest_ && readers_.size() > 1) {
                    queue.take_turns();
                }
                write_next();
            } while (queue.front() != nullptr && !stream.is_busy() && stream.unflushed() < room);
            unconfirmed_.push_back({stream.written(), since});
            stream.flush();
        }
        if (stream.ended) {
            all_.outlets_.erase(number_);
        }
    }

    void end_reader(Reader& reader, const base::Error& why) override { refuse(reader.id, why); }

    void retire_reader(Reader& reader, const base::Error& why) override {
        if (is_latest_) {
            return end_reader(reader, why);
        }
        queue.push_marker(reader.id, 0);
        retired_.emplace(reader.id, why);
        reader.detach();
        wake();
    }

    // When the oldest message came that the peer doesn't have yet.
    base::Instant unsent_since() const {
        const auto* next = queue.front();
        return std::min(unconfirmed_.empty() ? base::never : unconfirmed_.front().since,
                        next == nullptr ? base::never : next->since);
    }

    FeedStream stream;

private:
    struct Batch {
        std::uint64_t end = 0;  // in the stream
        base::Instant since;
    };

    // A value can't be replaced once it is in the stream. So the next one is chosen only when the
    // line is about to fall idle.
    std::size_t room_for_more() const {
        const streams::Streams::Progress progress = stream.progress();
        const bool is_early = is_latest_ && progress.budget != nullptr &&
                              progress.unacknowledged > progress.budget->bytes() * 2 / 5;
        return stream.is_busy() || is_early ? 0 : std::min(stream.room(), feed_batch_bytes);
    }

    // Without this, a full batch would be copied about twice while it grows.
    void reserve_for(std::size_t room) {
        const MessagePtr& first = queue.front()->message;
        if (first && first->size() < streams::Outgoing::least_shared) {
            stream.reserve(std::min(room + first->size(), queue.size() * first->size()));
        }
    }

    [[gnu::flatten]] void write_next() {
        Reader* reader = find_reader(queue.front()->reader);
        if (const MessagePtr& next = queue.front()->message;
            reader != nullptr && next && !next->is_gone() &&
            next->data().size() + record_head_max > peer_max_frame_) {
            return drop_too_large();
        }
        const Queue::Entry entry =
            queue.pop(reader != nullptr ? &QueueCounts::sent : &QueueCounts::cancelled);
        on_taken(entry);
        if (reader == nullptr) {
            return;
        }
        if (!entry.message) {
            if (const auto retired = retired_.extract(entry.reader)) {
                refuse(entry.reader, retired.mapped());
            } else if (reader->on_marker_taken(entry.missed)) {
                stream.write(
                    {.verb = Record::Verb::horizon, .want = entry.reader, .number = entry.missed});
            }
            return;
        }
        const Message& message = *entry.message;
        record_.targets.assign(1, {entry.reader, entry.missed});
        while (const auto copy =
                   record_.targets.size() < targets_max ? queue.pop_copy(message) : std::nullopt) {
            record_.targets.push_back({copy->reader, copy->missed});
            on_taken(*copy);
        }
        record_.stamp = message.stamp;
        record_.topic = message.topic();
        record_.data = message.is_gone() ? std::nullopt : std::optional(message.data());
        stream.write(record_, entry.message);
    }

    // The peer would close the feed, and each new feed would begin with the same message.
    [[gnu::noinline]] void drop_too_large() {
        const Queue::Entry entry = queue.pop(&QueueCounts::dropped);
        on_taken(entry);
        context_.note_refusal(
            {"too-large", "a message exceeds limits.max_frame of " + stream.key.peer},
            stream.key.name, stream.key.peer);
        if (is_latest_) {  // the earlier value is no longer current, so it is gone
            stream.write({.verb = Record::Verb::message,
                          .topic = entry.message->topic(),
                          .targets = {{entry.reader, entry.missed}},
                          .stamp = entry.message->stamp});
        } else {
            stream.write({.verb = Record::Verb::dropped, .want = entry.reader, .number = 1});
        }
    }

    void tell_drops() {
        if (queue.untold_drops.empty() || (!is_latest_ && room_for_more() == 0)) {
            return;
        }
        for (const auto& [want, count] : std::exchange(queue.untold_drops, {})) {
            if (is_latest_) {  // a `gone` may be lost, and the next want finds that out
                refuse(want, {"no-route",
                              "the values exceed limits.topics of " + context_.options.machine});
            } else {
                stream.write({.verb = Record::Verb::dropped, .want = want, .number = count});
            }
        }
    }

    void on_record(const Record& record) {
        if (record.verb == Record::Verb::cancel) {
            retired_.erase(record.want);
            cancel_reader(record.want);
        } else if (record.verb == Record::Verb::want) {
            if (const base::Result<void> taken = take_want(record); !taken) {
                ++context_.counters.refused;
                refuse(record.want, taken.error());
            }
        }
    }

    base::Result<void> take_want(const Record& want) {
        const std::string& here = context_.options.machine;
        if (want.want <= last_want_ || !is_filter(want.topic) ||
            name_of(want.topic) != stream.key.name) {
            return base::Error{"bad-topic", "the want doesn't fit its feed"};
        }
        last_want_ = want.want;
        peer_max_frame_ = want.max_frame;
        std::size_t& replayed = all_.replayed_by(stream.key.peer);
        if (replayed > replayed_per_second_max) {
            return base::Error{"no-route", here + " has repeated too much for this machine"};
        }
        if (want.source != here && stream.key.is_protected) {
            return base::Error{"not-relayed",
                               "a protected feed carries only its machine's own topics"};
        }
        const Interest interest{std::string(want.source), std::string(want.topic), is_latest_};
        // The first wants were written after this end had accepted the feed, however late they come.
        first_wants_at_ = std::min(first_wants_at_, context_.now);
        const base::Instant written_at =
            first_wants_at_ == context_.now ? accepted_at_ : context_.now;
        const Start start{want.incarnation, want.number, time_before(written_at, want.age_ms)};
        const base::Result<std::shared_ptr<Sequence>> sequence =
            want.source == here ? all_.publications_.sequence(interest.filter, is_latest_)
                                : all_.sources_.for_feed(interest, start);
        if (!sequence) {
            return sequence.error();
        }
        if ((*sequence)->incarnation != want.incarnation) {
            return base::Error{"no-route", interest.source + " has restarted"};
        }
        const std::optional<std::size_t> visited = add_reader(want.want, *sequence, start);
        replayed += visited.value_or(0);
        return visited ? base::Result<void>() : context_.no_place();
    }

    void refuse(ReaderId want, const base::Error& why) {
        stream.write(
            {.verb = Record::Verb::refusal, .want = want, .code = why.code, .why = why.detail});
        cancel_reader(want);
        wake();
    }

    FeedOutlets& all_;
    std::uint64_t number_;
    Quota::Lease lease_;
    ReaderId last_want_ = 0;
    std::uint64_t peer_max_frame_ = UINT64_MAX;
    base::Instant accepted_at_ = context_.now;
    base::Instant first_wants_at_ = base::never;
    Record record_{.verb = Record::Verb::message};
    std::deque<Batch> unconfirmed_;
    std::map<ReaderId, base::Error> retired_;  // each has a marker behind its last message
};

void FeedOutlets::accept(const StreamTransport::Asked& asked,
                         const envelope::StreamRequest& request) {
    const FeedKey key{asked.machine, request.service, request.address.ends_with("latest"),
                      asked.is_protected};
    const Quota::Holder holder{key.peer, key.name + "@" + key.peer};
    Quota::Lease lease = context_.take_places(holder, places_of_feed);
    if (!lease || key.address() != request.address || !envelope::valid_name(key.name)) {
        const base::Error why = lease ? base::Error{"unsupported", "there is no such kind of feed"}
                                      : context_.no_place();
        context_.note_refusal(why, key.name, key.peer);
        return context_.transport.of(asked.is_protected).reset(asked.stream, why);
    }
    std::shared_ptr<FeedOutlet>& outlet = outlets_[++outlet_count_];
    outlet = std::make_shared<FeedOutlet>(*this, key, holder, std::move(lease));
    outlet->stream.accept(asked.stream);
}

std::size_t& FeedOutlets::replayed_by(const std::string& machine) {
    if (replayed_since_ + std::chrono::seconds(1) <= context_.now) {
        replayed_since_ = context_.now;
        replayed_.clear();
    }
    return replayed_[machine];
}

void FeedOutlets::apply_rules() {
    for (const auto& [number, outlet] : outlets_) {
        outlet->stream.apply_rules();
    }
}

void FeedOutlets::for_each(const std::function<void(Outlet&)>& visit) {
    for (const auto& [number, outlet] : outlets_) {
        visit(*outlet);
    }
}

void FeedOutlets::report(Report& to) const {
    for (const auto& [number, outlet] : outlets_) {
        Report::Receiver& row = to.receivers.emplace_back(outlet->queue.report());
        row.who = outlet->stream.key.peer;
        row.filter = outlet->stream.key.name;
        row.is_feed = true;
        row.unacknowledged = outlet->stream.progress().unacknowledged;
        row.unsent_since = outlet->unsent_since();
    }
}

}  // namespace jetway::router::topics
