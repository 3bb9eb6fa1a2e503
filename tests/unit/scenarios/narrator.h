// Narrator: prints what the routers of a scenario do. Each line says when, which router, and what.
//
// It prints changes of links, selected routes, catalogs and envelopes. On request, it also prints
// each ANNOUNCE with news. It passes all events on to the simulator's checker.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/checks/checker.h"
#include "sim/world/world.h"

namespace jetway::scenarios {

class Narrator final : public sim::Observer {
public:
    // The kinds of events that are printed. A scenario adds `messages`,
    // `heartbeats` and `connections` with `show`.
    std::set<std::string, std::less<>> shown = {"routes", "services", "links", "reports",
                                                "envelopes"};
    bool quiet = false;  // prints nothing while it is true

    void say(const sim::World& world, std::string_view kind, const std::string& who,
             const std::string& what);
    std::vector<std::string> take_lines();

    // The machine's name in the output. A second machine with the same name gets a ' after it.
    std::string name(const sim::World& world, sim::HostId host) const;
    void set_name(sim::HostId host, std::string name) { names_[host] = std::move(name); }
    // The width of the columns with names.
    std::size_t width = 1;

    // When a route, a catalog or a link last changed.
    base::Instant changed() const { return changed_; }
    std::uint64_t announces() const { return announces_; }
    std::uint64_t announced_bytes() const { return announced_bytes_; }
    // The next router on that link's side, and the way that an
    // envelope took to this machine, as a-b-c.
    std::string next_router(const sim::World& world, sim::HostId host, gossip::LinkId link) const;
    std::string way_of(std::uint64_t envelope, sim::HostId host) const;
    sim::Checker& checker() { return checker_; }

    void on_turn(sim::World& world, sim::HostId host) override;
    void on_changed(sim::World& world, sim::HostId host, std::string_view machine) override;
    void on_envelope(sim::World& world, sim::HostId host, std::optional<sim::HostId> from,
                     const envelope::Frame& frame) override;
    void on_other_sent(sim::World& world, sim::HostId host, terminal::TerminalId terminal,
                       const envelope::Frame& frame) override;
    void on_report(sim::World& world, sim::HostId host, const base::Report& report) override;
    bool sniffing() const override { return true; }

private:
    void tell_messages();
    struct Seen {
        std::uint32_t life = 0;
        std::uint64_t version = 0;
        std::size_t waiting = 0;
        std::map<std::string, std::string> routes;    // by machine, as printed
        std::map<std::string, std::string> services;  // by machine, as printed
    };
    void tell_changes(const sim::World& world, sim::HostId host, std::string_view kind,
                      std::map<std::string, std::string>& before,
                      std::map<std::string, std::string> now);
    std::string peer(const sim::World& world, sim::HostId host, terminal::TerminalId id) const;

    std::vector<std::string> lines_;
    std::vector<std::string> messages_;  // of the current turn
    std::map<sim::HostId, std::string> names_;
    std::map<sim::HostId, Seen> seen_;
    std::map<std::pair<std::uint64_t, sim::HostId>, std::string> ways_;
    base::Instant changed_{};
    std::uint64_t announces_ = 0;
    std::uint64_t announced_bytes_ = 0;
    sim::Checker checker_{{}};
};

}  // namespace jetway::scenarios
