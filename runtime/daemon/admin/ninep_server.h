// NinepServer: serves a router's /svc tree over sockets. It has a Session for each connection, and
// an in-process terminal through which files send requests to services.
//
// Each client has the limits of a Session, and all clients of a user or an address share those of an
// svc::Owner. When they need too much memory, the one that needs most is closed. A client is also
// closed if an answer waits for it and it reads nothing for `patience`. When there are
// `client_limit` clients, one of them gives way to a new one, as choose_to_leave() says. A client
// that has a file open, or a tree mounted, is busy. If none gives way, the new one is closed at once
// and counted.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>

#include "faces/svc/tree.h"
#include "runtime/daemon/admin/ninep_instances.h"
#include "runtime/daemon/clients.h"
#include "runtime/daemon/listeners.h"
#include "runtime/daemon/in_process.h"
#include "runtime/io/loop/timer.h"

namespace jetway::daemon {

class NinepServer {
public:
    static constexpr base::Duration patience = std::chrono::seconds(30);
    static constexpr std::size_t client_limit = 4'096;

    // `carriers` is borrowed and outlives it.
    explicit NinepServer(Carriers& carriers);
    ~NinepServer();
    NinepServer(const NinepServer&) = delete;
    NinepServer& operator=(const NinepServer&) = delete;

    // The client is admitted or refused when it attaches.
    void accept(std::unique_ptr<io::Stream> stream, router::Arrival who, const WantedListener& at);
    // After a reload: ends the mounts that would now be refused, or that have lost a service.
    void apply_listener_rules(const std::vector<WantedListener>& listeners);
    // Writes the output that is ready. Call it at the end of every turn.
    void turn();
    void apply_access_rules() { instances_.apply_access_rules(); }

    router::ProcessFigures::Clients clients() const;

private:
    class Connection;
    void arm();
    std::shared_ptr<svc::Owner> find_owner(const std::string& name);
    void cancel_abandoned();
    void on_envelope(const envelope::EnvelopeView& view);
    void on_hold(const envelope::Frame& frame);
    svc::RouterAccess outside();
    const std::vector<svc::ServiceView>& services();

    Carriers& carriers_;
    base::FailureLog refusals_;
    std::unique_ptr<InProcessClient> asker_;
    svc::ServiceClient asks_;
    NinepInstances instances_;
    svc::Tree tree_;
    std::map<std::string, std::weak_ptr<svc::Owner>> owners_;  // by name: see router::owner_of
    std::vector<svc::ServiceView> services_;
    std::uint64_t services_version_ = 0;
    std::uint64_t ninep_version_ = 0;  // of the services that `instances_` knows
    std::uint64_t told_ = 0;           // the last version of the services that the tree knows
    std::uint64_t told_events_ = 0;    // the number of the last event that the tree knows
    std::set<Connection*> ready_;      // have output
    ClientTable<Connection> clients_;
    bool has_clients_ = false;  // or had some after the last turn
    io::Timer timer_;
};

}  // namespace jetway::daemon
