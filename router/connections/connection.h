// Connection: a terminal, and what the router knows about its peer.
// ConnectionTable: all connections. It knows which of them have a deadline or something to write,
// and which must be closed.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/tcp_statistics.h"
#include "base/time.h"
#include "gossip/routes.h"
#include "router/connections/arrival.h"
#include "router/connections/client_backlog.h"
#include "router/connections/client_flows.h"
#include "router/connections/client_work.h"
#include "router/connections/link_kind.h"
#include "router/connections/open_requests.h"
#include "router/connections/permissions.h"
#include "router/connections/protected_callers.h"
#include "router/connections/silence_excuses.h"
#include "router/connections/slots.h"
#include "terminal/terminal.h"

namespace jetway::router {

using gossip::LinkId;
using terminal::TerminalId;

// Allows `rate` events per second. They may all come at once.
class RateLimit {
public:
    bool allow(std::size_t rate, base::Instant now) {
        if (now >= window_ + std::chrono::seconds(1)) {
            window_ = now;
            used_ = 0;
        }
        return used_++ < rate;
    }
    bool is_used_up(std::size_t rate, base::Instant now) const {
        return used_ >= rate && now < window_ + std::chrono::seconds(1);
    }

private:
    base::Instant window_{};
    std::size_t used_ = 0;
};

// The forwarding keeps this state for each connection.
struct ForwardingState {
    std::uint64_t envelopes_in = 0;   // from it
    std::uint64_t envelopes_out = 0;  // delivered to it
    std::uint64_t pool_jobs = 0;      // how many of those were jobs of a pool
    std::uint64_t next_sampled = UINT64_MAX;  // by `envelopes_in`: see Tracer
    base::Instant last_envelope{};    // from it, or delivered to it
    base::Instant watched{};          // when AnswerWatch last looked at an envelope from it
    std::string own_source;           // the last `source` that passed the check
    OpenRequests open_requests;
    ClientWork work;
    ClientBacklog backlog;
    ClientFlows flows;
    std::uint64_t missed_events =
        0;  // copies that it lost because it was stalled: see Backpressure
    // Services that it has detached. It may still owe answers in their names.
    std::deque<std::string> detached;
    std::string allowed_destination;  // the last destination that its terminal's rules allowed
    RateLimit errors;                 // error envelopes and trace reports that it causes
    ProtectedCallers protected_callers;  // its answers to them take a tunnel
    bool has_called_protected = false;   // see ProtectedCalls
    RateLimit cancels;                   // notices to other routers that it causes
};

struct Connection {
    static constexpr std::size_t most_detached = 64;

    Connection(const terminal::Options& options, terminal::Terminal::Spec spec, Arrival from,
               base::Instant now)
        : terminal(options, std::move(spec), now),
          arrival(std::move(from)),
          owner(owner_of(arrival)) {}

    void note_detached(const std::string& service) {
        forwarding.own_source.clear();
        if (forwarding.detached.size() >= most_detached) {
            forwarding.detached.pop_front();
        }
        forwarding.detached.push_back(service);
    }
    bool had(std::string_view service) const {
        return std::find(forwarding.detached.begin(), forwarding.detached.end(), service) !=
               forwarding.detached.end();
    }

    terminal::Terminal terminal;
    Arrival arrival;
    std::string owner;           // see owner_of()
    std::size_t unfinished = 0;  // bytes of its unfinished frame, as ConnectionLimits counts them
    std::size_t unread = 0;      // bytes that wait to be written, counted there, too
    bool refused = false;        // because of a limit, which was reported
    LinkId neighbour = 0;        // the link that it belongs to or has belonged to, or 0

    // Only for routers.
    LinkKind kind = LinkKind::ordinary;
    bool is_private = false;  // see Neighbour
    // True if the frame is protected, and so must be from the router at the other end itself.
    bool has_protected(const envelope::Frame& frame) const {
        return (frame.flags & envelope::flag::is_protected) != 0
                   ? kind != LinkKind::ordinary || is_private
                   : kind == LinkKind::tunnel;
    }
    RateLimit refused_records;
    std::size_t reassembling = 0;  // bytes of the link's unfinished frames in pieces
    std::uint64_t round_trips_seen = 0;
    bool defers_second_connection = false;  // see Peering::second_connection_due()
    bool is_unproxied = false;  // both ends see the same port, so TCP's round trip is the link's
    SilenceExcuses excuses{};
    std::optional<base::TcpStatistics> tcp;  // the last sample; none after a silence
    base::Instant bulk_until{};              // so long, the bytes of streams probably queue in it

