// RouteTable: all known machines and services, and the way to each of them. It combines the routes
// and catalogs that Gossip has learned with the services of this machine. Forwarding reads nothing
// else.
//
// The router changes the table only between two envelopes, and forwarding never does. A change
// costs as much as the machines and services that it concerns, no matter how many others there are:
//
//   set_machine(), set_own_service()    what has changed, each machine and each service once
//   finish()                            computes the services that these changes concern
//   update()                            does all this for what has changed since the last time
//
// Promises: the result is the same as that of a new table with the same machines and services.
//
// Destinations: looks up addresses in the table.
#pragma once

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "envelope/address.h"
#include "envelope/envelope.h"
#include "gossip/gossip.h"
#include "router/connections/connection.h"
#include "router/connections/options.h"
#include "router/services/local_services.h"
#include "router/services/policy.h"
#include "router/table/promotions.h"
#include "router/table/service_balance.h"
#include "router/table/service_lags.h"

namespace jetway::router {

class Availability;
struct ServiceMeter;

// A machine that has been announced.
struct MachineEntry {
    std::string name;
    bool self = false;
    LinkId next = 0;  // the first link of its selected route, or 0 if there is no route
    std::uint16_t cost = envelope::infinity;
    bool awaited = false;   // no feasible route, but a neighbour announces one: envelopes wait
    bool stopping = false;  // its router has said that it stops
    bool is_confined = false;
    // Its services, as the table has them; null for this machine.
    std::shared_ptr<const envelope::Catalog> catalog{};
    std::uint16_t distance = envelope::infinity;  // what `nearest` compares: see distance_of()
    LinkId direct = 0;    // the direct link that takes this router's own envelopes, or 0
    LinkId own_next = 0;  // where the shortcut sends them: `direct` or `next`
    // From then on, they need the general path: it notes the demand, or keeps them for a switch.
    mutable base::Instant note_at = base::never;
    std::uint16_t hops = 0;  // of its selected route
    // Gossip has lost it, but it will probably be back soon. Meanwhile `catalog` keeps its servers,
    // so that their names resolve and new connections wait.
    bool is_expected = false;

    bool reachable() const { return self || next != 0; }
    bool takes_streams() const { return reachable() || awaited || is_expected; }
    bool takes_flows() const { return catalog != nullptr; }
    // The incarnation with which its router has started, or 0 for this machine.
    std::uint64_t incarnation() const {
        return catalog != nullptr ? catalog->hello_incarnation() : 0;
    }
    // True if it has a route that crosses no suspect link.
    bool is_sound() const { return !gossip::is_suspect(cost); }
};

// With direct links, hops cost little. So a route's penalties count before its hops. The distance 1
// is that of a machine which a direct link has found on this machine's network.
inline std::uint16_t distance_of(std::uint64_t penalties, std::uint64_t hops) {
    return static_cast<std::uint16_t>(128 * std::min<std::uint64_t>(penalties, 255) +
                                      2 * std::min<std::uint64_t>(hops, 63));
}

// What an instance takes: envelopes if it has attached, or else what the scheme of its address says.
enum class Takes : std::uint8_t { envelopes, streams, ninep, nothing };

// Whether a server that its machine lists as up may have connections: see Promotions.
enum class Standing : std::uint8_t { good, outdated, disputed };
// Empty for `good`.
std::string_view why_set_aside(Standing standing);

// An entry of a service in the catalog of one machine.
struct Offer {
    // Where to connect to an instance.
    struct Reach {
        envelope::InstanceAddress address;
        std::uint64_t id = 0;  // see services::Candidate
        envelope::PrimaryTerm primary{};
    };

    std::uint32_t machine = 0;  // its index
    std::uint32_t weight = 1;
    std::uint32_t slots = 1;  // of an instance that is attached here
    std::uint64_t instance = 0;
    TerminalId here = 0;  // the connection of an instance that is attached to this router, or 0
    envelope::Health health = envelope::Health::up;
    Takes takes = Takes::envelopes;  // nothing: we don't know its scheme, or it is only a policy
    bool is_ejected = false;         // a pool's worker whose breaker is open
    bool is_failing = false;         // a pool's worker whose last jobs have failed
    bool awaits_worker = false;      // a pool has no worker at that machine, but expects one
    bool is_withdrawn = false;       // the split gives its version no share
    Standing standing = Standing::good;    // any other makes `health` unhealthy
    std::shared_ptr<const Reach> reach{};  // null for all that have no address
    std::uint64_t testified_after = 0;     // of an entry that only tells of a promotion
    std::uint64_t policy_revision = 0;
    std::shared_ptr<const services::Policy> policy{};  // null if the entry has none that we know
    std::uint32_t version = 0;                         // from version_number()
    std::shared_ptr<const services::Capabilities> capabilities{};  // null if it has none

