// GracefulRestart: lets clients, jobs and envelopes outlast the restart of a router
// (docs/protocol.md, "When a router stops"). As in BGP (RFC 4724), a router has one of three roles:
//
//   it stops             begin_stop() ──► hand_over_clients() ──► take_handover()
//   it is the next one   expect(), take_over() ──► its clients continue their sessions()
//   another one stops    Availability says which destinations envelopes wait for
//
// Promises: an envelope that is handed over goes either back to its sender or to the next router,
// and is neither delivered nor refused here. What is too old at the next router is left out.
// Left to others: Shutdown times the steps, Router ends the links, and the daemon stores the Handover.
#pragma once

#include <string>
#include <vector>

#include "base/report.h"
#include "gossip/gossip.h"
#include "router/connections/client_sessions.h"
#include "router/forwarding/forwarding.h"
#include "router/handover.h"
#include "router/pools/farm.h"
#include "router/services/local_services.h"
#include "router/table/returning.h"

namespace jetway::router {

class GracefulRestart {
public:
    // The parts of the router that it uses. They must outlive it, but may be constructed after it.
    struct Parts {
        const Options& options;
        ConnectionTable& connections;
        services::LocalServices& services;
        gossip::Gossip& gossip;
        RouteTable& table;
        Forwarding& forwarding;
        Farm& farm;
        Returning& returning;
    };
    explicit GracefulRestart(Parts parts) : of_(parts) {}

    // Asks the clients to hold what they would send.
    void begin_stop(base::Instant now);
    bool is_stopping() const { return stopping_since_ != base::never; }
    // Gives the services their health as the other machines shall see it during a stop.
    void mark_stopping(std::vector<envelope::CatalogService>& catalog) const;
    // True if the stop began so long ago, and no client waits for an answer or has had an envelope
    // since.
    bool are_connections_quiet(base::Duration quiet, base::Instant now) const;
    // Takes nothing more from the clients with a session, and returns their envelopes that wait.
    // Call it until it returns true. The route table must be up to date.
    bool hand_over_clients(base::Instant now);
    // Adds a warning for each client that hasn't read all its envelopes.
    void report_unread(std::vector<base::Report>& reports) const;

    // The names that the next router of this machine should wait for: the attached services, and
    // after begin_stop() all that can be reached.
    std::vector<std::string> expected_names(base::Instant now) const;
    Handover take_handover(base::Instant now);

    // These two take the results of those above at the next router, before its first connection.
    // `age` is the time in between.
    void expect(const std::vector<std::string>& names, base::Instant now);
    void take_over(Handover handover, base::Duration age, base::Instant now);

    ClientSessions& sessions() { return sessions_; }
    const Returning& returning() const { return of_.returning; }

private:
    bool hand_back(base::Instant now);
    void discard_unread(Connection& client, base::Instant now);
    void keep_left_behind(base::Instant now);

    Parts of_;

    ClientSessions sessions_;
    std::vector<LeftEnvelope> left_behind_;  // for the handover
    base::Instant stopping_since_ = base::never;
    bool was_drained_ = false;  // by command, before the stop began
};

}  // namespace jetway::router
