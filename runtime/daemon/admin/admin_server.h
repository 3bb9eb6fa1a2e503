// AdminServer: the connections of the HTTP listener. faces/http/site.h says what they can ask for.
// RouterRequests asks the routers.
//
// Limits: `client_limit` connections at once, then the one that has waited longest is closed for a
// new one; one request at a time on each; `patience` for a client that doesn't read its answer.
#pragma once

#include <map>
#include <memory>

#include "faces/http/site.h"
#include "runtime/daemon/admin/command_run.h"
#include "runtime/daemon/clients.h"
#include "runtime/daemon/listeners.h"

namespace jetway::daemon {

class AdminServer {
public:
    static constexpr std::size_t client_limit = 64;
    static constexpr base::Duration patience = std::chrono::seconds(10);

    // `carriers` is borrowed and outlives this.
    explicit AdminServer(Carriers& carriers);
    ~AdminServer();
    AdminServer(const AdminServer&) = delete;
    AdminServer& operator=(const AdminServer&) = delete;

    void accept(std::unique_ptr<io::Stream> stream, router::Arrival who, const WantedListener& at);
    // After a reload: gives each connection the token and rights that its listener has now, or closes
    // it if the listener is gone or would refuse its last request.
    void apply_listener_rules(const std::vector<WantedListener>& listeners);

    router::ProcessFigures::Clients clients() const {
        router::ProcessFigures::Clients clients = clients_.counters();
        clients.denied = denied_;
        return clients;
    }

private:
    class Connection;

    void note_denied(const Connection& client, const std::string& why);
    void ask(Connection& client, const http::Question& question);
    void scrape(Connection& client, const http::Question& question, const std::string& machine);
    void ask_doctor(Connection& client, const http::Question& question);
    void remove(Connection* client, bool stalled = false);

    Carriers& carriers_;
    RouterRequests requests_;
    // It asks every router of the mesh, so all clients that ask at the same time share one run.
    std::unique_ptr<CommandRun> doctor_;
    std::map<Connection*, http::Question> doctor_clients_;
    std::size_t scraped_bytes_ = 0;  // that all scrapes hold
    std::uint64_t denied_ = 0;  // requests
    base::Instant denial_reported_ = base::never;
    ClientTable<Connection> clients_;
};

}  // namespace jetway::daemon
