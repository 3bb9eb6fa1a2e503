#include "router/table/route_table.h"

#include <algorithm>
#include <charconv>

#include "router/table/availability.h"
#include "router/table/catalog_changes.h"
#include "router/table/queueing.h"

namespace jetway::router {

using envelope::CatalogService;
using envelope::Health;

namespace {

// `name` is that of the machine.
Offer offer_of(const CatalogService& entry, std::uint32_t machine, std::string_view name) {
    Offer offer{.machine = machine, .weight = entry.service.weight, .instance = entry.instance};
    offer.health = entry.health;
    offer.is_ejected = entry.reason == envelope::reason_breaker_open;
    offer.is_failing = entry.reason == envelope::reason_jobs_fail;
    offer.awaits_worker = entry.reason == envelope::reason_worker_restarts;
    offer.version = services::version_number(entry.service.version);
    if (!entry.service.capabilities.empty()) {
        services::Capabilities numbers;
        for (const std::string& capability : entry.service.capabilities) {
            numbers.push_back(services::capability_number(capability));
        }
        std::sort(numbers.begin(), numbers.end());
        offer.capabilities = std::make_shared<const services::Capabilities>(std::move(numbers));
    }
    if (!entry.address.empty()) {
        const auto address = envelope::parse_instance_address(entry.address);
        offer.takes = !address                  ? Takes::nothing  // a scheme of newer routers
                      : address->speaks_ninep() ? Takes::ninep
                                                : Takes::streams;
        if (address) {
            offer.reach = std::make_shared<const Offer::Reach>(
                Offer::Reach{*address, services::instance_id(name, *address), entry.primary});
        }
    } else if (entry.health == Health::detached &&
               (!entry.policy.empty() || entry.is_testimony())) {
        offer.takes = Takes::nothing;  // the entry is there for its policy, or for a promotion
        offer.testified_after = entry.primary.after;
    }
    if (!entry.policy.empty() && entry.policy_revision > 0) {
        base::Result<services::Policy> policy = services::parse_policy(entry.policy);
        if (policy) {  // newer routers may have new policies
            offer.policy_revision = entry.policy_revision;
            offer.policy = std::make_shared<const services::Policy>(std::move(*policy));
        }
    }
    return offer;
}

// Tells the sender of an envelope what to do, because no instance of the service takes envelopes.
std::string instead_of_envelopes(const ServiceEntry& service) {
    const std::string& name = service.name;
    if (service.http) {
        return "only `" + name + "` and `" + name +
               "@MACHINE` can be asked, because its instances are at http:// addresses";
    }
    return service.streams
               ? "the service takes connections, not envelopes: use `jetway connect " + name + "`"
               : "the service is a 9P file server: use `jetway 9p ls /svc/" + name + "`";
}

// A number for a capability of instances that take this.
std::uint64_t ability_of(std::uint64_t capability, Takes takes) {
    return capability + static_cast<std::uint64_t>(takes);
}

bool same_capabilities(const Offer& a, const Offer& b) {
    return a.capabilities == b.capabilities ||
           (a.capabilities != nullptr && b.capabilities != nullptr &&
            *a.capabilities == *b.capabilities);
}

std::shared_ptr<const services::Policy> usual_policy(services::Policy::Kind kind) {
    using Kind = services::Policy::Kind;
    static const auto nearest = std::make_shared<const services::Policy>();
    static const auto in_turn =
        std::make_shared<const services::Policy>(services::Policy{.kind = Kind::round_robin});
    return kind == Kind::nearest ? nearest : in_turn;
}

}  // namespace

bool ServiceEntry::has_main_port(std::uint16_t port) const {
    using Scheme = envelope::InstanceAddress::Scheme;
    return std::ranges::any_of(offers, [port](const Offer& one) {
        return one.takes == Takes::streams &&
               (one.reach->address.port == port ||
                (port == 80 && one.reach->address.scheme == Scheme::http) ||
                (port == 443 && one.reach->address.scheme == Scheme::https));
    });
}

bool ServiceEntry::has_further_port(std::uint16_t port) const {
    const services::Wanted wanted{.capability =
                                      services::capability_number(envelope::port_capability(port))};
    return std::ranges::any_of(offers, [&wanted](const Offer& one) {
        return one.takes == Takes::streams && wanted.can(one.capabilities.get());
    });
}

RouteTable::RouteTable(std::string self) {
    machine_index_.emplace(self, own_index);
    machines_.push_back({.name = std::move(self),
                         .self = true,
                         .next = 0,
                         .cost = 0,
                         .awaited = false,
                         .distance = 0});
}

const MachineEntry* RouteTable::machine(std::string_view name) const {
    const auto found = machine_index_.find(name);
    return found == machine_index_.end() ? nullptr : &machines_[found->second];
}

const ServiceEntry* RouteTable::service(std::string_view name, Takes what) const {
    if (const std::string_view capability = envelope::capability_of(name); !capability.empty()) {
        const std::uint64_t number = services::capability_number(capability);
        for (const Takes takes : {what, Takes::envelopes, Takes::streams, Takes::ninep}) {
            const auto found = capabilities_.find(ability_of(number, takes));
            if (found != capabilities_.end()) {
                return found->second.begin()->second;
            }
        }
        return nullptr;
    }
    const auto found = services_.find(name);
    return found == services_.end() ? nullptr : &found->second;
}

std::vector<std::string> RouteTable::claimants_of(std::string_view domain) const {
    const auto found = domains_.find(domain);
    return found == domains_.end() ? std::vector<std::string>()
                                   : std::vector(found->second.begin(), found->second.end());
}

void RouteTable::set_domain(const ServiceEntry& service, const std::string& before) {
    const std::string& now = service.offers.empty() ? std::string() : service.policy->domain;
    if (now == before) {
        return;
    }
    ++domains_version_;
    if (const auto old = domains_.find(before); old != domains_.end()) {
        old->second.erase(service.name);
        if (old->second.empty()) {
            domains_.erase(old);
        }
    }
    if (!now.empty()) {
        domains_[now].insert(service.name);
    }
}

void RouteTable::set_capabilities(ServiceEntry& service) {
    std::vector<std::pair<std::uint64_t, std::uint16_t>> now;
    for (const Offer& offer : service.offers) {
        const MachineEntry& at = machines_[offer.machine];
        if (at.is_confined) {
            continue;  // it could claim the capability of any other service
        }
        for (std::size_t i = 0; offer.capabilities != nullptr && i < offer.capabilities->size();
             ++i) {
            now.emplace_back(ability_of((*offer.capabilities)[i], offer.takes),
                             offer.up() ? at.distance : envelope::infinity);
        }
    }
    std::sort(now.begin(), now.end());
    const auto same = [](const auto& a, const auto& b) { return a.first == b.first; };
    now.erase(std::unique(now.begin(), now.end(), same), now.end());  // keeps the nearest
    if (now == service.capabilities) {
        return;
    }
    for (const auto& [capability, cost] : service.capabilities) {
        const auto found = capabilities_.find(capability);
        found->second.erase({cost, &service});
        if (found->second.empty()) {
            capabilities_.erase(found);
        }
    }
    for (const auto& [capability, cost] : now) {
        capabilities_[capability].insert({cost, &service});
    }
    service.capabilities = std::move(now);
}

// --- What has changed

std::vector<const ServiceEntry*> RouteTable::update(const gossip::Gossip& gossip,
                                                    services::LocalServices& services,
                                                    const Availability* availability,
                                                    base::Instant now) {
    gossip_version_ = gossip.table_version();
    services_version_ = services.version();
    for (const std::string& machine : std::exchange(changed_, {})) {
        const auto view = gossip.find(machine, gossip::RouteOrder::selected_first);
        if (view && view->catalog != nullptr && view->catalog->release.empty()) {
            too_old_.insert(machine);
            set_machine(machine, std::nullopt);
            continue;
        }
        too_old_.erase(machine);
        const base::Instant until =
            view || availability == nullptr
                ? now
                : availability->of({{}, machine}, {Waiter::Kind::stream}, now).until;
        if (until <= now || !keep_expected(machine, until)) {
            set_machine(machine, view);
        }
    }
    deployment_ = &services.deployment();
    if (std::exchange(policy_rules_version_, services.policy_rules_version()) !=
        services.policy_rules_version()) {
        for (const auto& [name, service] : services_) {
            pending(name);
        }
    }
    const auto& attached = services.attachments().instances();
    for (const std::string& service : services.take_changed_entries()) {
        set_commanded(service, services.permitted_policy(service));
        const auto found = attached.find(service);
        set_own_service(
            service, services.entries(service),
            found != attached.end() ? found->second : std::vector<services::Instance>());
    }
    return finish();
}

// Returns false if the machine has no server that is worth a wait.
bool RouteTable::keep_expected(const std::string& name, base::Instant until) {
    const MachineEntry* known = machine(name);
    if (known == nullptr || known->catalog == nullptr || known->stopping) {
        return false;
    }
    envelope::Catalog servers = *known->catalog;
    servers.services.erase_if([](const CatalogService& entry) {
        const auto address = envelope::parse_instance_address(entry.address);
        return !address || address->speaks_ninep();
    });
    if (servers.services.empty()) {
        return false;
    }
    servers.pack();
    const auto catalog = std::make_shared<const envelope::Catalog>(std::move(servers));
    const std::vector<gossip::LearnedRoute> no_routes;
    set_machine(name, gossip::Gossip::MachineView{name, no_routes, nullptr, catalog, false});
    machines_[machine_index_.find(name)->second].is_expected = true;
    next_expiry_ = std::min(next_expiry_, until);
    return true;
}

void RouteTable::review_expected() {
    if (std::exchange(next_expiry_, base::never) != base::never) {
        for (const MachineEntry& machine : machines_) {
            if (machine.is_expected) {
                note_own_change(machine.name);
            }
        }
    }
}

void RouteTable::set_commanded(const std::string& service, const envelope::PolicyRecord* record) {
    commanded_.erase(service);
    if (record == nullptr || record->policy.empty()) {
        return;
    }
    if (base::Result<services::Policy> policy = services::parse_policy(record->policy)) {
        commanded_[service] = {std::make_shared<const services::Policy>(std::move(*policy)),
                               record->revision, record->set_at};
    }
}

const services::Policy* RouteTable::declared_policy(std::string_view service) const {
    if (const auto found = commanded_.find(service); found != commanded_.end()) {
        return found->second.policy.get();
    }
    if (deployment_ == nullptr) {
        return nullptr;
    }
    const auto& shared = deployment_->shared_policies.by_service;
    const auto found = shared.find(service);
    return found != shared.end() ? &found->second : nullptr;
}

std::vector<std::string> RouteTable::declared_services() const {
    std::vector<std::string> names;
    names.reserve(commanded_.size());
    for (const auto& [name, commanded] : commanded_) {
        names.push_back(name);
    }
    if (deployment_ != nullptr) {
        for (const auto& [name, policy] : deployment_->shared_policies.by_service) {
            names.push_back(name);
        }
    }
    return names;
}

RouteTable::Pending& RouteTable::pending(std::string_view name) {
    auto found = services_.find(name);
    if (found == services_.end()) {
        found = services_.try_emplace(std::string(name)).first;
        found->second.name = name;
    }
    ServiceEntry& service = found->second;
    if (service.pending == 0) {
        pending_.push_back(
            {.service = &service, .old_offers = service.offers.size(), .outdated = {}});
        service.pending = pending_.size();
    }
    return pending_[service.pending - 1];
}

std::uint32_t RouteTable::add_machine(std::string_view name) {
    if (free_.empty()) {
        free_.push_back(static_cast<std::uint32_t>(machines_.size()));
        machines_.emplace_back();
    }
    const std::uint32_t index = free_.back();
    free_.pop_back();
    machines_[index].name = name;
    machine_index_.emplace(name, index);
    return index;
}

std::uint16_t RouteTable::distance_to(std::string_view machine,
                                      const gossip::LearnedRoute& route) const {
    if (!uses_direct_links_ || gossip::is_suspect(route.cost)) {
        return route.cost;
    }
    const auto measured = measured_distances_.find(machine);
    return std::min(distance_of(route.cost - std::min(route.cost, route.hops), route.hops),
                    measured != measured_distances_.end() ? measured->second : envelope::infinity);
}

void RouteTable::set_own_way(MachineEntry& machine, bool may_get_direct_link) const {
    const auto found = directs_.find(machine.name);
    const Direct direct = found != directs_.end() ? found->second : Direct{};
    machine.direct = direct.link;
    machine.own_next = direct.is_in_use ? direct.link : machine.next;
    machine.note_at = (direct.link != 0 ? !direct.is_in_use : may_get_direct_link)
                          ? base::Instant::min()
                          : base::never;
}

// behind() counts it as a change of gossip.
void RouteTable::note_own_change(std::string_view machine) {
    changed_.emplace(machine);
    --gossip_version_;
}

void RouteTable::set_uses_direct_links(bool uses) {
    if (std::exchange(uses_direct_links_, uses) != uses) {
        for (const auto& [name, index] : machine_index_) {
            note_own_change(name);
        }
    }
}

void RouteTable::set_measured_distance(std::string_view machine, std::uint16_t distance) {
    const auto found = measured_distances_.find(machine);
    if (distance == (found != measured_distances_.end() ? found->second : envelope::infinity)) {
        return;
    }
    note_own_change(machine);
    if (distance == envelope::infinity) {
        measured_distances_.erase(found);
    } else {
        measured_distances_[std::string(machine)] = distance;
    }
}

void RouteTable::clear_measured_distances() {
    for (const auto& [machine, distance] : std::exchange(measured_distances_, {})) {
        note_own_change(machine);
    }
}

void RouteTable::set_direct(const std::string& machine, Direct direct) {
    if (direct.link == 0) {
        directs_.erase(machine);
    } else {
        directs_[machine] = direct;
    }
    if (const auto found = machine_index_.find(machine); found != machine_index_.end()) {
        set_own_way(machines_[found->second], uses_direct_links_);
    }
}

void RouteTable::set_machine(std::string_view name,
                             const std::optional<gossip::Gossip::MachineView>& now) {
    const auto found = machine_index_.find(name);
    if (found == machine_index_.end() ? !now : found->second == own_index) {
        return;
    }
    const std::uint32_t index = found != machine_index_.end() ? found->second : add_machine(name);
    MachineEntry& machine = machines_[index];
    const bool routed = now && now->selected != nullptr;
    const std::uint16_t cost = routed ? now->selected->cost : envelope::infinity;
    const std::uint16_t distance = routed ? distance_to(name, *now->selected) : envelope::infinity;
    const bool same_way = machine.cost == cost && machine.distance == distance;
    machine.distance = distance;
    machine.next = routed ? now->selected->link : 0;
    machine.cost = cost;
    machine.hops = routed ? now->selected->hops : 0;
    machine.awaited = now && now->awaited;
    machine.is_expected = false;
    const std::shared_ptr<const envelope::Catalog> before =
        std::exchange(machine.catalog, now ? now->catalog : nullptr);
    machine.stopping = machine.catalog != nullptr && machine.catalog->stopping;
    machine.is_confined = machine.catalog != nullptr && machine.catalog->confined;
    has_seen_confined_ = has_seen_confined_ || machine.is_confined;
    set_own_way(machine, uses_direct_links_ && routed && now->selected->hops > 1 &&
                             machine.catalog != nullptr && machine.catalog->direct);
    if (before != machine.catalog) {
        for (const ChangedEntry& entry : changed_entries(before.get(), machine.catalog.get())) {
            Pending& service = pending(entry.service);
            service.outdated.push_back(index);
            if (entry.now != nullptr) {
                service.service->offers.push_back(offer_of(*entry.now, index, name));
            }
        }
    }
    if (!same_way && before != nullptr && machine.catalog != nullptr) {
        for (const CatalogService& entry : machine.catalog->services) {
            pending(entry.service.name);
        }
    }
    if (!now) {
        machine_index_.erase(found);
        free_.push_back(index);
    }
}

void RouteTable::set_own_service(std::string_view name, const std::vector<CatalogService>& entries,
                                 const std::vector<services::Instance>& attached) {
    Pending& service = pending(name);
    service.outdated.push_back(own_index);
    for (std::size_t i = 0; i < entries.size(); ++i) {
        Offer& offer =
            service.service->offers.emplace_back(offer_of(entries[i], own_index, self().name));
        offer.here = i < attached.size() ? attached[i].client : 0;
        offer.slots = i < attached.size() ? attached[i].service.concurrency : 1;
    }
}

std::vector<const ServiceEntry*> RouteTable::finish() {
    std::vector<const ServiceEntry*> computed;
    for (Pending& one : std::exchange(pending_, {})) {
        ServiceEntry& service = *one.service;
        const bool was_ninep = service.ninep;
        const std::string domain = service.policy != nullptr ? service.policy->domain : "";
        service.pending = 0;
        replace_offers(one);
        compute(service);
        service.computed = ++computed_;
        set_domain(service, domain);
        set_capabilities(service);
        ninep_version_ += was_ninep || service.ninep ? 1 : 0;
        if (service.offers.empty()) {
            note_forgotten(Hash()(service.name));
            services_.erase(services_.find(service.name));
        } else {
            computed.push_back(&service);
        }
    }
    return computed;
}

void RouteTable::replace_offers(Pending& of) {
    std::vector<Offer>& offers = of.service->offers;
    std::vector<std::uint32_t>& outdated = of.outdated;
    std::sort(outdated.begin(), outdated.end());
    const auto end = offers.begin() + static_cast<std::ptrdiff_t>(of.old_offers);
    offers.erase(std::remove_if(offers.begin(), end,
                                [&outdated](const Offer& offer) {
                                    return std::binary_search(outdated.begin(), outdated.end(),
                                                              offer.machine);
                                }),
                 end);
    std::stable_sort(offers.begin(), offers.end(), [this](const Offer& a, const Offer& b) {
        return a.machine != b.machine && machines_[a.machine].name < machines_[b.machine].name;
    });
}

// --- What follows from it

std::string_view why_set_aside(Standing standing) {
    return standing == Standing::outdated
               ? "it is an old primary: another server was promoted later"
           : standing == Standing::disputed
               ? "it is one of several primaries, and nobody knows which was promoted last"
               : "";
}

std::string_view RouteTable::why_set_aside(std::string_view machine,
                                           const CatalogService& entry) const {
    if (const auto found =
            entry.address.empty() || entry.health != Health::up || promotions_.stored().empty()
                ? services_.end()
                : services_.find(entry.service.name);
        found != services_.end()) {
        for (const Offer& offer : found->second.offers) {
            if (offer.instance == entry.instance && machines_[offer.machine].name == machine) {
                return router::why_set_aside(offer.standing);
            }
        }
    }
    return {};
}

bool RouteTable::is_up_at(std::string_view name, const MachineEntry& machine) const {
    const ServiceEntry* entry = service(name);
    return entry != nullptr && std::ranges::any_of(entry->offers, [&](const Offer& offer) {
               return offer.up() && &machine_at(offer.machine) == &machine;
           });
}

void RouteTable::compute(ServiceEntry& service) {
    promotions_.judge(service, [this](std::uint32_t index) {
        const MachineEntry& at = machines_[index];
        return at.self ? 0 : at.reachable() ? int{at.hops} : -1;
    });
    service.nearest.clear();
    service.awaited.clear();
    service.here.clear();
    service.listed_here = service.ninep = service.streams = service.envelopes = false;
    service.mixed = service.http = false;
    const Offer* first = nullptr;  // that is an instance
    for (const Offer& offer : service.offers) {
        const MachineEntry& at = machines_[offer.machine];
        service.listed_here = service.listed_here || at.self;
        service.ninep = service.ninep || offer.takes == Takes::ninep;
        service.streams = service.streams || offer.takes == Takes::streams;
        service.envelopes = service.envelopes || offer.takes == Takes::envelopes;
        service.http = service.http ||
                       (offer.reach != nullptr &&
                        offer.reach->address.scheme == envelope::InstanceAddress::Scheme::http);
        if (offer.takes != Takes::nothing) {
            first = first != nullptr ? first : &offer;
            service.mixed = service.mixed || !same_capabilities(*first, offer);
        }
        if (offer.up() && offer.takes == Takes::envelopes) {
            (at.reachable() ? service.nearest : service.awaited).push_back(offer.machine);
        }
        if (offer.here != 0) {
            service.here.push_back(offer.here);
        }
    }
    choose_policy(service);
    for (Offer& offer : service.offers) {
        offer.is_withdrawn = !service.policy->split.admits(offer.version);
    }
    service.has_confined =
        has_seen_confined_ && std::ranges::any_of(service.offers, [this](const Offer& offer) {
            return machines_[offer.machine].is_confined;
        });
    service.has_sound = std::any_of(
        service.offers.begin(), service.offers.end(),
        [this](const Offer& offer) { return offer.up() && machines_[offer.machine].is_sound(); });
    sort_candidates(service);
    settle_policy(service);
    add_instances(service);
}

// A command overrides `mesh.yml`, and that overrides what machines announce from their own files.
// Without `mesh.yml`, the revisions decide.
void RouteTable::choose_policy(ServiceEntry& service) {
    static const services::SharedPolicies none;
    const services::SharedPolicies& shared =
        deployment_ != nullptr ? deployment_->shared_policies : none;
    service.policy = usual_policy(services::Policy::Kind::nearest);
    service.policy_revision = 0;
    service.policy_machine.clear();
    for (const Offer& offer : service.offers) {
        if (offer.policy != nullptr &&
            accepts_policy_of(machines_[offer.machine].name, service.name)) {
            adopt_policy(service, offer);
        }
    }
    const auto of_mesh = shared.by_service.find(service.name);
    const bool is_shared = of_mesh != shared.by_service.end();
    if (is_shared) {
        services::Policy policy = of_mesh->second;
        if (policy.domain.empty()) {
            policy.domain = service.policy->domain;  // a new way to balance doesn't rename it
        }
        service.policy = std::make_shared<const services::Policy>(std::move(policy));
        service.policy_revision = std::max<std::uint64_t>(service.policy_revision, 1);
        service.policy_machine = shared.issuer;
    }
    if (const auto commanded = commanded_.find(service.name);
        commanded != commanded_.end() && (is_shared || shared.are_restricted ||
                                          commanded->second.revision >= service.policy_revision)) {
        service.policy = commanded->second.policy;
        service.policy_revision = commanded->second.revision;
        service.policy_machine = commanded->second.set_at;
    }
}

// Uses the announced policy if it is newer than the present one. Machines may announce different
// policies for a service: the highest revision wins. If two revisions are equal, the machine whose
// name sorts first wins.
void RouteTable::adopt_policy(ServiceEntry& service, const Offer& offer) {
    if (offer.policy_revision > service.policy_revision) {
        service.policy = offer.policy;
        service.policy_revision = offer.policy_revision;
        service.policy_machine = machines_[offer.machine].name;
    }
}

// Until now, `nearest` has the machine of every reachable instance. This lists each machine once in
// `reachable`. In `nearest` it keeps only those with the lowest cost, in an order that alternates
// between machines.
void RouteTable::sort_candidates(ServiceEntry& service) {
    service.reachable.clear();
    std::vector<std::uint32_t>& all = service.nearest;
    if (all.size() <= 1) {
        service.reachable = all;
        return;
    }
    std::stable_sort(all.begin(), all.end(), [this](std::uint32_t a, std::uint32_t b) {
        return machines_[a].distance < machines_[b].distance;
    });
    std::vector<std::pair<std::size_t, std::uint32_t>> rounds;  // round, machine
    for (const std::uint32_t machine : all) {
        const bool again = !service.reachable.empty() && service.reachable.back() == machine;
        if (!again) {
            service.reachable.push_back(machine);
        }
        if (machines_[machine].distance == machines_[all.front()].distance) {
            rounds.emplace_back(again ? rounds.back().first + 1 : 0, machine);
        }
    }
    std::stable_sort(rounds.begin(), rounds.end(),
                     [](const auto& a, const auto& b) { return a.first < b.first; });
    all.clear();
    for (const auto& [round, machine] : rounds) {
        all.push_back(machine);
    }
}

// Sets the default policy, and keeps the choosers as long as the service needs them.
void RouteTable::settle_policy(ServiceEntry& service) {
    // Jobs also wait while a server loads, and has no worker yet.
    service.envelopes =
        service.envelopes ||
        (service.streams && queueing_of(&service, service.policy.get()) != Queueing::none);
    if (service.policy_revision == 0 && service.ninep && !service.streams && !service.envelopes) {
        service.policy = usual_policy(services::Policy::Kind::round_robin);
    }
    const auto random = [&] {
        return base::Random(services::instance_id(self().name, service.name));
    };
    if (!service.ninep && !service.streams) {
        service.connecting = nullptr;
    } else {
        if (service.connecting == nullptr) {
            service.connecting = std::make_shared<ConnectBalance>(*service.policy, random());
        }
        service.connecting->chooser.set_policy(*service.policy);
        if (!service.policy->breaker.on()) {
            service.connecting->breakers.close_all();
        }
        service.connecting->instead = instead_of_envelopes(service);
    }
    const bool chooses = service.policy->needs_state() || service.mixed;
    if (!chooses || (!service.envelopes && service.policy->rules.empty())) {
        service.balancing = nullptr;
        return;
    }
    if (service.balancing == nullptr) {
        service.balancing = std::make_shared<ServiceBalance>(*service.policy, random());
        service.balancing->service = service.name;
    }
    if (!service.policy->breaker.on()) {
        service.balancing->breakers.close_all();
        service.balancing->breakers_here.close_all();
    }
    service.balancing->among.set_policy(*service.policy);
    service.balancing->here.set_policy(*service.policy);
    service.balancing->machines = service.reachable.size();
    service.balancing->instances_here = service.here.size();
}

// Lists the instances of a service whose policy needs them.
void RouteTable::add_instances(ServiceEntry& service) {
    service.instances.clear();
    service.places.clear();
    service.instances_here.clear();
    if (service.balancing == nullptr) {
        return;
    }
    for (const Offer& offer : service.offers) {
        const MachineEntry& at = machines_[offer.machine];
        const std::uint64_t id = services::instance_id(at.name, std::to_string(offer.instance));
        if (offer.here != 0) {
            service.instances_here.push_back({.id = id,
                                              .weight = offer.weight,
                                              .version = offer.version,
                                              .capabilities = offer.capabilities.get()});
        }
        if (!at.reachable() || !offer.up() || offer.takes != Takes::envelopes) {
            continue;
        }
        service.instances.push_back({.id = id,
                                     .weight = offer.weight,
                                     .cost = at.distance,
                                     .version = offer.version,
                                     .capabilities = offer.capabilities.get()});
        service.places.push_back({.machine = offer.machine, .beside = 1});
    }
    for (auto first = service.places.begin(); first != service.places.end();) {
        const auto next = std::find_if(
            first, service.places.end(),
            [first](const ServiceEntry::Place& place) { return place.machine != first->machine; });
        const auto beside = static_cast<std::uint32_t>(next - first);
        std::for_each(first, next, [beside](ServiceEntry::Place& place) { place.beside = beside; });
        first = next;
    }
}

void Destinations::forget() {
    for (Slot& slot : slots_) {
        slot.text.clear();
    }
}

Destination Destinations::look_up(std::string_view text, Takes what) const {
    const envelope::Address address = envelope::split_address(text);
    const std::string_view capability = envelope::capability_of(address.service);
    return {
        .address = address,
        .service = table_.service(address.service, what),
        .machine = address.machine.empty() ? nullptr : table_.machine(address.machine),
        .wanted = {.capability = capability.empty() ? 0 : services::capability_number(capability)}};
}

// A rule is applied at the envelope's first router, and again at the one that delivers it. Whoever
// names a machine gets what they asked for.
bool Destinations::apply_rules(Destination& to, base::ByteView headers) const {
    if (to.service == nullptr || to.service->balancing == nullptr || !to.address.machine.empty()) {
        return false;
    }
    const services::Rule* rule = to.service->policy->rules.find(headers);
    return rule != nullptr && apply_rule(to, *rule);
}

bool Destinations::apply_rule(Destination& to, const services::Rule& rule) const {
    switch (rule.chooses) {
        case services::Rule::Chooses::version:
            to.wanted.version = services::version_number(rule.what);
            return false;
        case services::Rule::Chooses::capability:
            to.wanted.capability = services::capability_number(rule.what);
            return false;
        case services::Rule::Chooses::service:
            to.service = table_.service(rule.what);
            return true;
    }
    return false;
}

Destination Destinations::remember(std::string_view text) {
    const Destination found = look_up(text);
    if (text.size() <= envelope::max_address) {  // a longer text is no address
        Slot& slot = slots_[slot_of(text)];
        const std::string_view name = found.address.service;
        slot.text = text;
        slot.service_size = name.size();
        slot.service = found.service;
        slot.machine = found.machine;
        slot.wanted = found.wanted;
        slot.client = 0;
        if (name.starts_with(envelope::client_prefix)) {
            std::from_chars(name.data() + envelope::client_prefix.size(), name.data() + name.size(),
                            slot.client);
        }
        const bool is_ordinary = found.wanted.capability == 0 &&
                                 (found.service == nullptr || !found.service->has_confined) &&
                                 name != "router" && name != "echo" &&
                                 (found.machine != nullptr ||
                                  (name.size() == text.size() && !envelope::reserved_name(name)));
        slot.is_plain =
            is_ordinary && (found.service == nullptr || found.service->balancing == nullptr);
        slot.has_policy = is_ordinary && !slot.is_plain &&
                          found.service->policy->kind != services::Policy::Kind::pool;
        slot.checked.way = 0;
        slot.checked.is_open = false;
    }
    return found;
}

}  // namespace jetway::router
