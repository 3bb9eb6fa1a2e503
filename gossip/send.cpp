// The part of Gossip that writes announcements.
#include <algorithm>
#include <bit>
#include <utility>

#include "gossip/gossip.h"

namespace jetway::gossip {

namespace {

constexpr base::Duration full_interval = std::chrono::seconds(1);
constexpr std::size_t hub_links_min = 128;

}  // namespace

// Writes one announcement.
class Gossip::Writer {
public:
    Writer(const Gossip& gossip, const Link& link) : enough_(link.enough) {
        announce_.machine_id = gossip.machine();
        announce_.incarnation = gossip.incarnation_;
        announce_.full = link.filling;
    }

    void want_full() { announce_.want_full = something_ = true; }
    void heartbeat() { something_ = true; }
    void add(envelope::RouteEntry route) {
        count(route.machine_id.size() + 24);
        announce_.routes.push_back(std::move(route));
    }
    void add(const envelope::Catalog& catalog) {
        count(catalog.size());
        announce_.catalogs.push_back(catalog);
    }
    void add(const envelope::Catalog& catalog, Patches patches) {
        count(catalog.machine_id.size() + 32 + bytes_of(patches));
        announce_.updates.push_back({catalog.machine_id,
                                     catalog.incarnation,
                                     catalog.revision,
                                     catalog.content,
                                     {patches.begin(), patches.end()}});
    }
    void add(envelope::CatalogWant want) {
        count(want.machine_id.size() + 16);
        announce_.wants.push_back(std::move(want));
    }
    void add(envelope::CatalogPart part) {
        count(part.bytes.size());
        announce_.part = std::move(part);
    }
    void add(envelope::SequenceRequest request) {
        count(request.machine_id.size() + 16);
        announce_.requests.push_back(std::move(request));
    }

    // How many more bytes it takes.
    std::size_t room() const { return size_ < enough_ ? enough_ - size_ : 0; }
    bool fits(std::size_t bytes) const { return size_ == 0 || bytes <= room(); }
    // The same for a part of a catalog. An announcement has at most one.
    std::size_t room_for_part() const { return announce_.part ? 0 : room(); }

    // Returns nothing if there is nothing to say.
    std::optional<base::Bytes> finish(std::uint64_t digest, bool more) {
        if (!something_ && !announce_.full) {
            return std::nullopt;
        }
        announce_.digest = digest;
        announce_.more = more;
        base::Bytes body;
        body.reserve(size_ + 256);
        envelope::append_announce(body, announce_);
        return body;
    }

private:
    void count(std::size_t bytes) {
        size_ += bytes;
        something_ = true;
    }