    bool up() const { return health == envelope::Health::up; }
};

// A service that at least one machine lists.
struct ServiceEntry {
    std::string name;

    // Indices of machines with an instance that is up.
    std::vector<std::uint32_t> nearest;    // the nearest ones, once for each instance
    std::vector<std::uint32_t> reachable;  // all that can be reached, the nearest first
    std::vector<std::uint32_t> awaited;    // those without a route, for which envelopes wait

    std::vector<TerminalId> here;  // this machine's instances
    bool listed_here = false;      // this machine lists it
    bool ninep = false;            // it has an instance that is a 9P server
    bool streams = false;          // it has an instance that takes byte streams
    bool http = false;             // and one at an http:// address
    bool envelopes = false;        // it has an instance that takes envelopes, or none at all
    bool has_sound = false;        // it has an instance that is up, and behind no suspect link
    bool has_confined = false;     // one of its machines is confined
    bool mixed = false;            // not all of its instances have the same capabilities
    std::shared_ptr<const services::Policy> policy;  // never null in a finished table
    std::uint64_t policy_revision = 0;               // 0 if the policy is the default one
    std::string policy_machine;                      // where the policy was set
    mutable std::uint32_t turn = 0;  // counts the choices: forwarding writes only these three
    mutable std::shared_ptr<ServiceMeter> meter;  // null until ServiceMeters::of()
    mutable ServiceLags lags;

    // Each capability by ability_of(), and the cost of the way to the nearest instance that has it.
    std::vector<std::pair<std::uint64_t, std::uint16_t>> capabilities;

    // The instances to choose from. `balancing` is null if the policy is `nearest` without options
    // and all instances have the same capabilities: then it isn't needed.
    struct Place {
        std::uint32_t machine = 0;  // its index
        std::uint32_t beside = 1;   // how many instances that machine has, this one included
    };
    std::shared_ptr<ServiceBalance> balancing;
    std::vector<services::Candidate> instances;       // that are up on reachable machines
    std::vector<Place> places;                        // where each of `instances` is
    std::vector<services::Candidate> instances_here;  // the same order as `here`
    // Only for services that have an instance with an address.
    std::shared_ptr<ConnectBalance> connecting;

    std::vector<Offer> offers;   // sorted by the machine's name; all members above follow from them
    std::size_t pending = 0;     // used by RouteTable while it changes
    std::uint64_t computed = 0;  // another number after each change

    // True if its instances on that machine are left out, because better ones are up.
    bool avoids(const MachineEntry& machine) const { return has_sound && !machine.is_sound(); }
    bool is_on_several_machines() const {
        return offers.size() > 1 && offers.front().machine != offers.back().machine;
    }
    // True if an instance has this port in its address, or by its scheme: 80 for http://.
    bool has_main_port(std::uint16_t port) const;
    // True if an instance has it among its `ports`.
    bool has_further_port(std::uint16_t port) const;
    // True if a message to the service becomes an HTTP request.
    bool is_asked_by_http() const { return http && !envelopes; }
    // What to send to the service: envelopes, if any of its instances takes them.
    Takes takes() const {
        return envelopes || connecting == nullptr ? Takes::envelopes
               : streams                          ? Takes::streams
                                                  : Takes::ninep;
    }
};

class RouteTable {
public:
    // A table with this machine alone.
    explicit RouteTable(std::string self);
    RouteTable(const RouteTable&) = delete;
    RouteTable& operator=(const RouteTable&) = delete;

    // Takes over the route and the catalog of another machine. Without `now`, the machine is gone.
    void set_machine(std::string_view name, const std::optional<gossip::Gossip::MachineView>& now);
    // Takes over the entries of one of this machine's services. The first of them belong to the
    // `attached` instances, in the same order.
    void set_own_service(std::string_view name,
                         const std::vector<envelope::CatalogService>& entries,
                         const std::vector<services::Instance>& attached);
    // Takes over the policy record of a service, before set_own_service(). Null if there is none.
    void set_commanded(const std::string& service, const envelope::PolicyRecord* record);
    // Computes all services that the calls above concern, and returns those that still exist. The
    // table can't be read between the first of these calls and this one.
    std::vector<const ServiceEntry*> finish();

