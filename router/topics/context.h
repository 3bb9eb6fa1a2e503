// Context: what all parts of Topics share. Task: a part that has work at the end of a turn.
// Quota: divides places among owners, and each owner's places among its connections.
#pragma once

#include <deque>
#include <list>
#include <memory>
#include <string>
#include <unordered_map>

#include "base/fair_share.h"
#include "router/topics/message.h"
#include "router/topics/report.h"
#include "router/topics/topics.h"

namespace jetway::router::topics {

// A value outlasts its publisher for so long, so that a restart doesn't show.
inline constexpr base::Duration gone_after = std::chrono::seconds(10);

using ReaderId = std::uint64_t;

struct QueueEntry {
    MessagePtr message;  // null for a marker, which has its horizon in `missed`
    ReaderId reader = 0;
    Missed missed = 0;
    base::Instant since{};
    std::size_t bytes = 0;  // 0 if the entry before it has the same message
};

class Task : public std::enable_shared_from_this<Task> {
public:
    Task() = default;
    Task(const Task&) = delete;
    Task& operator=(const Task&) = delete;
    virtual ~Task() = default;
    virtual void run() = 0;

    bool is_awake = false;
};

class Quota {
public:
    struct Holder {
        std::string owner;
        std::string connection;
    };
    // It gives its places back when it is destroyed.
    using Lease = std::shared_ptr<void>;

    // Returns null if the holder has its share of `total`.
    Lease take(const Holder& holder, std::size_t places, std::size_t total) {
        if (base::FairShare::room(connections_.used_by(holder.connection),
                                  owners_.room_of(holder.owner, total)) < places) {
            return nullptr;
        }
        owners_.take(holder.owner, places);
        connections_.take(holder.connection, places);
        return {this, [holder, places](Quota* quota) {
                    quota->owners_.give_back(holder.owner, places);
                    quota->connections_.give_back(holder.connection, places);
                }};
    }

private:
    base::FairShare owners_;
    base::FairShare connections_;
};

struct Context : Surroundings {
    Context(const Surroundings& router, Schedule& turns) : Surroundings(router), schedule(turns) {}

    void wake(Task& task) {
        if (!std::exchange(task.is_awake, true)) {
            awake.push_back(task.weak_from_this());
            schedule.has_news = true;
        }
    }
    void review_by(base::Instant time) { schedule.review_at = std::min(schedule.review_at, time); }

    // Subscriptions, feeds, readers and sequences take places. Each stands for so many bytes.
    static constexpr std::size_t place_bytes = 256;
    Quota::Lease take_places(const Quota::Holder& holder, std::size_t count) {
        return places.take(holder, count,
                           std::max<std::size_t>(options.topic_memory / place_bytes, 4'096));
    }
    base::Error no_place() const {
        return {"overloaded",
                options.machine + " has too many subscriptions: raise its limits.topics"};
    }

    void note_refusal(const base::Error& why, std::string_view name, std::string_view who,
                      std::uint64_t count = 1) {
        counters.refused += count;
        refusals.note(why.code == "forbidden"    ? Refusal::forbidden
                      : why.code == "overloaded" ? Refusal::overloaded
                      : why.code == "too-large"  ? Refusal::too_large
                                                 : Refusal::bad_envelope,
                      name, who, "topics", {why.detail, why.cause.code}, now, count);
    }
    // Sends a TOPIC frame that has no messages.
    void tell(Connection& client, base::ByteView body) {
        client.terminal.send_control(envelope::Kind::topic, body, now);
        connections.list_for_write(client);
    }

    Schedule& schedule;
    Memory memory;
    Quota places;
    Counters counters;
    std::deque<std::weak_ptr<Task>> awake;
    std::list<QueueEntry> spare_entries;  // all queues reuse these nodes
    std::size_t tallies = 0;              // the entries of all Tallies
    std::size_t unfinished_bytes = 0;     // of the records that feeds are receiving
    bool is_stopped = false;
};

// Numbers by Message::key(), which only serve to compute `missed`. All of them share one bound.
template <typename Numbers>
class Tallies {
public:
    explicit Tallies(Context& context) : context_(context) {}
    Tallies(const Tallies&) = delete;
    Tallies& operator=(const Tallies&) = delete;
    ~Tallies() { context_.tallies -= all_.size(); }

    // Adds the key if it is new. Returns null if there is no room for it.
    Numbers* at(std::uint64_t key) {
        if (const auto found = all_.find(key); found != all_.end()) {
            return &found->second;
        }
        if (context_.tallies + all_.size() >= context_.options.topic_memory / 256) {
            return nullptr;
        }
        ++context_.tallies;
        return &all_[key];
    }
    std::optional<Numbers> take(std::uint64_t key) {
        const auto node = all_.extract(key);
        context_.tallies -= node.empty() ? 0U : 1U;
        return node.empty() ? std::nullopt : std::optional(node.mapped());
    }
    bool empty() const { return all_.empty(); }

private:
    Context& context_;
    std::unordered_map<std::uint64_t, Numbers> all_;
};

}  // namespace jetway::router::topics
