// DebugServer: the connections of the debug terminals. Each has a console::DebugSession, which asks
// the router through its own in-process terminal (in_process.h). So a user of a debug terminal has
// the rights that the deployment gives to that terminal and that user, and no others.
//
// An idle connection has no timer and no terminal. A client that doesn't read its output is closed
// after `patience`. When there are too many clients, one of them gives way to a new one, as
// choose_to_leave() says. If none does, the new one gets an error and is closed. When the answers to
// an owner take too long to write as text, the next questions of that owner wait.
#pragma once

#include <memory>
#include <string>

#include "base/failure_log.h"
#include "router/connections/time_share.h"
#include "runtime/daemon/clients.h"
#include "runtime/daemon/in_process.h"

namespace jetway::daemon {

class DebugServer {
public:
    static constexpr base::Duration patience = std::chrono::seconds(30);
    // For writing answers as text, each owner may take one part in `share` of the router's time.
    static constexpr int share = 20;

    // `carriers` is borrowed and outlives this.
    DebugServer(Carriers& carriers, std::size_t client_limit);
    ~DebugServer();
    DebugServer(const DebugServer&) = delete;
    DebugServer& operator=(const DebugServer&) = delete;

    // Clients that are connected stay, even above the new limit.
    void set_client_limit(std::size_t limit) { clients_.set_limit(limit); }

    void accept(std::unique_ptr<io::Stream> stream, router::Arrival arrival);
    // After a reload: ends the sessions that would now be refused.
    void apply_listener_rules();

    router::ProcessFigures::Clients clients() const { return clients_.counters(); }

private:
    class Connection;
    void refuse(std::unique_ptr<io::Stream> stream, const std::string& why);

    Carriers& carriers_;
    base::FailureLog failures_;
    router::TimeShares time_{share};
    ClientTable<Connection> clients_;
};

}  // namespace jetway::daemon
