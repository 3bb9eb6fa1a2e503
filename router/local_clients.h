// LocalClients: the router's side of the protocol with this machine's programs, apart from
// envelopes. It takes HELLO, ATTACH, DETACH, CANCEL and WORK, and tells a client of a drain.
//
// Promises: a client connects, attaches and claims work only as its terminal's rules and the access
// rules allow (router/connections/permissions.h). A refused frame changes nothing.
// Left to others: LocalServices keeps what is attached, GracefulRestart the sessions of the router
// before this one, and AddressCheck checks where a client's envelopes go.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "envelope/hello.h"
#include "router/connections/client_admission.h"
#include "router/forwarding/forwarding.h"
#include "router/graceful_restart.h"
#include "router/links/revocations.h"
#include "router/services/local_services.h"

namespace jetway::router {

class LocalClients {
public:
    // The parts of the router that it uses. They must outlive it.
    struct Parts {
        const Options& options;
        const base::Instant& now;
        ConnectionTable& connections;
        services::LocalServices& services;
        Forwarding& forwarding;
        Calls& calls;
        Farm& farm;
        GracefulRestart& restart;
        const Revocations& revocations;
        // It ends a connection with GOODBYE.
        std::function<void(Connection&, std::string_view code, std::string_view why)> close;
        std::function<void()> refresh_table;
        std::function<void()> on_services_changed;
    };
    explicit LocalClients(Parts parts) : of_(std::move(parts)) {}

    // See admit_client().
    base::Result<ClientRules> admit(const Arrival& who) const;
    // Gives a client the rules that apply to it now, or ends it if its HELLO would now be refused.
    void apply_rules(Connection& connection);
    // Why this client may not have a byte stream to `destination`.
    Refused why_no_stream(const Arrival& who, std::string_view destination) const;
    // The same for a new stream. The refusal is counted. `terminal` says where the client connects.
    Refused why_not_connect(const Arrival& who, std::string_view destination,
                            const std::string& terminal, base::Instant now);

    void on_hello(Connection& connection, const envelope::Hello& hello);
    void on_attach(Connection& connection, base::ByteView body);
    void on_detach(Connection& connection, base::ByteView body);
    void on_cancel(Connection& connection, base::ByteView body);
    void on_work(Connection& connection, base::ByteView body);
    void on_backlog(Connection& connection, base::ByteView body);
    void on_discard(Connection& connection, base::ByteView body);
    void on_renew(Connection& connection, base::ByteView body);
    void on_progress(Connection& connection, base::ByteView body);
    // Call it before the client's services are detached.
    void on_ended(Connection& client);

    // For a drain: asks the clients with a session what they are working on.
    void ask_for_work();
    // Tells the client that a drain has detached its service.
    void on_drained(TerminalId client, const std::string& service);
    services::LocalServices::Activity activity_of(TerminalId client) const;

    // A client whose connection shall lead to a service (`connect` in its HELLO). It may send there.
    // Take the connection over, and call on_closed(). When the service is reached, send `hello`.
    struct Connect {
        TerminalId client = 0;
        std::string owner;  // see owner_of()
        std::string service;
        envelope::Hello hello;
        bool is_accepting = false;  // `accept`: the handler of `service` will join it
        bool can_retry = false;     // it makes its call again if the router restarts
        std::shared_ptr<const Arrival> arrival{};  // see StreamCaller::client
    };
    // Returns the clients that have sent nothing but their HELLO, as they must.
    std::vector<Connect> take_connects();

private:
    bool is_foreign(const Connection& connection, const std::string& service) const;
    void end_namesake(const Connection& client);
    void continue_session(Connection& client, const ClientSession& session);
    void refuse(Connection& connection, const base::Reason& why);
    Refused why_not_attach(const Connection& connection,
                           const std::vector<envelope::ServiceEntry>& services) const;

    Parts of_;
    std::map<std::pair<std::string, std::string>, TerminalId> by_session_;  // and owner; with flows
    std::vector<TerminalId> to_connect_;  // clients whose connection shall lead to a service
};

}  // namespace jetway::router
