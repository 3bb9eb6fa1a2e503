// The part of Gossip that drops entries that the rules don't allow. It counts and reports refused
// entries, and remembers their digests.
#include <algorithm>

#include "gossip/gossip.h"

namespace jetway::gossip {

namespace {

constexpr base::Duration report_interval = std::chrono::seconds(1);

}  // namespace

// Adds a refused entry to the link's digest, since the sender counts it too. If there are too many
// to remember, the digest is no longer checked.
void Gossip::count_refused(Link& link, std::string_view machine, std::uint64_t route,
                           std::uint64_t catalog) {
    auto found = link.refused.find(machine);
    if (found == link.refused.end()) {
        if (link.refused.size() >= options_.max_machines) {
            link.uncounted = true;
            return;
        }
        found = link.refused.try_emplace(std::string(machine)).first;
    }
    Refused& refused = found->second;
    refused.epoch = link.epoch;
    if (route != 0) {
        link.heard_digest += route - refused.route;
        refused.route = route;
    }
    if (catalog != 0) {
        link.heard_digest += catalog - refused.catalog;
        refused.catalog = catalog;
    }
}

bool Gossip::forget_refused(Link& link, std::string_view machine) {
    const auto found = link.refused.find(machine);
    if (found == link.refused.end()) {
        return false;
    }
    link.heard_digest -= found->second.route + found->second.catalog;
    link.refused.erase(found);
    return true;
}

void Gossip::refuse(Link& link, std::string_view machine, std::string reason, base::Instant now) {
    ++counters_.refused;
    ++link.refusals;
    report_peer(link,
                {Report::Level::warning,
                 base::event::announce_refused,
                 {{"machine", std::string(machine)}, {"reason", std::move(reason)}}},
                now);
}

// Returns true if the neighbour may not announce the machine. Then it also drops the route and the
// catalog that the neighbour announced before.
bool Gossip::refuse_machine(LinkId id, Link& link, std::string_view machine, base::Instant now) {
    const bool may_relay = machine == link.neighbour ||
                           (!link.is_confined && (!link.is_ephemeral || machine == own_->first));
    if (may_relay && rules_.may_announce(link.neighbour, machine) &&
        (!link.backup || link.backup->rules.allows_machine(machine))) {
        return false;
    }
    refuse(link, machine,
           may_relay          ? "announce.machines does not allow it for this neighbour"
           : link.is_confined ? "a confined machine relays nothing"
                              : "an ephemeral machine relays nothing",
           now);
    if (const auto found = machines_.find(machine); found != machines_.end()) {
        hear_retraction(id, link, *found);
    }
    return true;
}

// Removes the services that aren't allowed. We pass the catalog on without them. Returns true if
// there were any.
bool Gossip::filter(Link& link, envelope::Catalog& catalog, base::Instant now) {
    std::string first;
    const std::uint32_t lacks =
        link.backup ? rules_.filter(link.neighbour, catalog, first, link.backup->rules)
                    : rules_.filter(link.neighbour, catalog, first);
    if (lacks > 0) {
        const bool listed =
            rules_.lists == nullptr || gives(*rules_.lists, catalog.machine_id, first);
        const auto denial = rules_.access.why_not_offer(first, catalog.machine_id);
        refuse(link, catalog.machine_id,
               "service " + first +
                   (lacks > 1 ? " (and " + std::to_string(lacks - 1) + " more)" : "") +
                   (denial   ? ": " + denial->text
                    : listed ? ": announce.services does not allow it for this neighbour"
                             : ": the deployment does not give it to this machine "
                               "(strict_services)"),
               now);
        counters_.refused += lacks - 1;
        link.refusals += lacks - 1;
        catalog.pack();
    }
    return lacks > 0;
}

// `before` has passed the rules for all neighbours, and is filtered again when they change. So only
// the new entries need a check, unless the neighbour has rules of its own or the roles have changed.
bool Gossip::adds_only_allowed(const Link& link, const envelope::Catalog& before,
                               const envelope::Catalog& after) const {
    if (link.backup || rules_.of(link.neighbour) != nullptr ||
        before.role_proof != after.role_proof || before.confined != after.confined) {
        return false;
    }
    bool is_allowed = true;
    const auto check = [&](std::size_t, const envelope::CatalogEntries::Item& item, bool is_added) {
        is_allowed = is_allowed && (!is_added || rules_.may_list(link.neighbour, after.machine_id,
                                                                 item.entry->service.name));
    };
    if (rules_.lists != nullptr || !rules_.access.rules.empty()) {
        before.services.compare(after.services, check);
        before.topics.compare(after.topics, check);
    }
    return is_allowed;
}

void Gossip::set_rules(Rules rules, base::Instant now) {
    begin_call(now);
    if (rules_ == rules) {
        return;
    }
    rules_ = std::move(rules);
    for (auto& [id, link] : links_) {
        refuse_again(id, link, now);
    }
    filter_all_again();
    settle_touched(now);
    if (own_->second.catalog->filters == rules_.neighbours.empty()) {
        make_own_catalog();
        revise_own_catalog();
    }
}

const AnnounceRules& Gossip::further_rules(LinkId id) const {
    static const AnnounceRules none;
    const auto found = links_.find(id);
    return found != links_.end() && found->second.backup ? found->second.backup->rules : none;
}

void Gossip::refuse_again(LinkId id, Link& link, base::Instant now) {
    link.want_full = true;
    for (Record& record : machines_) {
        const Exchange* exchange = record.second.find(id);
        if (&record == own_ || exchange == nullptr || exchange->heard_route == 0) {
            continue;
        }
        const std::uint64_t route = exchange->heard_route;
        const std::uint64_t catalog = exchange->heard_catalog.digest;
        if (refuse_machine(id, link, record.first, now)) {
            count_refused(link, record.first, route, catalog);
        }
    }
}

void Gossip::filter_all_again() {
    for (Record& record : machines_) {
        if (&record != own_ && record.second.catalog) {
            filter_again(record);
        }
    }
}

// A service stays if at least one neighbour that announces this catalog may announce it. While
// no neighbour announces it, only the rules for all neighbours count.
void Gossip::filter_again(Record& record) {
    Machine& machine = record.second;
    std::vector<std::pair<std::string_view, LinkId>> neighbours;
    for (const Exchange& exchange : machine.exchanges) {
        if (exchange.heard_catalog == machine.catalog_id) {
            neighbours.emplace_back(links_.at(exchange.link).neighbour, exchange.link);
        }
    }
    if (neighbours.empty()) {
        neighbours.emplace_back();
    }
    const auto gone = [&](const envelope::CatalogService& entry) {
        return std::none_of(neighbours.begin(), neighbours.end(), [&](const auto& neighbour) {
            return rules_.may_list(neighbour.first, record.first, entry.service.name) &&
                   further_rules(neighbour.second).allows_service(entry.service.name);
        });
    };
    auto next = std::make_shared<envelope::Catalog>(*machine.catalog);
    if (next->services.erase_if(gone) + next->topics.erase_if(gone) > 0) {
        next->pack();
        machine.patches.clear();
        machine.follows_routes = false;
        machine.catalog = std::move(next);
        ++version_;
        note_changed(record);
    }
}

void Gossip::report_peer(Link& link, Report report, base::Instant now) {
    if (now < link.report_at) {
        ++link.reports_held_back;
        return;
    }
    link.report_at = now + report_interval;
    report.fields.insert(report.fields.begin(), {"neighbour", link.neighbour});
    if (link.reports_held_back != 0) {
        report.fields.emplace_back("held_back", std::to_string(link.reports_held_back));
        link.reports_held_back = 0;
    }
    reports_.push_back(std::move(report));
}

void Gossip::report_duplicate(Overtaker& overtaker, const Link& link, const std::string& what,
                              base::Instant now) {
    if (overtaker.may_report(now)) {
        reports_.push_back({Report::Level::error,
                            base::event::duplicate_machine,
                            {{"machine", own_->first},
                             {"neighbour", link.neighbour},
                             {"detail",
                              "another router has the same machine name, or a neighbour "
                              "lies: a " +
                                  what + " of ours came that is not from us"}}});
    }
}

}  // namespace jetway::gossip
