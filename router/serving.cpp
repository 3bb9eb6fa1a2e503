// The part of Router that connects LocalServices with the other parts: connections attach services
// and are probed, gossip announces the services, and the history records their changes.
#include <algorithm>

#include "router/control/service_requests.h"
#include "router/router.h"

namespace jetway::router {

using services::LocalServices;
using services::ProbeOutcome;

namespace {

Event event_of(services::ServiceChange::Cause cause) {
    switch (cause) {
        case services::ServiceChange::Cause::attach:
            return Event::attach;
        case services::ServiceChange::Cause::detach:
            return Event::detach;
        case services::ServiceChange::Cause::drain:
            return Event::drain;
        case services::ServiceChange::Cause::probe:
            return Event::probe;
        default:
            return Event::registration;
    }
}

}  // namespace

void Router::deploy_services() {
    services::Deployment deployment{
        .services = options_.services, .check = options_.check, .most = options_.terminal.services};
    if (options_.strict_services) {
        auto ours = options_.strict_services->find(options_.machine);
        ours = ours != options_.strict_services->end() ? ours : options_.strict_services->find("*");
        deployment.allowed.emplace();
        if (ours != options_.strict_services->end()) {
            deployment.allowed = ours->second;
        }
    }
    deployment.machine = options_.machine;
    deployment.access = options_.access;
    services_.deploy(std::move(deployment), [this](std::string_view service) {
        const ServiceEntry* known = forwarder_.table().service(service);
        return known != nullptr ? known->policy_revision : 0;
    });
    spread_policies();
    announce_services();
    if (watchers_.on_decision) {
        watchers_.on_decision();
    }
}

// Passes the changes of the services to the history and the log.
void Router::record_services() {
    services::ServiceChanges changes = services_.take_changes();
    for (const services::ServiceChange& change : changes.services) {
        Connection* client = connections_.find(change.client);
        if (client != nullptr) {
            client->unhealthy = !services_.attachments().healthy(change.client);
        }
        history_.note_service(options_.machine, change.service, change.state,
                              {event_of(change.cause), client != nullptr ? client->client : "", {}},
                              now_);
    }
    std::move(changes.reports.begin(), changes.reports.end(), std::back_inserter(feed_.reports()));
}

// Tells gossip if the services have changed. It asks for the catalog when it needs it.
void Router::announce_services() {
    if (services_.take_new_version()) {
        gossip_.set_services([this] { return own_catalog(); }, now_);
    }
}

std::vector<envelope::CatalogService> Router::own_catalog() const {
    std::vector<envelope::CatalogService> services = services_.catalog();
    for (envelope::CatalogService& one : services) {
        if (is_stopping() && one.health != envelope::Health::detached) {
            one.health = envelope::Health::draining;
            one.reason = "its router stops";
        }
    }
    return services;
}

// --- Connections

void Router::detach(Connection& connection, const std::vector<std::string>& names) {
    const services::Attachments::Names& attached =
        services_.attachments().names(connection.terminal.id());
    for (const std::string& name : names) {
        if (attached.contains(name)) {
            connection.note_detached(name);
        }
    }
    services_.detach(connection.terminal.id(), names);
    record_services();
}

void Router::probe_services() {
    while (const auto due = services_.prober().due(now_)) {
        Connection& connection = *connections_.find(due->id);
        terminal::Terminal& terminal = connection.terminal;
        if (!due->begun) {
            services_.begin_probe(due->id, now_);
            terminal.probe(now_);
            connections_.list_for_write(connection);
            if (terminal.state() == terminal::State::closing) {
                on_ended(connection);
            }
            continue;
        }
        // A client that reads slowly isn't dead, and some clients know nothing of PINGs.
        const bool knows_pings = terminal.counters().pings + terminal.counters().pongs > 0;
        const bool excused = !knows_pings || terminal.output().size() > 0 ||
                             forwarder_.flow().paused(connection.terminal.id()) ||
                             forwarder_.flow().congested(due->id);
        services_.end_probe(due->id,
                            terminal.last_heard() > *due->begun ? ProbeOutcome::answered
                            : excused                           ? ProbeOutcome::excused
                                                                : ProbeOutcome::silent,
                            now_);
    }
    record_services();
}

// --- Drains

LocalServices::Activity Router::activity_of(TerminalId client) const {
    const Connection& connection = *connections_.find(client);
    return {connection.terminal.output().size(), connection.forwarding.last_envelope};
}

void Router::check_drains() {
    LocalServices::RouterActivity activity;
    activity.client = [this](TerminalId client) { return activity_of(client); };
    activity.on_detached = [this](TerminalId client, const std::string& service) {
        Connection& connection = *connections_.find(client);
        connection.note_detached(service);
        forwarder_.refuse_to(connection, Refusal::forbidden,
                             "`" + service + "` is drained, and detached here (jetway drain)", now_,
                             service);
    };
    activity.has_queued = forwarder_.waiting() > 0 || tunnels_.has_unacknowledged();
    activity.last_transit = forwarder_.last_transit();
    connections_.for_each([&](const Connection& connection) {
        const terminal::Terminal& terminal = connection.terminal;
        if (terminal.is_router() && terminal.up() && !terminal.for_streams()) {
            activity.has_neighbours = true;
            activity.has_queued |= terminal.output().size() > 0;
        }
    });
    services_.check_drains(activity, now_);
    record_services();
}

void Router::drain_all(base::Duration quiet, bool ending, base::Instant now) {
    begin_call(now);
    services_.drain_all(quiet, ending, now);
    services_commanded();
}

bool Router::drained_all() const {
    const Drains::Drain* all = services_.drains().all();
    return all != nullptr && all->done;
}

// --- Commands

// Passes on the changes that a command may have made to the services.
void Router::services_commanded() {
    gossip_.set_transit(services_.drains().all() == nullptr, now_);
    record({Event::drain, {}, {}});
    record_services();
    spread_policies();
    announce_services();
    if (watchers_.on_decision) {
        watchers_.on_decision();
    }
}

base::Result<base::Bytes> Router::respond(const ControlRequest& request) {
    refresh();
    const auto changed = change_services(services_, request, forwarder_.table(), now_);
    if (!changed) {
        return changed.error();
    }
    services_commanded();
    refresh();
    return answer_service_request(
        request, *changed,
        {.machine = options_.machine,
         .services = services_,
         .table = forwarder_.table(),
         .activity = [this](TerminalId client) { return activity_of(client); },
         .now = now_});
}

// Tries the requests on a copy of the services. The copy replaces the present services only if all
// requests succeed.
base::Result<void> Router::ask_all(const std::vector<ControlRequest>& requests, const Arrival& who,
                                   base::Instant now) {
    begin_call(now);
    refresh();
    LocalServices next = services_;
    for (std::size_t i = 0; i < requests.size(); ++i) {
        std::optional<base::Error> error;
        const Refused forbidden =
            requests[i].changes_router() ? why_not_control(options_.control, who) : std::nullopt;
        if (forbidden) {
            error = {"forbidden", *forbidden};
        } else if (const RequestKind* kind = find_request(requests[i].name);
                   kind == nullptr || !kind->can_change_services()) {
            error = {"bad-envelope", requests[i].name + " changes nothing here"};
        } else if (const auto done = change_services(next, requests[i], forwarder_.table(), now);
                   !done) {
            error = done.error();
        }
        if (error) {
            const std::string which = "command " + std::to_string(i + 1) + " of " +
                                      std::to_string(requests.size()) +
                                      " was refused, so none was carried out: ";
            return base::Error{error->code, (requests.size() > 1 ? which : "") + error->detail};
        }
    }
    services_ = std::move(next);
    services_commanded();
    return {};
}

void Router::on_probed(const services::InstanceKey& instance, ProbeOutcome outcome,
                       std::string_view why, base::Instant now) {
    begin_call(now);
    services_.on_probed(instance, outcome, why, now);
    record_services();
    announce_services();
}

base::Result<Router::ChosenInstance> Router::choose_instance(
    std::string_view destination, std::string_view asker, const std::vector<std::uint64_t>& tried,
    services::Wanted wanted) {
    refresh();
    envelope::EnvelopeView who;
    who.source = asker;
    const Decision decision =
        forwarder_.decide_stream(destination, Takes::streams, who, now_, tried, wanted);
    if (decision.outcome == Decision::Outcome::refused) {
        return base::Error{std::string(refusal_code(decision.refusal)),
                           std::string(decision.message)};
    }
    const ServiceEntry& service =
        *table_.service(envelope::split_address(destination).service, Takes::streams);
    if (!service.connecting->may_try(service.policy->retry, tried.size())) {
        return base::Error{std::string(refusal_code(Refusal::no_instance)),
                           "too many instances were tried: see `retry` in its policy"};
    }
    const Pick& pick = decision.picks->front();
    pick.chooser->took(pick.among, pick.chosen);
    const Offer& offer = service.offers[decision.offer];
    service.connecting->breakers.took(offer.reach->id, now_);
    return ChosenInstance{.service = service.name,
                          .machine = decision.machine->name,
                          .number = offer.instance,
                          .id = offer.reach->id,
                          .address = offer.reach->address,
                          .stream = service.connecting->count(offer.reach->id)};
}

bool Router::on_connected(std::string_view service, std::uint64_t id, std::string_view asker,
                          bool good, base::Instant since, base::Instant now) {
    begin_call(now);
    const ServiceEntry* known = table_.service(service);
    if (known == nullptr || known->connecting == nullptr) {
        return false;
    }
    services::Breakers& breakers = known->connecting->breakers;
    if (known->policy->kind == services::Policy::Kind::fastest) {
        known->connecting->speeds.add(id, now - since, now);
    }
    std::size_t up = 0;
    const Offer* instance = nullptr;
    for (const Offer& offer : known->offers) {
        up += offer.up() && offer.takes == Takes::streams ? 1U : 0U;
        if (offer.reach != nullptr && offer.reach->id == id && instance == nullptr) {
            known->connecting->outcomes.add(offer.version, good);
            instance = &offer;
        }
    }
    const services::BreakerRules& rules = known->policy->breaker;
    const std::uint64_t caller = rules.on() ? services::caller_number(asker) : 0;
    if (good) {
        breakers.succeeded(id, now, caller);
        return false;
    }
    if (instance == nullptr || !breakers.failed(id, caller, rules, up, now)) {
        return false;
    }
    feed_.reports().push_back(breaker_opened(
        known->name,
        instance->reach->address.text() + " at " + table_.machine_at(instance->machine).name,
        known->http ? "its requests fail" : "it refuses connections"));
    return true;
}

}  // namespace jetway::router