    std::size_t enough_;
    envelope::Announce announce_;
    bool something_ = false;
    std::size_t size_ = 0;  // of all entries
};

// True if the neighbour should get the machine's catalog. One that announces the same catalog to us
// doesn't need it, and nobody accepts one that is too long.
bool Gossip::lacks_catalog(const Machine& machine, const Exchange& exchange) {
    return machine.catalog && exchange.announced_route != 0 &&
           exchange.announced_catalog != machine.catalog_id &&
           exchange.heard_catalog != machine.catalog_id && machine.catalog->size() <= max_catalog;
}

// A change spreads away from its machine, along the routes. A neighbour that is no further from the
// machine than we are gets it from another router. We only name the catalog to that neighbour with
// the next heartbeat, and it asks if it lacks it. This is the lazy push of Plumtree (Leitão, Pereira
// and Rodrigues, 2007).
bool Gossip::may_defer(const Link& link, const Record& record, const Exchange& exchange) const {
    const Machine& machine = record.second;
    if (!machine.follows_routes || link.backup || exchange.is_wanted ||
        record.first == link.neighbour ||
        (exchange.announced_catalog.digest == 0 && exchange.heard_catalog.digest == 0)) {
        return false;
    }
    const LearnedRoute* theirs = machine.routes.find(exchange.link);
    const std::uint16_t cost = machine.routes.offer().cost;
    const auto neighbour = machines_.find(link.neighbour);
    return theirs != nullptr && theirs->announced_cost <= cost && cost < backup_cost &&
           neighbour != machines_.end() && neighbour->second.catalog != nullptr &&
           !neighbour->second.catalog->filters;
}

// Returns nothing if the neighbour needs the whole catalog, and an empty list if its id is enough.
std::optional<Patches> Gossip::patches_for(const Link& link, const Record& record,
                                           const Exchange& exchange) const {
    const Machine& machine = record.second;
    if (is_confined_ || machine.catalog == nullptr || machine.is_altered()) {
        return std::nullopt;
    }
    if (may_defer(link, record, exchange)) {
        return Patches();
    }
    std::optional<Patches> patches = machine.patches.since(exchange.announced_catalog.content);
    if (const auto shorter = machine.patches.since(exchange.heard_catalog.content);
        shorter && !exchange.is_wanted && (!patches || shorter->size() < patches->size())) {
        patches = shorter;
    }
    if (patches && bytes_of(*patches) <= link.enough) {
        return patches;
    }
    const bool may_have_it = exchange.announced_catalog.digest == 0 &&
                             (exchange.was_sent || machine.catalog->size() > small_catalog_bytes);
    return may_have_it ? std::optional(Patches()) : std::nullopt;
}

// When the neighbour may get the machine's catalog. It gets the first one and patches at once.
base::Instant Gossip::catalog_due(const Link& link, const Record& record,
                                  const Exchange& exchange) const {
    const bool begun = link.in_parts && link.in_parts->of == &record;
    const auto& catalog = begun ? link.in_parts->catalog : record.second.catalog;
    if (catalog == nullptr || exchange.announced_catalog.digest == 0 ||
        (!begun && patches_for(link, record, exchange))) {
        return base::Instant::min();
    }
    return exchange.catalog_sent_at + pause_before(*catalog);
}

// A neighbour must hear what we know of it, because it may have to overtake those numbers.
Offer Gossip::offer_of(const Record& record, const Link& to) const {
#ifdef JETWAY_WITHOUT_LAST_PATHS  // a test build with this bug: the simulator must find it
    if (to.backup) {
        return Offer{};
    }
#endif
    if (withdrawn_) {
        return Offer{};
    }
    if (&record == own_) {
        return Offer{own_number_.sequence(), 0, 0};
    }
    const bool is_offered = !to.backup ? transit_ || record.first == to.neighbour
                            : record.first == to.neighbour ? to.backup->is_needed
                                                           : transit_ && to.backup->is_open;
    Offer offer = is_offered ? record.second.routes.offer() : Offer{};
    if (is_drained_ && record.first != to.neighbour) {
        offer.cost = std::max(offer.cost, drained_cost);
    }
    return offer;
}

std::vector<Gossip::Outgoing> Gossip::take_outgoing(const std::function<bool(LinkId)>& takes_more) {
    if (own_catalog_due() <= now_) {
        make_own_catalog();
        own_offered_ = true;
        offer_changed(*own_);
        links_due_.reset();
    }
    std::vector<Outgoing> out;
    if (has_busy_link_ || links_due() <= now_) {
        write_due_links(takes_more, out);
    }
    const base::Instant next = next_deadline();
    timer_at_ = next > now_ ? next : base::never;
    return out;
}

void Gossip::write_due_links(const std::function<bool(LinkId)>& takes_more,
                             std::vector<Outgoing>& out) {
    has_busy_link_ = false;
    for (auto& [id, link] : links_) {
        const bool due = link.due() <= now_;
        link.busy = due && !takes_more(id);
        has_busy_link_ = has_busy_link_ || link.busy;
        if (due && !link.busy) {
            write_link(id, link, out);
        }
    }
    // erase_if_unused() reads the exchanges of all links, so it runs once for each machine.
    std::vector<Record*> emptied = std::exchange(emptied_, {});
    std::ranges::sort(emptied);
    emptied.erase(std::unique(emptied.begin(), emptied.end()), emptied.end());
    for (Record* record : emptied) {
        erase_if_unused(*record);
    }
    links_due_.reset();
}

// The neighbours that relay nothing share their times, so that one turn writes to all of them.
base::Instant Gossip::next_burst(const Link& link) const {
    const base::Instant earliest = now_ + std::max(options_.min_interval, overload_pause(now_));
    const base::Duration period = Pace::leaf_pause(std::bit_floor(links_.size()));
    if (link.has_relayed || !link.heard_whole || links_.size() < hub_links_min) {
        return earliest;
    }
    return earliest + (period - (earliest - *started_) % period);
}

// Writes the next announcement for a link. Routes come first, since they are short and urgent.
// Catalogs take the rest.
void Gossip::write_link(LinkId id, Link& link, std::vector<Outgoing>& out) {
    if (link.send_full && !link.filling && link.full_at <= now_) {
        begin_full_to(id, link);
    }
    Writer writer(*this, link);
    if (link.want_full && link.want_full_at <= now_) {
        link.want_full = false;
        link.want_full_at = now_ + full_interval;
        ++counters_.full_asked;
        writer.want_full();
        link.resumes_in_full = true;
    }
    if (link.heartbeat) {
        link.heartbeat = false;
        writer.heartbeat();
        list_deferred(id, link);
    }
    const bool has_requests = !link.requests.empty();
    if (has_requests || !link.changed.empty()) {
        pace_.on_changes_sent(known_machines(), now_);
    }
    write_requests(link, writer);
    write_routes(id, link, writer);
    link.filling = link.filling && !link.changed.empty();
    if (link.changed.empty()) {
        write_catalogs(id, link, writer);
    }
    if (std::optional<base::Bytes> body = writer.finish(link.announced_digest, link.filling)) {
        ++counters_.announces_sent;
        counters_.bytes_announced += body->size();
        out.push_back({id, std::move(*body), has_requests});
        if (link.changed.empty() && link.catalogs_at > now_ && link.requests.empty()) {
            link.burst_at = next_burst(link);
        }
    }
}

void Gossip::list_deferred(LinkId id, Link& link) {
    if (!std::exchange(link.has_deferred, false)) {
        return;
    }
    for (Record& record : machines_) {
        Exchange* exchange = record.second.find(id);
        if (exchange == nullptr || exchange->announced_route == 0) {
            continue;
        }
        if (exchange->announced_route != record.second.offer_digest) {
            mark_changed(id, link, record, false);
        }
        if (!exchange->listed && lacks_catalog(record.second, *exchange) && link.is_open()) {
            exchange->listed = true;
            link.catalogs.push_back(&record);
        }
    }
}

// Starts from nothing: all routes and catalogs that we offer are to be written. The neighbour drops
// everything else that it had from us.
void Gossip::begin_full_to(LinkId id, Link& link) {
    link.send_full = false;
    link.filling = true;
    link.resumes_in_full = std::exchange(link.has_begun, true);
    link.full_at = now_ + full_interval;
    link.announced_digest = 0;
    link.changed.clear();
    link.catalogs.clear();
    link.in_parts.reset();
    ++counters_.full_sent;
    for (Record& record : machines_) {
        Exchange* exchange = record.second.find(id);
        if (exchange != nullptr) {
            exchange->changed = exchange->listed = exchange->repeat = exchange->retract = false;
            exchange->is_wanted = false;
            exchange->was_sent = exchange->announced_catalog.digest != 0 &&
                                 exchange->announced_catalog == record.second.catalog_id;
            exchange->announced_route = 0;
            exchange->announced_catalog = {};
        }
        if (offer_of(record, link).reachable()) {
            mark_changed(id, link, record, false);
        } else if (exchange != nullptr) {
            emptied_.push_back(&record);
        }
    }
}

void Gossip::write_requests(Link& link, Writer& writer) {
    while (!link.requests.empty() && writer.room() > 0) {
        const auto& [machine, request] = *link.requests.begin();
        writer.add(envelope::SequenceRequest{machine, request.sequence, request.hops_left});
        link.requests.erase(link.requests.begin());
    }
    while (!link.wants.empty() && writer.room() > 0) {
        const auto want = link.wants.extract(link.wants.begin());
        writer.add(envelope::CatalogWant{want.key(), want.mapped()});
        link.resumes_in_full = true;
    }
}

void Gossip::write_routes(LinkId id, Link& link, Writer& writer) {
    std::vector<Record*> changed;
    changed.swap(link.changed);
    std::sort(changed.begin(), changed.end(),
              [](const Record* a, const Record* b) { return a->first < b->first; });
    auto next = changed.begin();
    for (; next != changed.end() && writer.room() > 0; ++next) {
        Record& record = **next;
        Exchange& exchange = record.second.at(id);
        exchange.changed = false;
        write_route(link, record, exchange, writer);
        exchange.repeat = false;
        if (lacks_catalog(record.second, exchange) && !exchange.listed && link.is_open()) {
            if (may_defer(link, record, exchange)) {
                link.has_deferred = true;
                link.heartbeat_at = std::min(link.heartbeat_at, now_ + options_.interval);
            } else {
                exchange.listed = true;
                link.catalogs.push_back(&record);
            }
        }
        if (exchange.empty()) {
            emptied_.push_back(&record);
        }
    }
    link.changed.assign(next, changed.end());
}

// Writes the route to a machine, if the neighbour doesn't have it yet, or a retraction. From now on
// it counts as announced.
void Gossip::write_route(Link& link, Record& record, Exchange& exchange, Writer& writer) {
    Machine& machine = record.second;
    const Offer offer = offer_of(record, link);
#ifdef JETWAY_WITHOUT_RETRACTIONS  // a test build with this bug: the simulator must find it
    if (!offer.reachable()) {
        return;
    }
#endif
    if (exchange.announced_route != 0 && (exchange.retract || !offer.reachable())) {
        const std::uint64_t sequence =
            &record == own_ ? own_number_.sequence() : machine.routes.newest();
        writer.add(envelope::RouteEntry{record.first, sequence, envelope::infinity, 0});
        link.announced_digest -= exchange.announced_route + exchange.announced_catalog.digest;
        exchange.announced_route = 0;
        exchange.announced_catalog = {};
    }
    exchange.retract = false;
    if (!offer.reachable()) {
        return;
    }
    envelope::RouteEntry entry{record.first, offer.sequence, offer.cost, offer.hops};
    if (machine.offer_digest == 0) {
        machine.offer_digest = envelope::route_digest(entry);
    }
    if (exchange.announced_route != machine.offer_digest || exchange.repeat) {
        writer.add(std::move(entry));
        link.announced_digest += machine.offer_digest - exchange.announced_route;
        exchange.announced_route = machine.offer_digest;
        if (machine.routes.announced()) {
            ++version_;
        }
    }
}

// Writes those of the listed catalogs that are due, as many as fit.
void Gossip::write_catalogs(LinkId id, Link& link, Writer& writer) {
    std::vector<Record*> waiting;
    std::vector<Record*> again;
    const std::size_t most = link.catalogs.size() > 1 ? link.enough / 2 : link.enough;
    link.catalogs_at = base::never;
    for (Record* record : std::exchange(link.catalogs, {})) {
        Exchange& exchange = record->second.at(id);
        const bool written = catalog_due(link, *record, exchange) <= now_ &&
                             write_catalog(link, *record, exchange, writer, most);
        exchange.listed = !written || lacks_catalog(record->second, exchange);
        if (exchange.empty()) {
            emptied_.push_back(record);
        }
        if (!exchange.listed) {
            continue;
        }
        // If it was written, a newer one has come while it was on its way.
        (written ? again : waiting).push_back(record);
        link.catalogs_at = std::min(link.catalogs_at, catalog_due(link, *record, exchange));
    }
    link.catalogs = std::move(waiting);
    link.catalogs.insert(link.catalogs.end(), again.begin(), again.end());
}

// A catalog that is longer than an announcement goes in parts of at most `most` bytes, if the
// neighbour understands that. Only one is on its way at a time, and short catalogs overtake it.
// Returns false if the catalog, or a part of it, must wait for the next announcement.
bool Gossip::write_catalog(Link& link, const Record& record, Exchange& exchange, Writer& writer,
                           std::size_t most) {
    const Machine& machine = record.second;
    std::optional<CatalogInParts>& parts = link.in_parts;
    const bool begun = parts && parts->of == &record;
    if (begun && (exchange.announced_route == 0 || exchange.heard_catalog == parts->id)) {
        parts.reset();  // the neighbour no longer needs it
        return !lacks_catalog(machine, exchange);
    }
    if (!begun && !lacks_catalog(machine, exchange)) {
        return true;
    }
    CatalogId sent = machine.catalog_id;
    if (const auto patches = begun ? std::nullopt : patches_for(link, record, exchange)) {
        if (!writer.fits(bytes_of(*patches) + 1)) {
            return false;
        }
        writer.add(*machine.catalog, *patches);
    } else if (begun || machine.catalog->size() > link.enough) {
        if (!parts) {
            parts = CatalogInParts{&record, machine.catalog, sent, 0};
        }
        if (parts->of != &record || !write_part(*parts, writer, most)) {
            return false;
        }
        sent = parts->id;
        parts.reset();
        exchange.catalog_sent_at = now_;
    } else if (writer.fits(machine.catalog->size())) {
        writer.add(*machine.catalog);
        exchange.catalog_sent_at = now_;
    } else {
        return false;
    }
    link.resumes_in_full = link.resumes_in_full || sent.digest == exchange.announced_catalog.digest;
    link.announced_digest += sent.digest - exchange.announced_catalog.digest;
    exchange.announced_catalog = sent;
    exchange.is_wanted = exchange.was_sent = false;
    return true;
}

// Returns true if that was the last part.
bool Gossip::write_part(CatalogInParts& parts, Writer& writer, std::size_t most) {
    const std::size_t whole = parts.catalog->size();
    const std::size_t size = std::min({writer.room_for_part(), most, whole - parts.sent});
    if (size > 0) {
        envelope::CatalogPart part{whole, parts.sent, {}};
        parts.catalog->append_to(part.bytes, parts.sent, size);
        writer.add(std::move(part));
        parts.sent += size;
    }
    return parts.sent == whole;
}

}  // namespace jetway::gossip
