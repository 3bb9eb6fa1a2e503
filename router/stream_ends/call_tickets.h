// CallTickets: the callers of streamed calls whose handler has not begun yet.
//
// The handler opens the stream, back to its caller. So the request alone chooses the instance, with
// all rules and policies. The handler finds the caller by a ticket, which is secret and works once.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/deadlines.h"
#include "router/connections/options.h"
#include "router/table/route_table.h"

namespace jetway::router {

class CallTickets {
public:
    static constexpr base::Duration lifetime = std::chrono::hours(24);

    // Both must outlive this object.
    CallTickets(const Options& options, const RouteTable& table)
        : options_(options), table_(table) {}

    // Returns the ticket's text. `secret` must be unguessable, and have only letters and digits.
    std::string issue(std::string_view destination, const std::string& owner,
                      std::string_view secret, bool can_retry, base::Instant now);
    // Returns the ticket's owner, unless it is unknown.
    std::optional<std::string> take(const std::string& ticket);

    // The tickets whose callers begin again if the router restarts.
    std::vector<std::string> retryable() const;

    // A ticket that has expired by then, or nullptr.
    const std::string* due(base::Instant when) const { return deadlines_.due(when); }
    base::Instant next_deadline() const { return deadlines_.next(); }

private:
    struct Waiting {
        std::string owner;
        bool can_retry = false;
        base::Instant expires = base::never;
    };

    const Options& options_;
    const RouteTable& table_;
    std::map<std::string, Waiting> waiting_;
    base::Deadlines<std::string> deadlines_;
};

}  // namespace jetway::router
