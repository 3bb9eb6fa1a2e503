// DirectLinks: connections with mutual TLS between two routers that aren't neighbours. They carry
// only what one of the two sends to the other, while the mesh has a route (docs/networks.md).
//
//   HELLO ──► measuring ──► switching ──► in use ──► retiring ──► gone
//             is it better?  new envelopes wait       `stop`: the other end takes back exactly
//                            until a marker has       what has not arrived, and says GOODBYE
//                            crossed the routed path
//
// A last path that has been silent for `dead_after` is `suspended`: it loses its routes and envelopes
// as a dead link does, but keeps its connection for a while, and is in use again when it is heard.
//
// A switch has two markers. Until the first has arrived, only heavy senders wait, so that their backlog
// at the relays delays nobody else.
//
// A direct link is a Neighbour, like a tunnel. It is never resumed, and without a route it can't be
// made again. So a silent or idle link ends early only when a probe has shown that the route works.
//
// Promises: both switches lose, repeat and reorder nothing. When the link breaks, its unacknowledged
// envelopes take the routed path as possible duplicates.
// Left to others: finding a connection (Rendezvous), who may have a link (DirectPaths), its
// routes (LastPaths), and its second connection (DirectStreams).
#pragma once

#include <map>
#include <string>
#include <vector>

#include "gossip/gossip.h"
#include "router/direct/direct_streams.h"
#include "router/direct/last_paths.h"
#include "router/direct/path_race.h"
#include "router/direct/rendezvous.h"
#include "router/links/peering.h"

namespace jetway::router {

class DirectLinks {
public:
    static constexpr base::Duration idle_timeout = std::chrono::seconds(60);

    enum class Phase : std::uint8_t { measuring, switching, in_use, retiring, suspended };
    using Ending = Rendezvous::Ending;

    class Listener {
    public:
        virtual ~Listener() = default;
        // Must end the connection with GOODBYE, and call on_ended().
        virtual void close(Connection& connection, std::string_view code, std::string_view why) = 0;
        // Sends a notice over the routed path.
        virtual void send(const std::string& machine, const envelope::DirectNotice& notice) = 0;
        // The link has entered `switching` or `in_use`.
        virtual void on_phase(const Neighbour& link, Phase phase) = 0;
        virtual void on_suspended(Neighbour& link) = 0;
        // The link is silent, and stays because no route is known to work.
        virtual void on_silent(Neighbour& link) = 0;
        // The link still has the envelopes that weren't acknowledged.
        virtual void on_down(Neighbour link, Ending ending, const std::string& why) = 0;
    };

    // All of these must outlive this object.
    DirectLinks(Peering::Shared shared, Peering& peering, const gossip::Gossip& gossip,
                LastPaths& last_paths, DirectStreams& streams, Listener& listener)
        : of_(shared),
          peering_(peering),
          gossip_(gossip),
          last_paths_(last_paths),
          streams_(streams),
          listener_(listener) {}

    // A dial has succeeded. Returns 0 if the connection isn't wanted. The leader says HELLO on one
    // connection only, and so chooses among those of both ends.
    TerminalId on_connected(const std::string& machine, Arrival arrival, base::Instant now);
    // Returns true if a link has begun.
    bool on_hello(Connection& connection, const envelope::Hello& hello, base::Instant now);
    void on_frame(Connection& connection, base::ByteView body, base::Instant now);
    // Takes `probe`, `echo` and `marker`.
    void on_notice(const std::string& machine, const envelope::DirectNotice& notice,
                   base::Instant now);
    // Call it when the connection has had a PONG or a deadline.
    void review(Connection& connection, base::Instant now);
    // Call it when the connection is about to close for its silence. Returns true if it shall stay.
    bool outlasts_silence(const Connection& connection, base::Instant now);
    void on_ended(const Connection& connection);
    // Finds out soon whether the link to that machine works, if there is one.
    void check(std::string_view machine, base::Instant now);
    // The route to that machine, or what it announces, has changed.
    void review_soon(std::string_view machine, base::Instant now);
    // A byte stream of a program has had data for that machine, or from it.
    void note_use(std::string_view machine, base::Instant now);

    // Ends the link in order.
    void retire(const std::string& machine, Ending ending, const std::string& why,
                base::Instant now);

    void on_deadline(base::Instant now);
    base::Instant next_deadline() const;

    struct View {
        const Neighbour& link;
        Phase phase;
    };
    std::vector<View> all() const;
    bool has(std::string_view machine) const { return links_.contains(machine); }
    std::size_t size() const { return links_.size(); }

private:
    struct Link {
        LinkId id = 0;
        Phase phase = Phase::measuring;
        base::Instant phase_at{};
        base::Instant review_at{};
        base::Instant used_at{};
        base::Instant routed_at{};  // when the mesh last had a route to the machine
        std::uint64_t carried = 0;  // envelopes, at `used_at`

        std::uint64_t route_probe = 0;  // the number of the probe that tests the route; 0 if none
        base::Instant route_probe_at{};
        bool has_route_answered = false;
        PathRace race{};
        base::Instant period_at{};
        std::uint64_t period_bytes = 0;
        std::uint64_t period_stream_bytes = 0;
        int lost_periods = 0;

        std::uint64_t marker = 0;  // it tells this link from earlier ones
        base::Instant marker_at{};
        base::Instant doubtful_since = base::never;
        bool has_marker_arrived = false;
        bool drops_large_packets = false;

        Ending ending = Ending::broken;
        std::string why{};
    };

    bool is_leader(std::string_view machine) const { return of_.options.machine < machine; }
    bool has_chosen(const std::string& machine) const;
    bool has_sound_route(std::string_view machine) const;
    bool confirm_route(Link& link, const std::string& machine, base::Instant now);
    void give_up(Link& link, Connection& connection);
    void add(Connection& connection, const envelope::Hello& hello, base::Instant now);
    void review(const std::string& machine, base::Instant now);
    void measure(Link& link, Neighbour& neighbour, Connection& connection, base::Instant now);
    void go_on_switching(Link& link, Neighbour& neighbour, Connection& connection,
                         base::Instant now);
    void watch(Link& link, const Neighbour& neighbour, base::Instant now);
    void send_frame(Connection& connection, const envelope::DirectNotice& notice,
                    base::Instant now);

    Peering::Shared of_;
    Peering& peering_;
    const gossip::Gossip& gossip_;
    LastPaths& last_paths_;
    DirectStreams& streams_;
    Listener& listener_;
    std::map<std::string, Link, std::less<>> links_;
    std::map<TerminalId, std::string> greeting_;  // we have dialled, and wait for their HELLO
    std::uint64_t markers_ = 0;
};

std::string_view phase_name(DirectLinks::Phase phase);

}  // namespace jetway::router
