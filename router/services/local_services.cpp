#include "router/services/local_services.h"

#include <algorithm>
#include <set>

#include "base/in_quotes.h"
#include "envelope/address.h"
#include "envelope/instance_address.h"
#include "router/services/slots.h"

namespace jetway::services {

using base::Error;
using base::in_quotes;
using base::Result;

namespace {

// A program that attached is asked at least so often, and has at most so long to answer.
constexpr base::Duration most_ping_interval = std::chrono::seconds(5);
constexpr base::Duration most_ping_timeout = std::chrono::seconds(2);

// The services of `deployment` are sorted by name.
const ConfiguredService* find_configured(const Deployment& deployment, std::string_view service) {
    const auto found = std::lower_bound(
        deployment.services.begin(), deployment.services.end(), service,
        [](const ConfiguredService& one, std::string_view name) { return one.name < name; });
    return found != deployment.services.end() && found->name == service ? &*found : nullptr;
}

}  // namespace

Error malformed(std::string detail) {
    return {"bad-envelope", std::move(detail)};
}

std::optional<Error> why_not_name(std::string_view name) {
    if (name.empty()) {
        return malformed("this request needs `service`, the name of a service");
    }
    if (!envelope::valid_name(name)) {
        return malformed(
            "a service's name must be 1 to 128 of A-Z a-z 0-9 . _ - and start with a letter or "
            "digit");
    }
    if (envelope::reserved_name(name) || name == "route") {
        return Error{"forbidden", "the name " + in_quotes(name) +
                                      " is reserved: `route`, `router`, `echo` and names that "
                                      "start with `client-` are the router's own"};
    }
    return std::nullopt;
}

// --- What is here, and what changed

bool LocalServices::has(std::string_view service) const {
    return registrations_.has(service) || attachments_.instances().contains(service);
}

std::vector<std::string> LocalServices::names() const {
    std::vector<std::string> names;
    for (const auto& [name, instances] : attachments_.instances()) {
        names.push_back(name);
    }
    for (const auto& [name, instances] : registrations_.services()) {
        if (!attachments_.instances().contains(name)) {
            names.push_back(name);
        }
    }
    return names;
}

std::vector<envelope::CatalogService> LocalServices::catalog() const {
    std::set<std::string_view> names;
    for (const auto& [name, instances] : attachments_.instances()) {
        names.insert(names.end(), name);
    }
    for (const ConfiguredService& service : deployment_.services) {
        names.insert(service.name);
    }
    for (const auto& [name, instances] : registrations_.services()) {
        names.insert(name);
    }
    for (const auto& [name, setting] : policies_.requested()) {
        names.insert(name);
    }
    for (const auto& [name, until] : awaited_) {
        names.insert(name);
    }
    for (const auto& [name, after] : testimonies_) {
        names.insert(name);
    }
    std::vector<envelope::CatalogService> all;
    all.reserve(names.size());
    for (const std::string_view name : names) {
        append_entries(all, name, true);
    }
    return all;
}

envelope::CatalogEntries LocalServices::updated_catalog(const envelope::CatalogEntries& last) {
    const ChangedNames::Names names = unannounced_.take();
    if (!names) {
        return catalog();
    }
    envelope::CatalogEntries::ByName changes;
    for (const std::string& name : *names) {
        append_entries(changes[name], name, true);
    }
    return last.with(changes);
}

std::vector<envelope::CatalogService> LocalServices::entries(std::string_view service) const {
    std::vector<envelope::CatalogService> entries;
    append_entries(entries, service, false);
    return entries;
}

void LocalServices::append_entries(std::vector<envelope::CatalogService>& to,
                                   std::string_view service, bool is_for_others) const {
    if (!deployment_.access.may_offer(service, deployment_.machine)) {
        return;  // the rule came after the service
    }
    const std::size_t first = to.size();
    const ConfiguredService* listed = configured(service);
    if (const auto attached = attachments_.instances().find(service);
        attached != attachments_.instances().end()) {
        const Drains::Drain* drain = drains_.of(service);
        to.reserve(first == 0 ? attached->second.size() : 0);
        const bool draining = drain != nullptr && (is_for_others || !drain->serves_locally);
        for (const Instance& instance : attached->second) {
            const envelope::Health health = draining           ? envelope::Health::draining
                                            : instance.healthy ? envelope::Health::up
                                                               : envelope::Health::unhealthy;
            to.push_back({with_listed_values(instance.service), instance.number, health});
            to.back().service.concurrency = 1;
            if (!worker_marks_.empty() && !mark_of(instance.client, attached->first).empty()) {
                to.back().reason = mark_of(instance.client, attached->first);
            }
        }
        if (draining && awaited_.contains(service)) {
            to[first].reason = envelope::reason_worker_restarts;
        }
    } else if (awaited_.contains(service)) {
        to.push_back({.service = with_listed_values(
                          {.name = std::string(service), .capabilities = {}, .version = {}}),
                      .health = envelope::Health::draining,
                      .reason = std::string(envelope::reason_worker_restarts)});
    } else if (listed != nullptr && listed->addresses.empty() && !registrations_.has(service)) {
        to.push_back({envelope::ServiceEntry{.name = listed->name,
                                             .capabilities = listed->capabilities,
                                             .version = listed->version,
                                             .weight = listed->weight},
                      0, envelope::Health::detached});
    }
    if (const auto registered = registrations_.services().find(service);
        registered != registrations_.services().end()) {
        for (const Registration& one : registered->second) {
            to.push_back({.service = with_listed_values(one.service),
                          .instance = one.number,
                          .health = one.health(drains_),
                          .address = one.address,
                          .reason = one.why_unhealthy(drains_)});
            if (one.check.asks_role()) {
                to.back().primary = claims_.of({one.service.name, one.address});
            }
            if (auto& all = to.back().service.capabilities;
                slots_of(one.service) > 0 && all.size() < envelope::max_capabilities) {
                all.emplace_back(slots_marker);
                if (one.where.scheme == envelope::InstanceAddress::Scheme::http &&
                    all.size() < envelope::max_capabilities) {
                    all.emplace_back(queries_marker);
                }
            }
        }
    }
    if (const auto after = testimonies_.find(service); after != testimonies_.end()) {
        to.push_back({.service = {.name = std::string(service), .capabilities = {}, .version = {}},
                      .health = envelope::Health::detached,
                      .primary = {after->second, after->second}});
    }
    const PolicySettings::Setting* setting = policies_.find(service);
    if (setting == nullptr) {
        return;
    }
    if (to.size() == first) {  // a service that isn't here: this entry carries only its policy
        to.push_back({.service = {.name = std::string(service), .capabilities = {}, .version = {}},
                      .instance = 0,
                      .health = envelope::Health::detached});
    }
    // One entry of the service is enough to announce its policy.
    to[first].policy = setting->policy.text();
    to[first].policy_revision = setting->revision;
}

const ConfiguredService* LocalServices::configured(std::string_view service) const {
    return find_configured(deployment_, service);
}

// The values of a service with addresses describe the servers there, and no other instance.
const ConfiguredService* LocalServices::listed_without_address(std::string_view service) const {
    const ConfiguredService* listed = configured(service);
    return listed != nullptr && listed->addresses.empty() ? listed : nullptr;
}

envelope::ServiceEntry LocalServices::with_listed_values(envelope::ServiceEntry instance) const {
    const envelope::OwnValues own = std::exchange(instance.own, {});
    if (const ConfiguredService* listed = listed_without_address(instance.name)) {
        if (instance.version.empty() && !own.version) {
            instance.version = listed->version;
        }
        if (instance.weight == 1 && !own.weight) {
            instance.weight = listed->weight;
        }
        if (instance.capabilities.empty() && !own.capabilities) {
            instance.capabilities = listed->capabilities;
        }
    }
    return instance;
}

std::optional<ServiceState> LocalServices::state_of(std::string_view service) const {
    std::optional<ServiceState> state;
    const auto attached = attachments_.instances().find(service);
    if (attached != attachments_.instances().end()) {
        const bool draining = drains_.of(service) != nullptr;
        const auto up =
            std::count_if(attached->second.begin(), attached->second.end(),
                          [&](const Instance& one) { return one.healthy && !draining; });
        state = ServiceState{draining ? envelope::Health::draining
                             : up > 0 ? envelope::Health::up
                                      : envelope::Health::unhealthy,
                             static_cast<std::uint32_t>(up)};
    }
    const auto registered = registrations_.services().find(service);
    if (registered != registrations_.services().end()) {
        for (const Registration& one : registered->second) {
            const envelope::Health health = one.health(drains_);
            state = state ? state : ServiceState{health, 0};
            if (health == envelope::Health::up) {
                state = ServiceState{health, state->up + 1};
            }
        }
    }
    if (!state) {
        const ConfiguredService* listed = configured(service);
        if (listed != nullptr && listed->addresses.empty()) {
            state = ServiceState{envelope::Health::detached, 0};
        }
    }
    return state;
}

void LocalServices::entries_changed(std::string_view service) {
    ++version_;
    changed_entries_.emplace(service);
    unannounced_.add(service);
    unsaved_.add(service);
}

void LocalServices::changed(const std::string& service, Cause cause, ClientId client) {
    entries_changed(service);
    changes_.services.push_back({service, state_of(service), cause, client});
}

void LocalServices::report(std::string event,
                           std::vector<std::pair<std::string, std::string>> fields,
                           base::Report::Level level) {
    changes_.reports.push_back({level, std::move(event), std::move(fields)});
}

// Addresses of the old deployment that the new one doesn't list are removed. Instances that were
// registered by request stay.
void LocalServices::deploy(
    Deployment deployment,
    const std::function<std::uint64_t(std::string_view service)>& revision_of) {
    const std::vector<ConfiguredService> in_file_order = deployment.services;
    const Deployment before = std::exchange(deployment_, std::move(deployment));
    std::stable_sort(
        deployment_.services.begin(), deployment_.services.end(),
        [](const ConfiguredService& a, const ConfiguredService& b) { return a.name < b.name; });
    ping_ = deployment_.check;
    ping_.interval = std::min(ping_.interval, most_ping_interval);
    ping_.timeout = std::min(ping_.timeout, most_ping_timeout);
    for (const ConfiguredService& old : before.services) {
        for (const envelope::InstanceAddress& address : old.addresses) {
            if (!is_deployed(old.name, address)) {
                remove(old.name, address.text());
            }
        }
    }
    for (const ConfiguredService& service : in_file_order) {
        // If the deployment of a service didn't change, the changes that operators made to it stay.
        const ConfiguredService* old = find_configured(before, service.name);
        if (old != nullptr && *old == service) {
            continue;
        }
        for (const envelope::InstanceAddress& address : service.addresses) {
            Registration& one = put({.name = service.name,
                                     .capabilities = service.capabilities,
                                     .version = service.version,
                                     .weight = service.weight},
                                    address, service.check);
            leases_.set({one.service.name, one.address}, one.until, base::never);
        }
    }
    update_requested_checks();
    policies_.set_machine(deployment_.machine);
    policies_.deploy(deployment_.services, revision_of, may_clear_policy());
    if (before.access != deployment_.access ||
        before.shared_policies != deployment_.shared_policies) {
        ++policy_rules_version_;
        ++version_;
        unannounced_.add_all();
        for (const std::string& name : names()) {
            entries_changed(name);
        }
        for (const auto& [name, record] : policies_.records()) {
            entries_changed(name);
        }
    }
    for (const Deployment* deployed : {&before, &std::as_const(deployment_)}) {
        for (const ConfiguredService& service : deployed->services) {
            entries_changed(service.name);
        }
    }
}

// --- Clients

std::optional<std::string> LocalServices::why_no_room(
    ClientId client, const std::vector<envelope::ServiceEntry>& services, std::string_view owner,
    base::Instant now) {
    std::size_t more = 0;
    for (const envelope::ServiceEntry& service : services) {
        more += envelope::most_catalog_bytes(service);
    }
    const std::size_t room = attachments_.shares().room_of(owner);
    if (more <= room) {
        return std::nullopt;
    }
    // A client may always replace the details of its services by shorter ones.
    std::size_t less = 0;
    std::set<std::string_view> counted;
    for (const envelope::ServiceEntry& service : services) {
        const Instance* known = attachments_.find(client, service.name);
        if (known != nullptr && counted.insert(service.name).second) {
            less += envelope::most_catalog_bytes(known->service);
        }
    }
    if (more <= room + less) {
        return std::nullopt;
    }
    attachments_.count_refusal(owner, now);
    return "your services take " + std::to_string(attachments_.shares().used_by(owner)) +
           " bytes of this machine's catalog, and these would take " + std::to_string(more - less) +
           " more, but you have " + std::to_string(room) +
           " left: attach fewer, or give them fewer or shorter capabilities";
}

void LocalServices::attach(ClientId client, const std::vector<envelope::ServiceEntry>& services,
                           base::Instant now, std::string_view owner) {
    for (const envelope::ServiceEntry& service : services) {
        next_number_ += attachments_.attach(client, service, next_number_, owner) ? 1U : 0U;
        changed(service.name, Cause::attach, client);
        drained_.erase({client, service.name});
    }
    if (!attachments_.names(client).empty()) {
        prober_.add(client, ping_, now + ping_.interval, Health::Begins::up);
    }
}

void LocalServices::detach(ClientId client, const std::vector<std::string>& names) {
    for (const std::string& name : names) {
        drained_.erase({client, name});
        if (attachments_.detach(client, name)) {
            changed(name, Cause::detach, client);
        }
    }
    if (attachments_.names(client).empty()) {
        prober_.remove(client);
    }
}

void LocalServices::detach_all(ClientId client) {
    const Attachments::Names& names = attachments_.names(client);
    detach(client, {names.begin(), names.end()});
    std::erase_if(drained_, [client](const auto& one) { return one.first.first == client; });
}

void LocalServices::end_probe(ClientId client, ProbeOutcome outcome, base::Instant now) {
    const Health::Change change = prober_.end(client, outcome, now);
    if (change == Health::Change::none) {
        return;
    }
    const bool healthy = change == Health::Change::back;
    attachments_.set_healthy(client, healthy);
    for (const std::string& name : attachments_.names(client)) {
        changed(name, Cause::probe, client);
    }
    report(healthy ? "service answers again" : base::event::service_doesnt_answer,
           {{"terminal", std::string(envelope::client_prefix) + std::to_string(client)}},
           healthy ? base::Report::Level::info : base::Report::Level::warning);
}

// --- Policies

const envelope::PolicyRecord* LocalServices::permitted_policy(std::string_view service) const {
    const envelope::PolicyRecord* record = policies_.record(service);
    return record != nullptr && deployment_.may_set_policy(service, record->set_at) ? record
                                                                                    : nullptr;
}

PolicySettings::MayClear LocalServices::may_clear_policy() const {
    return [this](std::string_view service) {
        return deployment_.may_set_policy(service, deployment_.machine);
    };
}

std::optional<Error> LocalServices::why_not_set_policy(std::string_view service) const {
    if (deployment_.allowed && !deployment_.allowed->contains(service)) {
        return Error{"forbidden",
                     "the policy of " + in_quotes(service) +
                         " can't be set at this machine (strict_services): set it at a machine "
                         "that has the service (--at)"};
    }
    if (!deployment_.may_set_policy(service, deployment_.machine)) {
        return Error{"forbidden", deployment_.shared_policies.why_not_set(
                                      deployment_.access, service, deployment_.machine)};
    }
    return std::nullopt;
}

Result<void> LocalServices::set_policy(std::string_view service, std::string_view text,
                                       std::optional<PolicySettings::Setting> known) {
    if (const std::optional<Error> why = why_not_set_policy(service)) {
        return *why;
    }
    const PolicySettings::Setting* ours = policies_.find(service);
    if (ours != nullptr && !deployment_.shared_policies.by_service.contains(service) &&
        (!known || ours->revision > known->revision)) {
        known = *ours;  // the mesh hasn't heard of ours yet
    }
    const Result<Policy> wanted = parse_policy(text, known ? known->policy : Policy());
    if (!wanted) {
        return malformed(wanted.error().detail);
    }
    // Repeating another machine's command makes it ours, so it outlasts that machine's revocation.
    const envelope::PolicyRecord* record = policies_.record(service);
    const bool is_of_other =
        record != nullptr && !record->policy.empty() && record->set_at != deployment_.machine;
    if (known && known->revision > 0 && known->policy == *wanted && !is_of_other) {
        return {};
    }
    if (policies_.requested().size() >= deployment_.most) {
        return Error{"overloaded", "policies of " + std::to_string(policies_.requested().size()) +
                                       " services are set here: raise limits.services"};
    }
    if (!policies_.command(service, wanted->text(), known ? known->revision : 0)) {
        return Error{"overloaded", "the mesh has " + std::to_string(PolicySettings::records_max) +
                                       " policies that were set by command: clear some"};
    }
    entries_changed(service);
    report("policy", {{"service", std::string(service)}, {"policy", wanted->text()}});
    return {};
}

}  // namespace jetway::services
