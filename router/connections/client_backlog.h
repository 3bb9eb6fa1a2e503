// ClientBacklog: what waits in a client for the handler of each name (docs/protocol.md, "Backlogs").
//
//     backlog = what the client has last reported + what was delivered since it was asked
//
// Promises: the result is never too low, so a client that is frozen or far away has a bound, too.
// Each report corrects it, so nothing drifts.
// Left to others: Backlogs asks the client, and Backpressure holds the senders.
#pragma once

#include <map>
#include <string>

#include "base/time.h"
#include "terminal/options.h"

namespace jetway::router {

struct ClientBacklog {
    struct Amount {
        std::uint64_t bytes = 0;  // that no handler has begun
        std::uint64_t count = 0;  // envelopes that no handler has finished
    };
    struct Name {
        Amount pending;
        Amount when_asked;
        std::uint64_t begun_bytes = 0;  // in all
        std::uint64_t reported_bytes = 0;
        std::uint64_t reported_count = 0;
        std::size_t largest = 0;                  // of the envelopes since the backlog was empty
        base::Instant waits_since = base::never;  // the oldest envelope, by the last report

        void add(std::size_t bytes) {
            pending.bytes += bytes;
            ++pending.count;
        }
    };

    const Name& of(std::string_view name) const {
        static const Name none;
        const auto found = names.find(name);
        return found != names.end() ? found->second : none;
    }
    // The part of a backlog that counts as a queue of the router, with the marks of such a queue.
    std::uint64_t excess(std::string_view name, const terminal::Options& options) const {
        const std::uint64_t bytes = of(name).pending.bytes;
        return bytes - std::min<std::uint64_t>(bytes, options.backlog * (is_deep ? 3 : 1));
    }

    bool is_reported = false;  // the client takes part
    bool is_deep = false;
    bool is_asked = false;
    bool is_long = false;  // so it is asked often
    base::Instant ask_at = base::never;
    base::Instant asked_at{};
    base::Duration interval{};
    std::map<std::string, Name, std::less<>> names;
};

}  // namespace jetway::router
