// Owner: a user of this machine, or an IP address, and what its 9P clients may use together.
// Client: one of these connections.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "base/result.h"
#include "router/connections/permissions.h"

namespace jetway::svc {

class Owner {
public:
    struct Limit {
        const char* name;  // in `limitsReached` (docs/protocol.md)
        const char* what;
        std::size_t most;
        std::size_t used = 0;
    };
    // Gets the name of a limit that was reached, and what the owner did and should do: "has …".
    using OnLimit = std::function<void(const char* limit, const std::string& why)>;

    explicit Owner(OnLimit on_limit = {}) : on_limit_(std::move(on_limit)) {}

    // Returns false, and reports it, if more than `most` would then be in use. Give back what was
    // taken: subtract it from `used`.
    bool take(Limit& limit, std::size_t amount = 1) {
        if (limit.used + amount > limit.most) {
            report(limit.name, std::string("has too many ") + limit.what + " under /svc (at most " +
                                   std::to_string(limit.most) +
                                   "): close files that are no longer needed");
            return false;
        }
        limit.used += amount;
        return true;
    }
    void report(const char* limit, const std::string& why) const {
        if (on_limit_) {
            on_limit_(limit, why);
        }
    }

    Limit bytes{"ninepBytes", "bytes of texts, unsent requests and unread answers",
                std::size_t{64} << 20U};
    Limit conversations{"ninepConversations", "conversations", 1'024};
    Limit requests{"ninepRequests", "requests without an answer", 8'192};
    Limit events{"ninepEvents", "open files that show events", 64};
    // The memory that all connections of the owner need, for messages on their way and for open
    // files. The daemon counts it.
    Limit memory{"ninepMemory", "bytes of messages and open files", std::size_t{256} << 20U};

private:
    OnLimit on_limit_;
};

// A connection. This object outlives it while files of it are in use.
struct Client {
    router::Arrival arrival;
    bool may_change = false;  // may write to `route/ctl` and the like
    std::string last_error;   // of its commands and calls
    std::shared_ptr<Owner> owner = std::make_shared<Owner>();
    std::shared_ptr<const router::TerminalRules> rules{};  // see router::admit_client()
    std::string home{};                                    // this machine
    std::set<std::string> mounted{};                       // the 9P services that it has entered

    base::Result<void> check_call(std::string_view destination) const {
        const router::Refused why =
            rules ? router::why_not_send(*rules, destination, home) : std::nullopt;
        return why ? base::Error{"EACCES", "forbidden: " + why->text} : base::Result<void>();
    }

    // True if both see the same conversations. All connections of a user of this machine do. Over
    // TCP, where the user isn't known, each connection has its own.
    bool is_same_user(const Client& other) const {
        return this == &other || (arrival.user && owner == other.owner);
    }
};

}  // namespace jetway::svc
