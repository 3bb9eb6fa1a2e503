// Traffic: counts what went over each terminal since the router's start. A link has one row, even
// if many connections have carried it. Services and clients share the row of the local terminal
// where they connected, so the table doesn't grow with them.
//
//   a link            to-machine-b, from-machine-c
//   a local terminal  its name in the deployment; `local` is the default one
//   tunnels, direct   all tunnels; all direct links
//   ephemeral         the links of all ephemeral machines
//   in-process        services inside this program
//   unadmitted        connections from other machines that never became a link
//
// There are at most `most` rows, and as many neighbours. All further ones share the row `others`.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "router/connections/connection.h"
#include "router/connections/counters.h"
#include "router/links/neighbour.h"

namespace jetway::router {

class Traffic {
public:
    static constexpr std::size_t most = 1'024;

    // `…_in` counts what came from the peer, and `…_out` what went to it.
    struct Sums {
        std::string_view type = "local";  // or `network`
        std::string peer;                 // the machine that a link leads to
        std::size_t connections = 0;      // open now
        std::size_t queued_bytes = 0;     // now
        std::uint64_t envelopes_in = 0;
        std::uint64_t envelopes_out = 0;
        std::uint64_t frames_in = 0;
        std::uint64_t frames_out = 0;
        std::uint64_t bytes_in = 0;
        std::uint64_t bytes_out = 0;
        std::uint64_t refused = 0;  // envelopes that came and were refused
        std::uint64_t skipped = 0;  // frames that came and were ignored
    };
    using Rows = std::map<std::string, Sums, std::less<>>;

    // The sums of all links to one neighbour since the start.
    struct Link {
        std::uint64_t up = 0;            // times that a new link began
        std::uint64_t down = 0;          // times that a link ended
        std::uint64_t suspect = 0;       // times that a link became suspect
        std::uint64_t resumed = 0;       // times that a new connection resumed a link
        std::uint64_t resent = 0;        // frames that were sent again after that
        std::uint64_t failed_dials = 0;  // dials that led to no connection
        StreamCounters streams;
    };

    // Call it when a connection or a link has ended. Its counts are kept.
    void ended(const Connection& connection);
    void ended(const Neighbour& neighbour);
    // Drops the counts of a machine that has left the mesh.
    void forget(const std::string& machine);
    std::uint64_t ended_ephemeral_links() const { return ended_ephemeral_links_; }

    Link& link(std::string_view machine) { return row(links_, machine); }
    const Link* find_link(std::string_view machine) const {
        const auto found = links_.find(machine);
        return found != links_.end() ? &found->second : nullptr;
    }

    // The frames of byte streams, on all links.
    StreamCounters& streams() { return streams_; }
    const StreamCounters& streams() const { return streams_; }

    Rows rows(const ConnectionTable& connections, const NeighbourTable& neighbours) const;

private:
    template <typename Map>
    static typename Map::mapped_type& row(Map& map, std::string_view name) {
        auto found = map.find(name);
        if (found == map.end()) {
            found = map.try_emplace(std::string(map.size() < most ? name : "others")).first;
        }
        return found->second;
    }
    static void add(Rows& rows, const Connection& connection);
    static void add(Rows& rows, const Neighbour& neighbour);

    Rows gone_;
    std::map<std::string, Link, std::less<>> links_;
    StreamCounters streams_;
    std::uint64_t ended_ephemeral_links_ = 0;
};

}  // namespace jetway::router
