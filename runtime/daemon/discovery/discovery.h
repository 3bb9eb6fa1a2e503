// Discovery: does the lookups, probes and dials that discovery::Membership asks for, talks to etcd,
// and tells the mesh this machine's address (docs/networks.md).
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "config/deployment.h"
#include "router/discovery/membership.h"
#include "router/discovery/own_address.h"
#include "runtime/daemon/carriers.h"
#include "runtime/daemon/discovery/etcd.h"
#include "runtime/daemon/discovery/introduction.h"
#include "runtime/io/lookup/lookup.h"

namespace jetway::daemon {

using discovery::chosen_neighbours;

// The hashes of the seeds without TLS and of the etcd members: see router::MovedMachines.
std::vector<std::uint64_t> seed_hashes(const config::MachineConfig& machine);

class Discovery {
public:
    // `on_reached` is called when reached() has changed.
    explicit Discovery(
        Carriers& carriers, std::function<void()> on_reached = [] {});
    ~Discovery();
    Discovery(const Discovery&) = delete;
    Discovery& operator=(const Discovery&) = delete;

    // Does what the deployment says now. Call it after Router::reconfigure(), which needs all_links().
    void update(const config::MachineConfig& machine);
    // These links, and those that were chosen here.
    std::vector<router::ConfiguredLink> all_links(std::vector<router::ConfiguredLink> fixed) const;
    void set_tls(std::shared_ptr<const io::TlsContext> tls) { tls_ = std::move(tls); }
    // Call it after each turn of the router in which something has happened.
    void on_turn();
    // See discovery::Membership.
    const std::vector<KnownMachine>& reached() const { return membership_.reached(); }
    void restore(const std::vector<KnownMachine>& reached) {
        membership_.restore(reached, carriers_.loop().now());
    }

private:
    void follow_etcd(const config::MachineConfig& machine);
    bool must_go_on(const config::MachineConfig& machine) const;
    void on_time();
    void announce();
    std::set<std::string> handshaking() const;
    void offer_direct_addresses();
    void apply_links();
    void look_up(const std::string& seed);
    void on_resolved(const std::string& seed, const io::Lookup::Found& found);
    transport::Target target_of(const base::Address& address) const;
    void probe(const discovery::Probe& probe);
    void on_met(const discovery::Probe& probe, const base::Result<Introduction::Met>& met,
                bool has_connected);
    bool seems_own_seed(const std::string& address) const;
    void report_failure(const std::string& address, const base::Error& why, bool is_seed);

    Carriers& carriers_;
    std::function<void()> on_reached_;
    base::Instant started_at_ = carriers_.loop().now();
    std::shared_ptr<const io::TlsContext> tls_;
    discovery::Membership membership_;
    discovery::OwnAddress own_address_;
    std::vector<config::Address> listen_;
    std::vector<config::Address> announced_listeners_;  // none if this machine relays nothing
    std::vector<std::string> announced_;
    std::vector<config::Address> seeds_;
    bool is_issuer_ = false;
    bool is_running_ = false;
    bool is_encrypted_only_ = false;
    router::OwnAddresses offered_;
    base::Instant next_interface_check_{};
    std::vector<std::string> etcd_members_;
    std::string etcd_prefix_;
    std::unique_ptr<Etcd> etcd_;
    std::vector<KnownMachine> listed_;                            // by etcd
    std::map<std::string, std::unique_ptr<io::Lookup>> lookups_;  // by seed
    // For each address that a seed's name has led to, that seed.
    std::map<std::string, std::string> seeds_by_address_;
    std::multimap<std::string, std::unique_ptr<Introduction>> probes_;  // by address
    base::FailureLog failures_;
    std::size_t neighbour_count_ = 0;
    io::Timer timer_;
};

}  // namespace jetway::daemon
