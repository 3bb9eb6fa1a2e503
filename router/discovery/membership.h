// Membership: joins a router to the mesh, and keeps it there (docs/networks.md).
//
//     seeds, etcd, recent neighbours ── Contacts ──► probe ──► a machine that we don't reach ──┐
//     members that have answered (Dialable) ──► anchors, and more contacts                     │
//     gossip: all machines and their addresses ──► ring ──► LinkChoice ◄───────────────────────┘
//
// Promise: the mesh is whole within 5 s after the network is, if all machines can dial a seed.
// Left to others: lookups, probes and dials. The daemon and the simulator each do them.
//
//     Every `tick`, and earlier if there is news:   update(), and do what it returns
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "router/discovery/contacts.h"
#include "router/discovery/dialable.h"
#include "router/discovery/growth.h"
#include "router/discovery/leaf_choice.h"
#include "router/discovery/link_choice.h"
#include "router/router.h"

namespace jetway::discovery {

struct Options {
    std::vector<std::string> seeds{};
    std::size_t neighbours = 4;
    std::vector<router::ConfiguredLink> fixed{};  // the links of the deployment
    // A machine with certificates makes no links without them, because an address may come from
    // somebody who lies.
    bool encrypted_only = false;
    bool relays = true;  // else LeafChoice chooses its links
};

class Membership {
public:
    static constexpr base::Duration tick = std::chrono::milliseconds(200);

    void set_options(Options options);
    // The machines that etcd lists.
    void set_listed(std::vector<KnownMachine> machines);
    // The addresses to keep for the next router, and those that the router before this one kept.
    const std::vector<KnownMachine>& reached() const { return reached_; }
    void restore(const std::vector<KnownMachine>& reached, base::Instant now);

    // See Contacts.
    void on_resolved(const std::string& seed, std::vector<std::string> addresses);
    // Returns true if the probe has found a machine that is to be dialled.
    bool on_probed(const Probe& probe, const std::string& machine, base::Instant now);
    // Call it, too, if the probe was refused because this machine is revoked.
    void pause_as_revoked(const Probe& probe, base::Instant now) {
        contacts_.pause_as_revoked(probe.address, now);
    }
    bool presume_own_seed(const std::string& address, bool seems_own) {
        return contacts_.presume_own(address, seems_own);
    }

    struct Effects {
        std::vector<std::string> lookups;
        std::vector<Probe> probes;
        bool links_changed = false;  // give all_links() to the router
        bool reached_changed = false;
    };
    // `handshaking`: see MeshView. The router itself knows the links that only lack their HELLO.
    Effects update(const router::Router& router, base::Instant now,
                   std::set<std::string> handshaking = {});

    // The time until the next update(). It is `tick` or more.
    base::Duration next_tick(const router::Router& router, base::Instant now) const;

    // Remembers the addresses of the chosen links that are up. update() does that, too. Returns true
    // if reached() has changed.
    bool note_links(const router::Router& router, base::Instant now);

    // The links that were chosen here.
    const std::vector<KnownMachine>& links() const { return links_; }
    // The same after those of the deployment, or after `fixed`.
    std::vector<router::ConfiguredLink> all_links() const { return all_links(options_.fixed); }
    std::vector<router::ConfiguredLink> all_links(std::vector<router::ConfiguredLink> fixed) const;
    // The seeds that the mesh reaches, and then the other machines that answer.
    const std::vector<KnownMachine>& anchors() const { return anchors_; }
    bool is_alone() const { return mesh_.neighbours.empty(); }
    bool has_seed() const { return contacts_.has_seed(mesh_); }

private:
    struct Machine {
        std::string address{};  // empty if it isn't on the ring
        std::vector<std::string> alternatives{};
        std::optional<base::Instant> lost_at{};
        std::shared_ptr<const envelope::Catalog> catalog{};  // which `address` is from
    };

    bool read_gossip(const gossip::Gossip& gossip, base::Instant now);
    void read_mesh(const router::Router& router, base::Instant now);
    void follow_dialable(const router::Router& router, const std::vector<KnownMachine>& anchors,
                         base::Instant now);
    void follow_certificate(const router::PeerCertificate& own);
    void follow_postponed(base::Instant now);
    bool is_behind_nat() const;
    bool keeps_anchor() const;
    std::string choose_watched(const router::Router& router, bool needs_anchors) const;
    bool can_dial(const std::string& address) const;

    Options options_;
    std::map<std::string, Machine> machines_;  // without other machines that are ephemeral
    router::PeerCertificate own_certificate_;
    MeshView mesh_;
    Growth growth_;
    std::vector<KnownMachine> postponed_;  // chosen neighbours whose dial has waited for `growth_`
    base::Instant postponed_at_{};
    std::optional<base::Instant> handshaking_since_;  // without a break
    bool has_lost_machines_ = false;                  // in `machines_`
    bool is_cut_off_ = false;                         // all links are suspect
    std::optional<std::uint64_t> mesh_version_;
    Contacts contacts_;
    Dialable dialable_;
    LinkChoice choice_;
    LeafChoice leaf_choice_;
    std::vector<KnownMachine> anchors_;
    std::vector<KnownMachine> reached_;
    std::vector<KnownMachine> links_;
    std::string watched_;  // see router::ConfiguredLink
};

}  // namespace jetway::discovery