    // These three need an update() afterwards. The distance `infinity` stands for none.
    void set_uses_direct_links(bool uses);
    void set_measured_distance(std::string_view machine, std::uint16_t distance);
    void clear_measured_distances();
    // The next update() drops the machines that are no longer expected. Call it at next_expiry().
    void review_expected();
    base::Instant next_expiry() const { return next_expiry_; }
    // This one applies at once.
    struct Direct {
        LinkId link = 0;
        bool is_in_use = false;  // else envelopes wait in it
    };
    void set_direct(const std::string& machine, Direct direct);

    // Notes the machines whose route or catalog has changed, for update().
    void note_changed(const std::vector<std::string>& machines) {
        changed_.insert(machines.begin(), machines.end());
    }
    const std::set<std::string>& changed() const { return changed_; }
    // The number of changes that the table doesn't have yet.
    std::uint64_t behind(const gossip::Gossip& gossip,
                         const services::LocalServices& services) const {
        return gossip.table_version() - gossip_version_ + services.version() - services_version_;
    }
    // The same, but all changes of one machine count once. It bounds the memory that they take.
    std::uint64_t backlog(const services::LocalServices& services) const {
        return changed_.size() + services.version() - services_version_;
    }
    // Takes over these changes. Returns the services that they concern, as finish() does.
    std::vector<const ServiceEntry*> update(const gossip::Gossip& gossip,
                                            services::LocalServices& services,
                                            const Availability* availability = nullptr,
                                            base::Instant now = {});

    // Both return nullptr if the name is unknown. `?capability` is the service with the nearest
    // instance that has it and takes `what`, or else anything.
    const MachineEntry* machine(std::string_view name) const;
    const ServiceEntry* service(std::string_view name, Takes what = Takes::envelopes) const;

    // Why an instance that its catalog lists as up gets no connections. It is usually empty.
    std::string_view why_set_aside(std::string_view machine,
                                   const envelope::CatalogService& entry) const;
    const Promotions& promotions() const { return promotions_; }
    Promotions& promotions() { return promotions_; }

    const MachineEntry& self() const { return machines_[own_index]; }
    const MachineEntry& machine_at(std::uint32_t index) const { return machines_[index]; }
    // True if the machine offers the service, and that offer is up.
    bool is_up_at(std::string_view name, const MachineEntry& machine) const;
    // The machines that the table leaves out, because their routers are older than oldest_release.
    const std::set<std::string>& too_old() const { return too_old_; }
    bool has_seen_confined() const { return has_seen_confined_; }
    std::size_t machine_count() const { return machine_index_.size(); }
    // Calls visit(service) for every service, in no particular order.
    template <typename Visit>
    void for_each_service(Visit&& visit) const {
        for (const auto& [name, service] : services_) {
            visit(service);
        }
    }
    // True for the last services that have left the mesh.
    bool has_forgotten(std::string_view service) const {
        return std::find(forgotten_.begin(), forgotten_.end(), Hash()(service)) != forgotten_.end();
    }
    // The next router of this machine takes those over.
    const std::vector<std::size_t>& forgotten() const { return forgotten_; }
    void note_forgotten(std::size_t hash) {
        forgotten_.resize(std::min(forgotten_count_ + 1, forgotten_max));
        forgotten_[forgotten_count_++ % forgotten_max] = hash;
    }
    // A command or mesh.yml can give a policy to a service that no machine lists.
    const services::Policy* declared_policy(std::string_view service) const;
    std::vector<std::string> declared_services() const;
    bool accepts_policy_of(std::string_view machine, std::string_view service) const {
        return deployment_ == nullptr || !deployment_->shared_policies.are_restricted ||
               deployment_->may_set_policy(service, machine);
    }
    std::size_t service_count() const { return services_.size(); }
    // The services whose policy has this domain, sorted by name.
    std::vector<std::string> claimants_of(std::string_view domain) const;
    // Calls visit(domain, service, machine that has set it) for each policy with a domain. A policy
    // that was set by command counts also while no machine lists its service.
    template <typename Visit>
    void for_each_domain(const Visit& visit) const {
        for (const auto& [domain, claimants] : domains_) {
            for (const std::string& name : claimants) {
                visit(domain, name, service(name)->policy_machine);
            }
        }
        for (const auto& [name, commanded] : commanded_) {
            if (!commanded.policy->domain.empty() && !services_.contains(name)) {
                visit(commanded.policy->domain, name, commanded.set_at);
            }
        }
    }
    std::uint64_t domains_version() const { return domains_version_; }
    bool has_commanded_policy(std::string_view service) const {
        return commanded_.contains(service);
    }
    // How often a service was computed since the start. It shows what the changes have cost.
    std::uint64_t computed() const { return computed_; }
    // Grows whenever a service with a 9P server has changed.
    std::uint64_t ninep_version() const { return ninep_version_; }
    // True if that connection to this router has attached the service.
    bool attached(std::string_view name, TerminalId connection) const {
        const auto found = services_.find(name);
        return found != services_.end() &&
               std::find(found->second.here.begin(), found->second.here.end(), connection) !=
                   found->second.here.end();
    }

private:
    struct Hash {
        using is_transparent = void;
        std::size_t operator()(std::string_view text) const {
            return std::hash<std::string_view>{}(text);
        }
    };
    template <typename Value>
    using Map = std::unordered_map<std::string, Value, Hash, std::equal_to<>>;

