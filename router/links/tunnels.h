// Tunnels: connections to any machine of the mesh, with mutual TLS inside a byte stream. They carry
// the envelopes and byte streams of protected services (docs/protocol.md, "Tunnels").
//
//   to() ──► opening: frames wait ── on_opened(), HELLO ──► up ──► it breaks or is idle ──► gone
//                │                                          ▲
//                └── on_open_failed() ──► gone              └── accepted(), HELLO
//
// A tunnel is a Neighbour without routes, so it has the acknowledgements, the fair queue and the
// holds of a link. It is never resumed: its byte stream survives the loss of relays by itself.
// Left to the daemon: the byte stream and TLS.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "base/failure_log.h"
#include "envelope/stream_request.h"
#include "router/links/peering.h"

namespace jetway::router {

class Availability;
class RouteTable;

class Tunnels {
public:
    static constexpr std::size_t per_machine_max = 4;

    // It ends a connection with GOODBYE, and calls on_ended().
    using Close = std::function<void(Connection&, std::string_view code, std::string_view why)>;
    // The tunnel is gone. It still has the envelopes that weren't acknowledged. With `failure`,
    // there will be no other tunnel to its machine soon.
    using OnDown = std::function<void(Neighbour tunnel, const base::Error* failure)>;
    Tunnels(Peering::Shared shared, NeighbourTable& neighbours, Close close, OnDown on_down,
            const Availability& availability)
        : of_(shared),
          neighbours_(neighbours),
          close_(std::move(close)),
          on_down_(std::move(on_down)),
          availability_(availability) {}

    // The tunnel to send into, which may still be opening. It fails if the last one has just failed.
    base::Result<Neighbour*> to(std::string_view machine, base::Instant now);

    struct Open {
        LinkId tunnel = 0;
        std::string machine;
    };
    // Answer each with on_opened() or on_open_failed().
    bool has_opens() const { return !opens_.empty(); }
    std::vector<Open> take_opens() { return std::exchange(opens_, {}); }
    // These two return 0 if the connection isn't wanted.
    TerminalId on_opened(LinkId id, Arrival arrival, base::Instant now);
    TerminalId accepted(Arrival arrival, base::Instant now);
    void on_open_failed(LinkId id, const base::Error& why, base::Instant now);

    void on_hello(Connection& connection, const envelope::Hello& hello, base::Instant now);
    void on_ended(const Connection& connection, base::Instant now);
    void end(LinkId id, std::string_view code, std::string_view why);
    // Ends all tunnels, and opens no more.
    void stop();
    bool has_unacknowledged() const;  // direct links count, too

    void on_deadline(base::Instant now);
    base::Instant next_deadline() const { return next_sweep_; }

    // Call it when the table has changed, and at next_review(). It ends the tunnels to machines that
    // are gone. Envelopes in a tunnel fail over as they do on a link: it calls `reroute` for that.
    void review(const RouteTable& table, const std::function<void(Neighbour&)>& reroute,
                base::Instant now);
    base::Instant next_review() const { return next_review_; }

    // The messages of protected byte streams: see StreamForwarder.
    envelope::StreamSent send(std::string_view machine, base::ByteView head, base::ByteView data,
                              const std::shared_ptr<base::Bytes>* owner, base::Instant now);
    // Counts a frame that has come. Returns its tunnel, or nullptr if that is gone.
    const Neighbour* on_stream_frame(const Connection& from);

private:
    struct Failure {
        base::Error why;
        base::Instant retry_at;
    };

    Neighbour& add(std::string machine, base::Instant now);
    Connection* open_connection(Arrival arrival, base::Instant now);
    void note_failure(const std::string& machine, const base::Error& why, base::Instant now);
    void remove(const Neighbour& tunnel, const base::Error* failure);

    Peering::Shared of_;
    NeighbourTable& neighbours_;
    Close close_;
    OnDown on_down_;
    const Availability& availability_;
    std::map<std::string, base::Instant> reopened_at_;
    std::vector<Open> opens_;
    std::map<std::string, Failure, std::less<>> failures_;
    std::map<LinkId, std::uint64_t> swept_;  // how much each had carried at the last sweep
    base::Instant next_sweep_ = base::never;
    base::Instant next_review_ = base::never;
    base::FailureLog failure_log_;
    bool is_stopped_ = false;
};

}  // namespace jetway::router