    // Only for services and clients.
    std::string client;                    // `client-<number>`, never used again by this router
    std::string address;                   // client@machine
    std::string program;                   // as its HELLO says; may be empty
    base::Bytes source_entry;              // `source` and this address, as msgpack
    std::shared_ptr<const TerminalRules> rules;  // see admit_client()
    std::string connect;                   // the service that its connection shall lead to
    std::string accept;                    // the destination whose handler shall join it
    bool knows_calls = false;              // it takes CANCEL and streamed calls
    bool unhealthy = false;                // it attached services and does not answer PINGs
    std::uint64_t client_number = 0;       // in `client`
    std::string session;                   // the SHA-256 of its session; empty if it has none
    bool is_handed_over = false;           // the router stops, and has sent it the last ACK
    std::optional<base::Instant> busy_until;  // of the work that it had when it fell silent

    ForwardingState forwarding;

    // Used by ConnectionTable.
    struct Listed {
        base::Instant deadline = base::never;  // when its terminal has something to do
        bool to_write = false;
        bool ended = false;
    } listed;
};

class ConnectionTable {
public:
    static constexpr std::size_t most = Slots<Connection>::most;

    explicit ConnectionTable(std::uint16_t numbering = 0) : all_(numbering) {}

    // Adds a connection. Returns nullptr if there are `most` already.
    Connection* open(const terminal::Options& options, std::string name, terminal::Type type,
                     Arrival arrival, base::Instant now, base::Duration extra_hello_time = {});
    Connection* find(TerminalId id) { return all_.find(id); }
    const Connection* find(TerminalId id) const { return all_.find(id); }
    void erase(TerminalId id);
    std::size_t size() const { return all_.size(); }

    // Gives a client its name. The number is that of its terminal, unless it continues a session.
    void name_client(Connection& connection, std::uint64_t number, std::string_view machine);
    // Both return nullptr unless that client is up. `name` is `client-N`.
    const Connection* find_client(std::uint64_t number) const;
    const Connection* find_client(std::string_view name) const;
    bool has_renamed_clients() const { return !renamed_.empty(); }

    // Notes the present deadline of the connection's terminal. Call it when the deadline has
    // changed.
    void arm(Connection& connection);
    base::Instant next_deadline() const {
        return deadlines_.empty() ? base::never : deadlines_.begin()->first;
    }
    // The same if it can only have become earlier. A later one is noted when this one has come.
    void arm_if_earlier(Connection& connection) {
        if (connection.terminal.deadline() < connection.listed.deadline) {
            arm(connection);
        }
    }
    // Returns the next connection whose deadline has passed, or nullptr. Call arm() afterwards, or
    // its next deadline is missed.
    Connection* take_due(base::Instant now);

    // Call it when the connection's terminal has output.
    void list_for_write(Connection& connection) {
        if (!std::exchange(connection.listed.to_write, true)) {
            to_write_.push_back(connection.terminal.id());
        }
    }
    // The connections that have output. Each is listed once.
    std::vector<TerminalId> take_writes();
    // The same without an allocation. `writes` must be empty.
    void take_writes(std::vector<TerminalId>& writes);
    bool has_writes() const { return !to_write_.empty(); }

    // Call it when the connection's terminal is closing. take_closes() then tells the daemon to
    // close the connection. Returns false if end() was called before.
    bool end(Connection& connection);
    std::vector<TerminalId> take_closes() { return std::exchange(to_close_, {}); }

    // Calls visit(connection) for every connection.
    template <typename Visit>
    void for_each(Visit&& visit) {
        all_.for_each(visit);
    }
    template <typename Visit>
    void for_each(Visit&& visit) const {
        all_.for_each(visit);
    }

private:
    Slots<Connection> all_;
    std::map<std::uint64_t, TerminalId>
        renamed_;  // the clients whose number isn't their terminal's
    std::set<std::pair<base::Instant, TerminalId>> deadlines_;
    std::vector<TerminalId> to_write_;
    std::vector<TerminalId> to_close_;
};

}  // namespace jetway::router