    // A service that finish() must compute.
    struct Pending {
        ServiceEntry* service = nullptr;
        std::size_t old_offers = 0;           // how many there were; new ones come after them
        std::vector<std::uint32_t> outdated;  // machines whose old offers no longer apply
    };
    static constexpr std::uint32_t own_index = 0;

    Pending& pending(std::string_view service);
    std::uint32_t add_machine(std::string_view name);
    bool keep_expected(const std::string& name, base::Instant until);
    void note_own_change(std::string_view machine);
    std::uint16_t distance_to(std::string_view machine, const gossip::LearnedRoute& route) const;
    void set_own_way(MachineEntry& machine, bool may_get_direct_link) const;
    void replace_offers(Pending& of);
    void compute(ServiceEntry& service);
    void set_domain(const ServiceEntry& service, const std::string& before);
    void set_capabilities(ServiceEntry& service);
    void adopt_policy(ServiceEntry& service, const Offer& offer);
    void sort_candidates(ServiceEntry& service);
    void choose_policy(ServiceEntry& service);
    void settle_policy(ServiceEntry& service);
    void add_instances(ServiceEntry& service);

    std::vector<MachineEntry> machines_;  // an index stays the same as long as its machine is known
    std::vector<std::uint32_t> free_;     // indices of machines that are gone
    Map<std::uint32_t> machine_index_;
    Map<ServiceEntry> services_;
    // Policies that were set by command. They don't depend on any machine's catalog.
    struct Commanded {
        std::shared_ptr<const services::Policy> policy;
        std::uint64_t revision = 0;
        std::string set_at;
    };
    Map<Commanded> commanded_;
    Promotions promotions_;
    const services::Deployment* deployment_ = nullptr;  // for its shared policies
    std::uint64_t policy_rules_version_ = 0;
    std::vector<Pending> pending_;
    static constexpr std::size_t forgotten_max = 16'384;
    std::vector<std::size_t> forgotten_;  // hashes of names, in a ring
    std::size_t forgotten_count_ = 0;
    std::map<std::string, std::set<std::string>, std::less<>>
        domains_;  // the services that want it
    struct Nearer {
        using Way = std::pair<std::uint16_t, const ServiceEntry*>;  // its cost
        bool operator()(const Way& a, const Way& b) const {
            return a.first != b.first ? a.first < b.first : a.second->name < b.second->name;
        }
    };
    // The services that have a capability, by ability_of(), the nearest first.
    std::unordered_map<std::uint64_t, std::set<Nearer::Way, Nearer>> capabilities_;
    bool has_seen_confined_ = false;
    std::set<std::string> too_old_;
    std::uint64_t computed_ = 0;
    std::uint64_t ninep_version_ = 0;
    std::uint64_t domains_version_ = 0;
    std::set<std::string> changed_;     // machines that update() must look at
    std::uint64_t gossip_version_ = 0;  // the versions that the table has
    std::uint64_t services_version_ = 0;
    base::Instant next_expiry_ = base::never;
    bool uses_direct_links_ = false;
    std::map<std::string, std::uint16_t, std::less<>> measured_distances_;
    std::map<std::string, Direct, std::less<>> directs_;
};

// The result of looking up a destination. It is valid as long as the text and the table.
struct Destination {
    envelope::Address address;
    const ServiceEntry* service = nullptr;  // nullptr if the table has no such service
    const MachineEntry* machine = nullptr;  // nullptr if the address names no known machine
    services::Wanted wanted{};              // which of the instances
};

// Remembers the latest results, since senders often repeat their destinations.
class Destinations {
public:
    // `table` is borrowed.
    explicit Destinations(const RouteTable& table) : table_(table) {}

