// DirectPaths: gives traffic the shortest way that the network has (docs/networks.md). It decides
// who may have a direct link, and keeps forwarding in step with the links.
//
//   own traffic ──► Demand ──┐
//   instances ──► Nearness ──┴──► Rendezvous ──dials──► DirectLinks ──► RouteTable, streams
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "router/direct/demand.h"
#include "router/direct/direct_links.h"
#include "router/direct/nearness.h"
#include "router/direct/rendezvous.h"
#include "router/forwarding/forwarding.h"
#include "router/links/record_exchange.h"
#include "router/stream_ends/stream_transport.h"

namespace jetway::router {

class DirectPaths final : private DirectLinks::Listener {
public:
    // The parts of the router that it uses. They must outlive it.
    struct Parts {
        Peering::Shared shared;
        Peering& peering;
        gossip::Gossip& gossip;
        RecordExchange& records;
        RouteTable& table;
        Paths& paths;
        Forwarding& forwarding;
        StreamTransport& streams;
        const base::Instant& now;
        // It ends a connection with GOODBYE, and calls on_ended().
        std::function<void(Connection&, std::string_view code, std::string_view why)> close;
        std::function<void()> refresh_table;
        std::function<void(const Cause&)> on_gossip;  // it has changed gossip
    };
    DirectPaths(Parts parts, base::Random random);

    // For the daemon. on_connected() returns 0 if the connection isn't wanted.
    void set_own(OwnAddresses own);
    TerminalId on_connected(const DirectDial& dial, Arrival arrival);
    void on_dial_failed(const DirectDial& dial, const base::Error& why) {
        rendezvous_of(dial).on_dial_failed(dial, why, of_.now);
    }
    void on_observed(const DirectDial& dial, const base::Result<Rendezvous::Observed>& observed) {
        rendezvous_of(dial).on_observed(dial, observed, of_.now);
    }

    // For Router.
    void on_hello(Connection& connection, const envelope::Hello& hello);
    DirectLinks& links() { return links_; }
    const DirectLinks& links() const { return links_; }
    const DirectStreams& streams() const { return streams_; }
    void on_machine_changed(const std::string& machine);
    void reconfigure();
    // Ends links in order, and makes no more. Last paths stay until stop().
    void announce_stop();
    void stop();
    bool has_closing_link() const;
    bool is_last_path(const std::string& machine) const { return last_paths_.is_needed(machine); }
    void turn();
    base::Instant next_deadline() const {
        return std::min({rendezvous_.next_deadline(), links_.next_deadline(), survey_at_});
    }
    std::vector<DirectDial> take_dials() { return rendezvous_.take_dials(); }

    // Whether traffic to that machine is direct, and if not, why.
    struct Path {
        std::string_view state;  // `direct`, `neighbour`, `trying` or `relayed`
        std::string why{};
        base::Duration retry_in{};
    };
    Path path_to(const std::string& machine) const;

    struct Counters {
        Rendezvous::Counters rendezvous;
        std::uint64_t up = 0;      // links that came into use
        std::uint64_t broken = 0;  // links that didn't end in order
        std::uint64_t failed_second_connections = 0;
    };
    Counters counters() const {
        return {rendezvous_.counters(), up_, broken_, streams_.rendezvous().counters().failed};
    }

private:
    Rendezvous& rendezvous_of(const DirectDial& dial) {
        return dial.for_streams ? streams_.rendezvous() : rendezvous_;
    }
    Refused why_not(const std::string& machine) const;
    Refused why_full(const std::string& machine);
    bool is_next_hop(const std::string& machine) const;
    void want(const std::string& machine);
    void on_notice(const std::string& machine, const envelope::DirectNotice& notice);
    void survey();
    void resend_streams(const Neighbour& link);

    void close(Connection& connection, std::string_view code, std::string_view why) override {
        of_.close(connection, code, why);
    }
    void send(const std::string& machine, const envelope::DirectNotice& notice) override;
    void on_phase(const Neighbour& link, DirectLinks::Phase phase) override;
    void on_suspended(Neighbour& link) override;
    void on_silent(Neighbour& link) override;
    void on_down(Neighbour link, DirectLinks::Ending ending, const std::string& why) override;

    Parts of_;
    Demand demand_;
    Nearness nearness_;
    Rendezvous rendezvous_;
    LastPaths last_paths_;
    DirectStreams streams_;
    DirectLinks links_;
    std::map<std::string, std::uint64_t> incarnations_;  // of the machines that we have tried
    base::Instant survey_at_ = base::never;
    std::uint64_t up_ = 0;
    std::uint64_t broken_ = 0;
    bool is_stopped_ = false;
};

}  // namespace jetway::router
