// Contacts: the addresses at which a router looks for machines that the mesh doesn't reach, and
// when it probes each. They are the seeds, recent neighbours, and the machines that etcd lists.
//
// Promises: while a seed or a recent neighbour is missing, some machine of each partition probes it
// every second. In a large mesh the others do so less often, so a seed that returns isn't flooded.
// Left to others: the probes, and making a link when one succeeds.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"
#include "router/discovery/mesh_view.h"

namespace jetway::discovery {

// Asks the router at an address for the name of its machine.
struct Probe {
    std::string address;
    std::string expected{};  // empty for a seed, which may have any name

    static constexpr base::Duration timeout = std::chrono::seconds(5);
};

class Contacts {
public:
    // The seeds as the deployment writes them.
    void set_seeds(const std::vector<std::string>& seeds);
    // With rare PINGs, the probes of reachable seeds would be most of the idle traffic.
    void set_saves_traffic(bool saves) { saves_traffic_ = saves; }
    // The machines that etcd lists.
    void set_listed(std::vector<KnownMachine> machines) { listed_ = std::move(machines); }
    // Call it as long as our link to that machine is up, or it is to be searched like such a one.
    void note_neighbour(const KnownMachine& machine, base::Instant now);
    // Ends the search for the recent neighbours for which `has_left` is true. Seeds stay.
    void forget(const std::function<bool(const std::string&)>& has_left);
    // The router at that address has said that this machine is revoked. It may lie, so only that
    // address is probed less often.
    void pause_as_revoked(const std::string& address, base::Instant now);
    void end_revoked_pauses() { pauses_.clear(); }

    // The seeds whose host names are to be looked up now. Answer each with on_resolved().
    std::vector<std::string> take_lookups(const MeshView& mesh, base::Instant now);
    // Without addresses the lookup has failed, and the earlier ones stay.
    void on_resolved(const std::string& seed, std::vector<std::string> addresses);

    // The probes to start now. Answer each with on_probed(); `machine` is empty if it has failed.
    std::vector<Probe> take_probes(const MeshView& mesh, base::Instant now);
    void on_probed(const Probe& probe, const std::string& machine, base::Instant now = {});
    // Says whether a seed that doesn't answer seems to be this machine's own public address. Such a
    // seed isn't missing while the router has neighbours. Returns whether the seed counts as our
    // own, which it doesn't if a machine has answered there.
    bool presume_own(const std::string& address, bool seems_own);

    // The other seeds that have answered once and that the mesh reaches, sorted by name.
    std::vector<KnownMachine> reachable_seeds(const MeshView& mesh) const;
    // True if that address is a seed's, or etcd lists it.
    bool is_named(const std::string& address) const;
    // True if a missing machine can come back through a seed that the mesh reaches, or through etcd.
    bool has_rendezvous(const MeshView& mesh) const;
    // The same, but also if this machine is a seed and has no neighbour.
    bool has_seed(const MeshView& mesh) const;

private:
    struct Seed {
        std::vector<std::string> addresses{};
        std::optional<base::Instant> looked_up_at{};
        bool is_resolving = false;
    };
    struct Contact {
        KnownMachine machine;  // a seed has no name until it has answered
        bool is_seed = false;
        std::optional<base::Instant> linked_at{};  // when it was last our neighbour, if lately
        std::optional<base::Instant> probed_at{};
        std::optional<base::Instant> met_at{};  // when it answered, and its link was dialled
        base::Instant reached_at{};             // when the mesh last reached it
        unsigned attempts = 0;                  // probes since then
        bool is_probing = false;
        bool seems_own = false;

        bool is_own(const MeshView& mesh) const {
            return seems_own && machine.name.empty() &&
                   mesh.neighbours.size() > mesh.suspects.size();
        }
    };
    struct Pause {
        base::Duration length{};
        base::Instant until{};
    };

    bool is_paused(const std::string& address, base::Instant now) const;
    void update_seed_contacts();
    void forget_old(const MeshView& mesh, base::Instant now);
    bool is_due(const Contact& contact, const MeshView& mesh, base::Instant now) const;
    base::Duration search_interval(const Contact& contact, const MeshView& mesh,
                                   base::Instant now) const;
    void add_listed(std::vector<Probe>& probes, const MeshView& mesh, base::Instant now);

    std::map<std::string, Seed> seeds_;
    std::vector<Contact> contacts_;
    std::map<std::string, Pause> pauses_;  // by address
    std::vector<KnownMachine> listed_;
    base::Instant listed_probed_at_{};
    std::size_t listed_probes_ = 0;
    bool saves_traffic_ = false;
};

}  // namespace jetway::discovery