    const RouteTable& table() const { return table_; }
    // Call it whenever the table or the access rules have changed.
    void forget();

    struct Slot {
        std::string text;
        std::size_t service_size = 0;
        const ServiceEntry* service = nullptr;
        const MachineEntry* machine = nullptr;
        services::Wanted wanted{};
        // It names a service without a policy, a client, or anything on another machine.
        bool is_plain = false;
        bool has_policy = false;  // it would be plain but for a policy, which isn't `pool`
        TerminalId client = 0;    // of `client-N`

        // The latest envelope to here that has passed the checks of its addresses.
        struct Checked {
            std::string source;
            std::string reply_to;
            std::uint64_t way = 0;  // how it came; 0 if there was none
            const MachineEntry* machine = nullptr;
            bool is_protected = false;
            bool is_open =
                false;  // one without protection has passed, so no rule is about this slot
            TerminalId noted_at = 0;  // the instance that knows its sender as a protected caller
        };
        mutable Checked checked;

        Destination destination() const {
            const std::string_view whole = text;
            return {.address = {.service = whole.substr(0, service_size),
                                .machine = whole.substr(std::min(service_size + 1, whole.size()))},
                    .service = service,
                    .machine = machine,
                    .wanted = wanted};
        }
    };
    // What find() has remembered, or nullptr.
    const Slot* remembered(std::string_view text) const {
        const Slot& slot = slots_[slot_of(text)];
        return base::is_same_text(slot.text, text) ? &slot : nullptr;
    }

    Destination find(std::string_view text) {
        const Slot& slot = slots_[slot_of(text)];
        if (slot.text != text || text.empty()) {
            return remember(text);
        }
        const bool whole = slot.service_size == text.size();
        return {
            .address = {.service = text.substr(0, slot.service_size),
                        .machine = whole ? std::string_view() : text.substr(slot.service_size + 1)},
            .service = slot.service,
            .machine = slot.machine,
            .wanted = slot.wanted};
    }

    // Returns the same as find(), but doesn't remember it.
    Destination look_up(std::string_view text, Takes what = Takes::envelopes) const;

    // Applies the rules of the service (router/services/rules.h) to an envelope with these headers. Returns
    // true if it goes to another service.
    bool apply_rules(Destination& to, base::ByteView headers) const;
    // look_up(), and then the rules for `envelope`, which may be nullptr.
    Destination resolve(std::string_view text, const envelope::EnvelopeView* envelope) const {
        Destination to = look_up(text);
        if (envelope != nullptr) {
            apply_rules(to, envelope->headers);
        }
        return to;
    }
    bool apply_rule(Destination& to, const services::Rule& rule) const;

private:
    static constexpr std::size_t slots = 256;

    // A cheap hash: two texts that share a slot replace each other.
    static std::size_t slot_of(std::string_view text) {
        constexpr std::uint64_t golden_ratio = 0x9e3779b97f4a7c15;
        const std::size_t size = text.size();
        std::uint64_t mixed = size;
        if (size >= 8) {
            mixed += base::word_at(text.data()) + 3 * base::word_at(&text[(size - 8) / 2]) +
                     5 * base::word_at(&text[size - 8]);
        } else {
            for (const char c : text) {
                mixed = mixed << 8U | static_cast<unsigned char>(c);
            }
        }
        return ((mixed ^ mixed >> 32U) * golden_ratio >> 56U) % slots;
    }
    Destination remember(std::string_view text);

    const RouteTable& table_;
    std::array<Slot, slots> slots_;
};

}  // namespace jetway::router
