// AdminServer: the connections of the HTTP listener. faces/http/site.h says what they can ask for.
// Requests about this machine go to its router directly, where they take their turn (RequestQueue);
// those about other machines go through the mesh, from an in-process terminal.
//
// Limits: `client_limit` connections at once, then the one that has waited longest is closed for a
// new one; one request at a time on each; `ask_timeout` for a router's answer; `patience` for a
// client that doesn't read its answer.
#pragma once

#include <memory>

#include "base/pending_requests.h"
#include "faces/http/site.h"
#include "runtime/daemon/admin/doctor_requests.h"
#include "runtime/daemon/admin/scrape.h"
#include "runtime/daemon/admin/way_requests.h"
#include "runtime/daemon/clients.h"
#include "runtime/daemon/in_process.h"
#include "runtime/io/timer.h"

namespace jetway::daemon {

class AdminServer {
public:
    static constexpr std::size_t client_limit = 64;
    static constexpr base::Duration ask_timeout = std::chrono::seconds(5);
    static constexpr base::Duration patience = std::chrono::seconds(10);

    // Both are borrowed and outlive this.
    AdminServer(Carriers& carriers, ByteStreams& streams);
    ~AdminServer();
    AdminServer(const AdminServer&) = delete;
    AdminServer& operator=(const AdminServer&) = delete;

    // Serves a new connection. `write`: clients over TCP and TLS may change the router. On a Unix
    // socket, the rights of the client's user decide.
    void accept(std::unique_ptr<io::Stream> stream, bool write, const http::Entrance& entrance);

    router::ProcessFigures::Clients clients() const {
        router::ProcessFigures::Clients clients = clients_.counters();
        clients.denied = denied_;
        return clients;
    }

private:
    class Connection;
    struct PendingQuestion {
        Connection* client = nullptr;
        http::Question question;
        std::unique_ptr<Scrape> scrape{};  // for the metrics of an instance
    };

    void note_denied(const Connection& client, const std::string& why);
    void ask(Connection& client, const http::Question& question);
    std::uint64_t add_pending(Connection& client, const http::Question& question);
    void ask_elsewhere(Connection& client, const http::Question& question);
    void scrape(Connection& client, const http::Question& question);
    void answer(std::uint64_t id, const base::Result<envelope::Json>& answer);
    void on_timeout();
    void remove(Connection* client, bool stalled = false);

    Carriers& carriers_;
    ByteStreams& streams_;
    std::unique_ptr<InProcessClient> terminal_;  // sends the requests to other machines
    WayRequests way_requests_;                   // pings and traces
    DoctorRequests doctor_{carriers_};
    std::size_t scraped_bytes_ = 0;  // that the scrapes of `pending_` hold
    base::PendingRequests<PendingQuestion> pending_;
    io::Timer timeout_;
    std::uint64_t denied_ = 0;  // requests
    base::Instant denial_reported_ = base::never;
    ClientTable<Connection> clients_;
};

}  // namespace jetway::daemon
