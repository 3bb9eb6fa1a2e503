// NameServer: answers DNS questions over UDP and TCP. protocols/names/responder.h says what the names in the
// mesh's domain stand for. All other names are asked of the servers in `names.upstream`, or of
// those that the machine had without the router (resolv_file.h, resolved_upstream.h). Those servers
// also come before a domain that a member has chosen (lan_lookups.h).
//
// Every few minutes it looks up a name as the programs of this machine do. If that question doesn't
// come here, an event says so.
//
// Over TCP, `client_limit` connections at once; then the one that has waited longest is closed for
// a new one.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/failure_log.h"
#include "config/deployment.h"
#include "protocols/names/responder.h"
#include "runtime/daemon/clients.h"
#include "runtime/daemon/dns/dns_connection.h"
#include "runtime/daemon/dns/dns_forwarder.h"
#include "runtime/daemon/dns/domain_keeper.h"
#include "runtime/daemon/dns/doors.h"
#include "runtime/daemon/dns/lan_lookups.h"
#include "runtime/daemon/dns/mesh_directory.h"
#include "runtime/daemon/dns/resolved_upstream.h"
#include "runtime/daemon/listen_retry.h"
#include "runtime/io/lookup/lookup.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/datagrams.h"
#include "runtime/io/sockets/listener.h"

namespace jetway::daemon {

class ResolvWatcher;

class NameServer {
public:
    static constexpr std::size_t client_limit = 64;

    // Both are borrowed.
    NameServer(Carriers& carriers, ByteStreams& streams);
    ~NameServer();

    // Does what the deployment says now. Relative paths start at `folder`. After an error nothing
    // has changed.
    base::Result<void> update(const config::MachineConfig& machine, const std::string& folder,
                              ListenPhase phase);

    // `service` or `service@machine` for a name or a virtual IP. It needs no listener. Errors:
    // `forbidden` for a host outside the mesh, `no-route`, and `starting` while it may still appear.
    base::Result<std::string> resolve(const std::string& host);
    // Call it before resolve(). Returns null if that can answer at once. Otherwise it asks whether the
    // LAN has the name, and calls `on_done` in a later turn, unless the result is destroyed first.
    std::shared_ptr<const void> prepare(const std::string& host, std::function<void()> on_done);

    router::ProcessFigures::Clients clients() const { return clients_.counters(); }
    void on_domains_changed() { domains_.follow_soon(); }
    // Some of the names that don't lead to a service that has them, each as a sentence.
    std::vector<std::string> clashes();

private:
    struct Sockets {
        std::unique_ptr<io::Datagrams> udp;
        std::unique_ptr<io::Listener> tcp;
    };
    using Reply = DnsConnection::Reply;

    base::Result<Sockets> listen(const config::Address& address);
    void open_missing();
    void accept(std::unique_ptr<io::Stream> client);
    // Answers a question, now or later; with nothing if the message is no question.
    void ask(base::ByteView message, bool over_tcp, const Reply& reply);
    void respond(DnsRequest request, const Reply& reply);
    // True if a service wants the name as its domain, but the LAN may have it.
    bool may_hide_host(const std::string& name) const;

    void check_setup();
    void follow_resolv_conf();

    Carriers& carriers_;
    ByteStreams& streams_;
    config::NamesConfig config_{};
    std::string state_;
    std::map<std::string, Sockets> sockets_;  // by address
    std::unique_ptr<Doors> doors_;            // null if names have no addresses of this machine
    DnsForwarder forwarder_;
    ResolvedUpstream resolved_upstream_;
    base::FailureLog failures_;
    LanLookups lan_;
    MeshDirectory directory_;
    names::Responder responder_;
    DomainKeeper domains_;
    std::vector<std::string> clashes_;
    std::optional<std::uint64_t> clashes_computed_;  // of the route table
    io::Timer listen_timer_;
    io::Timer check_timer_;
    io::Timer resolv_timer_;
    std::unique_ptr<ResolvWatcher> resolv_watcher_;
    std::vector<config::Address> servers_;     // as `names.upstream` and resolv.conf have them
    std::vector<std::string> search_domains_;  // of resolv.conf
    std::function<void()> configure_domains_;
    std::unique_ptr<io::Lookup> check_;
    ClientTable<DnsConnection> clients_;
};

}  // namespace jetway::daemon
