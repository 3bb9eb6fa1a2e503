// Report: the state of one router's topics, for `jetway topics` and the metrics.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/time.h"

namespace jetway::router::topics {

// entered = sent + replaced + dropped + cancelled + waiting
struct QueueCounts {
    std::uint64_t entered = 0;
    std::uint64_t sent = 0;
    std::uint64_t replaced = 0;   // by a newer value
    std::uint64_t dropped = 0;    // because of limits.queue or limits.topics
    std::uint64_t cancelled = 0;  // nobody wanted them any more

    std::uint64_t waiting() const { return entered - sent - replaced - dropped - cancelled; }
};

// Since the start of the router.
struct Counters {
    std::uint64_t published = 0;
    std::uint64_t published_bytes = 0;
    std::uint64_t received = 0;  // from feeds
    std::uint64_t refused = 0;   // messages, subscriptions, feeds and wants
    std::uint64_t evicted = 0;   // current values that didn't fit into limits.topics
    base::Instant evicted_at = base::Instant::min();
    std::uint64_t abandoned = 0;  // at least so many messages were in feeds at the stop
    QueueCounts queues;
};

struct Report {
    // A name that a machine publishes. The numbers are known only for this machine.
    struct Published {
        std::string name;
        std::string machine;
        std::size_t clients = 0;
        std::size_t keys = 0;
        std::uint64_t messages = 0;
        std::uint64_t bytes = 0;
        base::Instant since = base::Instant::min();
    };
    // A subscription of a client here, or a feed to another machine.
    struct Receiver {
        std::string who;     // the client's name, or the machine
        std::string filter;  // only the name for a feed
        bool is_feed = false;
        bool is_latest = false;
        QueueCounts counts{};
        base::Duration oldest_wait{};
        base::Instant dropped_at = base::Instant::min();
        std::size_t unacknowledged = 0;            // bytes in a feed
        base::Instant unsent_since = base::never;  // of the oldest message that a feed's peer lacks
        std::string program{};                     // of a client, if it has named one
        std::int64_t pid = 0;                      // of a client, if it is known
    };
    // What this router wants from another machine.
    struct Want {
        std::string source;
        std::string filter;
        bool is_latest = false;
        std::string via;  // the machine at the other end of its feed; empty if it has none now
        bool is_protected = false;
        std::string problem;  // why its last feed has ended; empty once messages come again
        base::Instant problem_since{};
    };

    std::vector<Published> published;
    std::vector<Receiver> receivers;
    std::vector<Want> wants;
    Counters counters;
    std::size_t memory = 0;
};

// Some current values of a name at its source. The views are valid until the router's next event.
struct KeyReport {
    struct Key {
        std::string_view topic;
        base::ByteView data;
        std::uint64_t messages = 0;
    };

    std::vector<Key> keys;
    std::size_t omitted = 0;
};

}  // namespace jetway::router::topics
