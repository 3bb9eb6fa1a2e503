// StreamForwarder: forwards the frames of byte streams (STREAM) by the machine that they go to. It
// doesn't know the streams.
//
//   from a neighbour ──┬──► for this machine: to StreamTransport
//                      └──► for another one ──┬──► to the next router, over the second connection
//   from send() ──────────────────────────────┘    of the link (stream_connections.cpp)
//
// Acknowledgements overtake the bulk: they use the link's own connection while the second is busy.
//
// Promises: no frame waits for a route, and none is answered. A frame that can't be sent on is
// dropped and counted. The ends of a stream notice that, and send it again.
// Left to others: everything about a stream, and which frames belong to it.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "envelope/stream_request.h"
#include "gossip/gossip.h"
#include "router/calls/tracer.h"
#include "router/connections/connection.h"
#include "router/connections/counters.h"
#include "router/connections/options.h"
#include "router/forwarding/stream_queues.h"
#include "router/links/traffic.h"
#include "router/transit/paths.h"

namespace jetway::router {

class StreamForwarder {
public:
    // All of these must outlive this object.
    StreamForwarder(const Options& options, ConnectionTable& connections, const Paths& paths,
                    const gossip::Gossip& gossip, Traffic& traffic)
        : options_(options),
          connections_(connections),
          paths_(paths),
          gossip_(gossip),
          traffic_(traffic) {}

    // Without this, a relay makes no spans. `tracer` is borrowed.
    void set_tracer(Tracer& tracer) { tracer_ = &tracer; }

    StreamQueues& queues() { return queues_; }
    const StreamQueues& queues() const { return queues_; }

    using Sent = envelope::StreamSent;
    // Sends a frame to another machine. Its body is `head`, which is copied, and then `data`, which
    // `*owner` owns. Without an owner, `data` is copied, too. Answers `full` while there is still
    // room for frames that come from neighbours. It sends nothing into tunnels.
    Sent send(std::string_view machine, base::ByteView head, base::ByteView data,
              const std::shared_ptr<base::Bytes>* owner, base::Instant now,
              bool is_protected = false);

    bool has_sound_route(std::string_view machine) const {
        const gossip::LearnedRoute* route = gossip_.selected(machine);
        return route != nullptr && !gossip::is_suspect(route->cost);
    }

    streams::PathTraits path_to(std::string_view machine, bool is_protected) const;

    // True if the route has more links than the hop limit lets a frame cross.
    bool is_too_far(std::string_view machine) const {
        const gossip::LearnedRoute* route = gossip_.selected(machine);
        return route != nullptr && route->hops >= options_.hop_limit;
    }
    // The address of this machine on the link that leads there; empty if there is none.
    std::string_view own_address_to(std::string_view machine) const;

    // For Router. A STREAM frame has come from a neighbour. Returns true if it is for this machine.
    bool on_frame(const Connection& from, const envelope::Frame& frame, base::Instant now);
    // For Router. The selected route or the catalog of that machine may have changed. `changed` also
    // means that the machine has restarted. There is no news before this router has sent a frame.
    enum class WayNews : std::uint8_t { none, changed, suspect };
    WayNews note_changed(std::string_view machine);
    // For Router. The machines whose frames take this link.
    std::vector<std::string> machines_behind(LinkId link) const;

private:
    // A frame for another machine. Its body is `head` and then `data`.
    struct Outgoing {
        std::string_view machine;
        std::uint8_t hops = 0;  // hops left
        base::ByteView head;
        base::ByteView data;
        const std::shared_ptr<base::Bytes>* owner = nullptr;  // of `data`
        std::uint8_t flags = 0;

        std::size_t size() const {
            return envelope::header_size + machine.size() + head.size() + data.size();
        }
    };
    // How a machine is reached.
    struct Way {
        LinkId link = 0;
        std::uint64_t incarnation = 0;  // of the machine; 0 if unknown
        bool is_suspect = false;
        friend bool operator==(const Way&, const Way&) = default;
    };

    std::optional<Refusal> pass_on(const Outgoing& frame, const Neighbour* next, std::size_t most,
                                   base::Instant now);
    bool expedite(const Outgoing& frame, const envelope::Header& header, const Neighbour& next,
                  base::Instant now);
    std::optional<Refusal> relay(const Outgoing& frame, const Neighbour* next, base::Instant now);
    // The counters of all links, and those of the links to that neighbour.
    std::array<StreamCounters*, 2> counters_with(std::string_view neighbour) {
        return {&traffic_.streams(), &traffic_.link(neighbour).streams};
    }

    const Options& options_;
    ConnectionTable& connections_;
    const Paths& paths_;
    const gossip::Gossip& gossip_;
    Traffic& traffic_;
    StreamQueues queues_{connections_};
    Tracer* tracer_ = nullptr;
    bool follows_ways_ = false;
    std::map<std::string, Way, std::less<>> ways_;  // to all machines with a route
};

}  // namespace jetway::router
