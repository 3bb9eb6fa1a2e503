// The part of Gossip that handles announcements. It first reads the whole announcement, then stores
// its routes and catalogs, and then selects the route to each machine that changed.
#include <algorithm>
#include <set>
#include <tuple>

#include "gossip/gossip.h"

namespace jetway::gossip {

namespace {

// The same request is passed on once in this time, which is shorter than the 250 ms between
// repeats.
constexpr base::Duration request_window = std::chrono::milliseconds(200);
// A catalog's incarnation is a machine's clock at its start. If it is further ahead of our own clock
// than this, it is a lie. Some machines start in 1970, because their clock has no battery.
constexpr std::uint64_t clock_margin = std::uint64_t{100} * 365 * 24 * 3600 * 1000;
// By so many milliseconds the clocks of two honest machines may differ.
constexpr std::uint64_t clock_difference = 60'000;
// Revisions count the changes since a start. No machine lives to see this many.
constexpr std::uint64_t max_revision = std::uint64_t{1} << 53U;
// After this many announcements in a row with a wrong sender, the link is closed.
constexpr std::uint8_t most_misnamed = 3;

// If two different catalogs have the same numbers, one is false, or lacks services that a router's
// rules removed. Then the longer one counts as newer: so the whole one replaces those that lack
// services. All routers choose the same one. If it is false, its machine hears of it, and announces
// a newer one.
bool newer(const envelope::Catalog& a, const envelope::Catalog& b) {
    const std::tuple of_a(a.incarnation, a.revision, a.size());
    const std::tuple of_b(b.incarnation, b.revision, b.size());
    return of_a != of_b ? of_a > of_b : a.content != b.content && a.bytes() > b.bytes();
}

// Where rules have removed services, a false catalog wins that is shorter than the whole one. Its
// machine knows it by a service that the whole one doesn't have.
bool has_invented_service(const envelope::Catalog& heard, const envelope::Catalog& own) {
    if (heard.incarnation != own.incarnation || heard.revision != own.revision ||
        heard.content == own.content) {
        return false;
    }
    std::set<std::string_view> names;
    for (const envelope::CatalogService& entry : own.services) {
        names.insert(entry.service.name);
    }
    return std::ranges::any_of(heard.services, [&names](const envelope::CatalogService& entry) {
        return !names.contains(entry.service.name);
    });
}

// Only the sender's own route has cost 0 and no hops.
bool plausible(const envelope::RouteEntry& entry, const Link& link) {
    const bool sender = entry.machine_id == link.neighbour;
    return (entry.cost == 0) == sender && (entry.hops == 0) == sender;
}

}  // namespace

bool Gossip::on_announce(LinkId id, base::ByteView body, base::Instant now) {
    begin_call(now);
    const auto found = links_.find(id);
    if (found == links_.end()) {
        ++counters_.malformed;
        return true;
    }
    Link& link = found->second;
    auto read = envelope::read_announce(body);
    if (!read || read->machine_id != link.neighbour) {
        ++counters_.malformed;
        std::string detail =
            read ? "it says that it comes from machine " + read->machine_id : read.error().detail;
        report_peer(link, {Report::Level::warning, "bad-announce", {{"detail", std::move(detail)}}},
                    now);
        link.misnamed = static_cast<std::uint8_t>(link.misnamed + (read ? 1 : 0));
        return link.misnamed < most_misnamed;
    }
    link.misnamed = 0;
    envelope::Announce& announce = *read;
    ++counters_.announces_received;
    link.last_announce = now;
    if (announce.full && !link.assembling) {
        begin_full(link);
    }
    for (const envelope::RouteEntry& entry : announce.routes) {
        hear_route(id, link, entry, now);
    }
    for (envelope::Catalog& catalog : announce.catalogs) {
        hear_catalog(id, link, catalog, now);
    }
    if (announce.part) {
        hear_part(id, link, *announce.part, now);
    }
    for (const envelope::CatalogUpdate& update : announce.updates) {
        hear_update(id, link, update, now);
    }
    if (!announce.more) {
        if (link.assembling) {
            end_full(id, link);
        }
        check_digest(link, announce.digest);
    }
    settle_touched(now);
    for (const envelope::SequenceRequest& request : announce.requests) {
        hear_request(id, link, request, now);
    }
    for (const envelope::CatalogWant& want : announce.wants) {
        hear_want(id, link, want);
    }
    link.send_full = link.send_full || announce.want_full;
    return true;
}

void Gossip::begin_full(Link& link) {
    link.assembling = true;
    link.uncounted = false;
    link.want_full = false;
    ++link.epoch;
}

// A full announcement retracts everything that it doesn't name.
void Gossip::end_full(LinkId id, Link& link) {
    link.assembling = false;
    link.heard_whole = true;
    for (Record& record : machines_) {
        const Exchange* exchange = record.second.find(id);
        if (exchange == nullptr) {
            continue;
        }
        if (exchange->heard_route != 0 && exchange->route_epoch != link.epoch) {
            hear_retraction(id, link, record);
        } else if (exchange->heard_catalog.digest != 0 && exchange->catalog_epoch != link.epoch) {
            count_catalog(id, link, record, {});
        }
    }
    std::erase_if(link.refused, [&link](const auto& entry) {
        const bool stale = entry.second.epoch != link.epoch;
        link.heard_digest -= stale ? entry.second.route + entry.second.catalog : 0;
        return stale;
    });
}

void Gossip::check_digest(Link& link, std::uint64_t digest) {
    link.want_full = link.want_full || (!link.uncounted && link.heard_digest != digest);
}

// --- routes

void Gossip::hear_route(LinkId id, Link& link, const envelope::RouteEntry& entry,
                        base::Instant now) {
    if (entry.machine_id == own_->first) {
        hear_own_route(id, link, entry, now);
        return;
    }
    auto found = machines_.find(entry.machine_id);
    if (entry.cost == envelope::infinity) {
        forget_refused(link, entry.machine_id);
        if (found != machines_.end()) {
            hear_retraction(id, link, *found);
        }
        return;
    }
    const std::uint64_t digest = envelope::route_digest(entry);
    if (refuse_machine(id, link, entry.machine_id, now)) {
        count_refused(link, entry.machine_id, digest, 0);
        return;
    }
    const bool known = found != machines_.end();
    const bool jump = jumps(known ? found->second.routes.newest() : 0, entry.sequence);
    const bool full = !known && known_machines() >= options_.max_machines;
    const bool refused = jump || full || !plausible(entry, link);
    if (refused) {
        refuse(link, entry.machine_id,
               jump   ? "its sequence number is too far ahead to be real"
               : full ? "there are as many machines as limits.machines allows"
                      : "only the neighbour's own route can have cost 0 and 0 hops",
               now);
        if (!known) {
            count_refused(link, entry.machine_id, digest, 0);
            return;
        }
    } else if (forget_refused(link, entry.machine_id)) {
        link.want_full = true;  // the machine's catalog may have been refused before
    }
    if (!known) {
        found = machines_.try_emplace(entry.machine_id).first;
    }
    link.has_relayed = link.has_relayed || entry.hops > 0;
    Exchange& exchange = found->second.at(id);
    exchange.route_epoch = link.epoch;
    if (exchange.heard_route == digest) {
        return;
    }
    link.heard_digest += digest - exchange.heard_route;
    exchange.heard_route = digest;
    if (!refused) {
        learn(id, link, *found, entry, now);
    } else if (!jump) {
        found->second.routes.drop(id);
    }
    if (link.has_deferred && lacks_catalog(found->second, exchange)) {
        mark_changed(id, link, *found, false);  // the neighbour may depend on us now
    }
    touch(*found);
}

void Gossip::learn(LinkId id, const Link& link, Record& record, const envelope::RouteEntry& entry,
                   base::Instant now) {
    LearnedRoute route;
    route.link = id;
    route.sequence = entry.sequence;
    route.announced_cost = entry.cost;
    route.cost = link.cost_via(entry.cost);
    route.hops = add_saturating(entry.hops, 1);
    route.learned = now;
    if (route.cost == envelope::infinity) {
        record.second.routes.drop(id);  // over this link, the machine is too far away
    } else {
        record.second.routes.hear(route);
    }
}

void Gossip::hear_retraction(LinkId id, Link& link, Record& record) {
    Exchange* exchange = record.second.find(id);
    if (exchange == nullptr || exchange->heard_route == 0) {
        return;
    }
    link.heard_digest -= exchange->heard_route;
    exchange->heard_route = 0;
    exchange->asked = false;
    count_catalog(id, link, record, {});
    if (&record != own_) {
        record.second.routes.drop(id);
        touch(record);
    }
}

void Gossip::hear_own_route(LinkId id, Link& link, const envelope::RouteEntry& entry,
                            base::Instant now) {
    if (entry.cost == envelope::infinity) {
        hear_retraction(id, link, *own_);
        return;
    }
    const std::uint64_t digest = envelope::route_digest(entry);
    Exchange& exchange = own_->second.at(id);
    exchange.route_epoch = link.epoch;
    link.heard_digest += digest - exchange.heard_route;
    exchange.heard_route = digest;
    if (entry.sequence <= own_number_.sequence() || link.is_confined) {
        return;
    }
    if (jumps(own_number_.sequence(), entry.sequence)) {
        refuse(link, entry.machine_id, "its sequence number is too far ahead to be real", now);
        return;
    }
    if (own_number_.sequences.hear(entry.sequence, now)) {
        report_duplicate(own_number_.sequences, link, "sequence number", now);
    }
    overtake(now);
}

// Continues above the higher numbers of ours that the mesh knows, if it is time for that.
void Gossip::overtake(base::Instant now) {
    if (const auto sequence = own_number_.sequences.take(now)) {
        own_number_.jump_past(*sequence);
        offer_changed(*own_);
        reports_.push_back(
            {Report::Level::info, "sequence-restored", {{"heard", std::to_string(*sequence)}}});
    }
    if (const auto incarnation = own_number_.incarnations.take(now)) {
        make_own_catalog();
        const envelope::Catalog& ours = *own_->second.catalog;
        replace_own_catalog(std::max(*incarnation, ours.incarnation) + 1, 1, ours.services,
                            ours.topics);
        own_catalog_changed();
        reports_.push_back({Report::Level::info,
                            "catalog-restored",
                            {{"heard_incarnation", std::to_string(*incarnation)}}});
    }
}

// --- catalogs

// Counts the catalog that a neighbour announces. Returns null if the neighbour may not announce it.
Record* Gossip::admit_catalog(LinkId id, Link& link, const std::string& machine,
                              const CatalogId& catalog, base::Instant now) {
    if (machine != own_->first && refuse_machine(id, link, machine, now)) {
        count_refused(link, machine, 0, catalog.digest);
        return nullptr;
    }
    const auto found = machines_.find(machine);
    const Exchange* exchange = found != machines_.end() ? found->second.find(id) : nullptr;
    if (exchange == nullptr || exchange->heard_route == 0) {
        refuse(link, machine, "its catalog came without a route to the machine", now);
        count_refused(link, machine, 0, catalog.digest);
        return nullptr;
    }
    count_catalog(id, link, *found, catalog);
    return &*found;
}

// If the patches lead from our copy to the update's catalog, it counts as if it had come whole.
// Otherwise we ask for it, unless we have the same or a newer one.
void Gossip::hear_update(LinkId id, Link& link, const envelope::CatalogUpdate& update,
                         base::Instant now) {
    const CatalogId heard{
        envelope::catalog_digest(update.machine_id, update.incarnation, update.revision),
        update.content};
    Record* record = admit_catalog(id, link, update.machine_id, heard, now);
    if (record == nullptr) {
        return;
    }
    const Machine& machine = record->second;
    const envelope::Catalog* ours = machine.catalog.get();
    const bool takes_older = record != own_ && !transit_ && !machine.is_catalog_announced();
    if (ours != nullptr && ((heard == machine.catalog_id && !machine.is_altered()) ||
                            (std::pair(update.incarnation, update.revision) <
                                 std::pair(ours->incarnation, ours->revision) &&
                             !takes_older))) {
        return;
    }
    std::uint64_t held =
        ours != nullptr && record != own_ && !machine.is_altered() ? ours->content : 0;
    const auto first = std::ranges::find(update.patches, held, &envelope::CatalogPatch::base);
    if (held != 0 && first != update.patches.end()) {
        const Patches patches(first, update.patches.end());
        if (std::optional<envelope::Catalog> catalog = patched(*ours, patches, update)) {
            return hear_catalog(id, link, *catalog, now, patches);
        }
        ++counters_.malformed;
        report_peer(link,
                    {Report::Level::warning,
                     "bad-announce",
                     {{"detail", "a patch doesn't lead to the catalog of " + update.machine_id}}},
                    now);
        held = 0;
    }
    link.wants[update.machine_id] = held == update.content ? 0 : held;
}

void Gossip::hear_want(LinkId id, Link& link, const envelope::CatalogWant& want) {
    const auto found = machines_.find(want.machine_id);
    Exchange* exchange = found != machines_.end() ? found->second.find(id) : nullptr;
    if (exchange != nullptr && exchange->announced_catalog.digest != 0) {
        exchange->is_wanted = true;
        exchange->announced_catalog.content = want.content;
        mark_changed(id, link, *found, false);
    }
}

// `patches` have made it from our copy, if there are any.
void Gossip::hear_catalog(LinkId id, Link& link, envelope::Catalog& catalog, base::Instant now,
                          Patches patches) {
    const CatalogId catalog_id = id_of(catalog);
    Record* found = admit_catalog(id, link, catalog.machine_id, catalog_id, now);
    if (found == nullptr) {
        return;
    }
    const std::uint64_t latest = latest_incarnation(now);
    if (catalog.incarnation > latest || catalog.revision > max_revision) {
        // If it is just beyond the limit, a router with a faster clock may believe it. Then we must
        // believe it soon, too, or the machine can't overtake it everywhere.
        link.want_full = link.want_full || catalog.incarnation - latest <= clock_difference;
        refuse(link, catalog.machine_id,
               "its catalog has the incarnation " + std::to_string(catalog.incarnation) +
                   " and the revision " + std::to_string(catalog.revision) +
                   ", which no clock gives",
               now);
        return;
    }
    if (found == own_) {
        hear_own_catalog(link, catalog, now);
        return;
    }
    if (catalog.size() > max_catalog) {
        refuse(link, catalog.machine_id, "its catalog is larger than 8 MiB", now);
        return;
    }
    Machine& machine = found->second;
    const auto replaces = [&] {
        return !machine.catalog || newer(catalog, *machine.catalog) ||
               (!transit_ && !machine.is_catalog_announced());
    };
    if (catalog_watch_ && replaces()) {
        if (std::string why = catalog_watch_(id, catalog); !why.empty()) {
            refuse(link, catalog.machine_id, std::move(why), now);
        }
    }
    const bool is_allowed = !patches.empty() && adds_only_allowed(link, *machine.catalog, catalog);
    if (!replaces() || (!is_allowed && filter(link, catalog, now) && !replaces())) {
        return;
    }
    // Rules had shortened our copy. The neighbours have the same numbers, so no digest shows it.
    if (machine.catalog && machine.catalog_id == catalog_id) {
        for (auto& [other_id, other] : links_) {
            other.send_full = other.send_full || other_id != id;
        }
    }
    store_catalog(id, *found, std::move(catalog), catalog_id, patches);
}

void Gossip::store_catalog(LinkId id, Record& record, envelope::Catalog catalog,
                           const CatalogId& as_heard, Patches patches) {
    Machine& machine = record.second;
    const envelope::Catalog* before = machine.catalog.get();
    const bool is_change =
        before != nullptr && !machine.is_altered() && catalog.content == as_heard.content &&
        before->incarnation == catalog.incarnation && before->revision < catalog.revision;
    machine.patches.add(is_change ? before : nullptr, catalog, patches);
    const LearnedRoute* via = machine.routes.find(id);
    machine.follows_routes = is_change && !catalog.stopping && via != nullptr &&
                             via->announced_cost < machine.routes.offer().cost;
    machine.catalog = std::make_shared<const envelope::Catalog>(std::move(catalog));
    machine.catalog_id = as_heard;
    ++version_;
    note_changed(record);
    const std::uint64_t offered = machine.offer_digest;
    offer_changed(record);
    machine.offer_digest = offered;  // the route has not changed
}

// The highest incarnation that we believe.
std::uint64_t Gossip::latest_incarnation(base::Instant now) const {
    const auto running = std::chrono::duration_cast<std::chrono::milliseconds>(now - *started_);
    return incarnation_ + static_cast<std::uint64_t>(running.count()) + clock_margin;
}

// Puts a long catalog together. A part that doesn't continue the parts before it is dropped: then
// one was lost, and the digest will show it.
void Gossip::hear_part(LinkId id, Link& link, const envelope::CatalogPart& part,
                       base::Instant now) {
    if (part.offset == 0) {
        link.parts = {};
    }
    if (part.size > max_catalog) {
        refuse(link, link.neighbour, "it sends a catalog that is larger than 8 MiB", now);
        return;
    }
    if (part.offset != link.parts.size()) {
        return;
    }
    base::append(link.parts, part.bytes);
    if (link.parts.size() < part.size) {
        return;
    }
    base::Result<envelope::Catalog> catalog = envelope::read_catalog(std::exchange(link.parts, {}));
    if (catalog) {
        hear_catalog(id, link, *catalog, now);
    } else {
        ++counters_.malformed;
        report_peer(link,
                    {Report::Level::warning, "bad-announce", {{"detail", catalog.error().detail}}},
                    now);
    }
}

// Notes which catalog of the machine the neighbour has. If ours is a different one, we send it.
void Gossip::count_catalog(LinkId id, Link& link, Record& record, const CatalogId& catalog) {
    Exchange& exchange = record.second.at(id);
    exchange.catalog_epoch = link.epoch;
    link.heard_digest += catalog.digest - exchange.heard_catalog.digest;
    exchange.heard_catalog = catalog;
    const CatalogId& ours = record.second.catalog_id;
    if (exchange.announced_catalog != ours && catalog != ours &&
        offer_of(record, link).reachable()) {
        mark_changed(id, link, record, false);
    }
}

void Gossip::hear_own_catalog(Link& link, const envelope::Catalog& catalog, base::Instant now) {
    const envelope::Catalog& own = *own_->second.catalog;
    if (link.is_confined || (!newer(catalog, own) && !has_invented_service(catalog, own))) {
        return;
    }
    if (own_number_.incarnations.hear(catalog.incarnation, now)) {
        report_duplicate(own_number_.incarnations, link, "catalog", now);
        if (catalog.uptime_ms > uptime_ms()) {  // unlike clocks, uptimes can be compared
            name_lost_ = true;
            own_number_.incarnations.concede();
        }
    }
    overtake(now);
}

// --- requests (RFC 8966, 3.8.1.2)

void Gossip::hear_request(LinkId id, Link& link, const envelope::SequenceRequest& request,
                          base::Instant now) {
    const auto found = machines_.find(request.machine_id);
    if (found == machines_.end()) {
        return;
    }
    const bool ours = &*found == own_;
    const Offer offer = offer_of(*found, link);
    if (jumps(ours ? own_number_.sequence() : found->second.routes.newest(), request.sequence)) {
        refuse(link, request.machine_id, "it asks for a sequence number too far ahead to be real",
               now);
    } else if (offer.reachable() && offer.sequence >= request.sequence) {
        mark_changed(id, link, *found, true);
    } else if (!ours) {
        Machine& machine = found->second;
        if (Exchange* exchange = machine.find(id)) {
            exchange->awaits_number = true;
            machine.awaited_sequence = std::max(machine.awaited_sequence, request.sequence);
        }
        pass_on(id, *found, request, now);
    } else if (!withdrawn_ && own_number_.request(request.sequence, now, overload_pause(now))) {
        offer_changed(*own_);
    }
}

// Passes a request on along our selected route. If there is none, or if it leads back to the asking
// neighbour, we send the request to all other neighbours that announce the machine.
void Gossip::pass_on(LinkId from, Record& record, const envelope::SequenceRequest& request,
                     base::Instant now) {
    Machine& machine = record.second;
    if (request.hops_left < 2 ||
        (machine.passed_sequence >= request.sequence && now - machine.passed_at < request_window)) {
        return;
    }
    const LearnedRoute* selected = machine.routes.selected();
    const bool along = selected != nullptr && selected->link != from;
    for (const LearnedRoute& route : machine.routes.all()) {
        if (route.link == from || (along && &route != selected)) {
            continue;
        }
        links_.at(route.link)
            .request(record.first,
                     {request.sequence, static_cast<std::uint8_t>(request.hops_left - 1)});
        machine.passed_sequence = request.sequence;
        machine.passed_at = now;
        ++counters_.requests_passed;
    }
}

}  // namespace jetway::gossip
