// The part of Gossip that acts on what was received: it selects the route to each machine that
// changed, asks for newer sequence numbers, and forgets machines.
#include <algorithm>
#include <tuple>

#include "base/ensure.h"
#include "gossip/gossip.h"

namespace jetway::gossip {

namespace {

constexpr base::Duration request_repeat = std::chrono::milliseconds(250);
constexpr base::Duration distance_kept = std::chrono::minutes(10);
// Stale announcements end with their link, long before this. Kept distances count as machines.
constexpr base::Duration ephemeral_distance_kept = std::chrono::minutes(1);
constexpr std::uint8_t most_doublings = 8;  // of request_repeat: up to 64 s
constexpr int quick_asks = 4;  // without a sound route; then the interval doubles three times
constexpr std::uint8_t request_hops = 255;

}  // namespace

void Gossip::touch(Record& record) {
    if (!record.second.touched) {
        record.second.touched = true;
        touched_.push_back(&record);
    }
}

void Gossip::note_changed(Record& record) {
    if (record.second.changed_in != call_) {
        record.second.changed_in = call_;
        changed_.push_back(record.first);
    }
}

void Gossip::settle_touched(base::Instant now) {
    std::vector<Record*> touched;
    touched.swap(touched_);
    for (Record* record : touched) {
        settle(*record, now);
    }
}

// Selects the machine's route again, and starts or stops asking for a newer sequence number.
void Gossip::settle(Record& record, base::Instant now) {
    Machine& machine = record.second;
    ensure(&record != own_, "no route to our own machine is ever chosen");
    machine.touched = false;
    ++version_;
    // Most announcements change only a sequence number, or a route that isn't selected.
    const auto way = [&machine] {
        const LearnedRoute* selected = machine.routes.selected();
        return std::tuple(selected != nullptr ? selected->link : LinkId{0},
                          machine.routes.offer().cost, machine.routes.offer().hops);
    };
    const auto former = way();
    const Offer offered = machine.routes.offer();
    if (machine.routes.select([this](LinkId a, LinkId b) { return before(a, b); })) {
        const Offer& offer = machine.routes.offer();
        const bool is_only_newer = offer.sequence > offered.sequence &&
                                   offer.cost == offered.cost && offer.hops == offered.hops;
        is_only_newer ? number_changed(record, now) : offer_changed(record);
    }
    // A request that we have just passed on may have gone into the failure. No other router's answer
    // would bring its number here soon, so it follows the route.
    if (const LearnedRoute* selected = machine.routes.selected();
        selected != nullptr && selected->link != std::get<0>(former) &&
        selected->sequence < machine.awaited_sequence && now - machine.passed_at < request_repeat) {
        links_.at(selected->link).request(record.first, {machine.awaited_sequence, request_hops});
        ++counters_.requests_passed;
    }
    if (way() != former) {
        ++selected_version_;
    }
    if (way() != former || machine.routes.selected() == nullptr) {
        note_changed(record);
    }
    if (!machine.announced_by_anyone()) {
        forget_catalog(record);
        machine.asks = 0;
        machine.forgetting = machine.routes.distance().has_value();
        const base::Duration kept = machine.was_ephemeral ? ephemeral_distance_kept : distance_kept;
        set_due(record, machine.forgetting ? now + kept : base::never);
        erase_if_unused(record);
        return;
    }
    // A machine may restart with an earlier clock. Without transit, it never hears of our catalog
    // and can't overtake it. So the catalog that the neighbours have counts, also if it is older.
    if (!transit_ && machine.catalog && !machine.is_catalog_announced()) {
        for (const Exchange& exchange : machine.exchanges) {
            links_.at(exchange.link).want_full |= exchange.heard_catalog.digest != 0;
        }
    }
    if (machine.forgetting || !machine.routes.starves()) {
        machine.forgetting = false;
        machine.asks = 0;
        set_due(record, base::never);
        for (Exchange& exchange : machine.exchanges) {
            exchange.asked = false;
        }
    }
    if (machine.routes.starves()) {
        if (machine.routes.starves_badly()) {
            machine.urgent_asks = 0;
            ask(record, now);
            set_due(record, std::min(machine.due, now + request_interval()));
        } else if (machine.due == base::never) {
            // There is a better route that isn't feasible. Usually the newer number is on its way.
            set_due(record, now + request_interval());
        }
    }
}

// Under overload, a request and its answer wait at each router on their way.
base::Duration Gossip::request_interval() const {
    constexpr int pauses_for_an_answer = 6;
    return std::max(request_repeat, pauses_for_an_answer * overload_pause(now_));
}

void Gossip::set_due(Record& record, base::Instant due) {
    due_.set(record.first, record.second.due, due);
}

void Gossip::on_machine_due(Record& record, base::Instant now) {
    Machine& machine = record.second;
    set_due(record, base::never);
    if (machine.forgetting) {
        machine.forgetting = false;
        machine.routes = MachineRoutes();
        erase_if_unused(record);
        return;
    }
    for (Exchange& exchange : machine.exchanges) {
        exchange.asked = false;
    }
    ask(record, now);
    // Without a sound route we keep asking, fast at first and after each news. For a better route than the present one we ask less
    // and less, since the neighbour that announces it may be lying.
    if (machine.routes.starves_badly()) {
        machine.urgent_asks = std::min<std::uint8_t>(quick_asks + 3, machine.urgent_asks + 1U);
        set_due(record,
                now + request_interval() * (1 << std::max(0, machine.urgent_asks - quick_asks)));
    } else {
        machine.asks = std::min<std::uint8_t>(most_doublings, machine.asks + 1U);
        set_due(record, now + request_interval() * (1U << machine.asks));
    }
}

// Asks the neighbours whose routes are better but not feasible for a sequence number that makes
// them feasible (RFC 8966, 3.8.2.1 and 3.8.2.2).
void Gossip::ask(Record& record, base::Instant now) {
    Machine& machine = record.second;
    const auto& distance = machine.routes.distance();
    if (!distance || distance->sequence == ~std::uint64_t{0}) {
        return;
    }
    const std::uint64_t sequence = distance->sequence + 1;
    for (const LearnedRoute& route : machine.routes.all()) {
        Exchange& exchange = machine.at(route.link);
        if (exchange.asked || !machine.routes.worth_asking(route)) {
            continue;
        }
        exchange.asked = true;
        links_.at(route.link).request(record.first, {sequence, request_hops});
        ++counters_.requests_sent;
        machine.passed_sequence = sequence;
        machine.passed_at = now;
    }
}

// Neighbours that got the catalog from us rely on us to have it. So we send each of them a
// retraction, even if the machine comes back before we do.
void Gossip::forget_catalog(Record& record) {
    if (const auto catalog = std::exchange(record.second.catalog, nullptr)) {
        record.second.was_ephemeral = catalog->ephemeral;
    }
    record.second.catalog_id = {};
    record.second.patches.clear();
    record.second.follows_routes = false;
    for (Exchange& exchange : record.second.exchanges) {
        exchange.retract = exchange.announced_route != 0;
    }
}

// Drops empty exchanges, then the machine if nothing is left of it. Returns true if it was dropped.
bool Gossip::erase_if_unused(Record& record) {
    Machine& machine = record.second;
    std::erase_if(machine.exchanges, [](const Exchange& e) { return e.empty(); });
    if (&record == own_ || !machine.exchanges.empty() || machine.routes.distance() ||
        machine.touched) {
        return false;
    }
    ensure(machine.due == base::never, "a machine that nobody announces waits for nothing");
    const bool was_full = known_machines() == options_.max_machines;
    machines_.erase(machines_.find(record.first));
    for (auto& [id, link] : links_) {
        link.want_full = link.want_full || (was_full && !link.refused.empty());
    }
    return true;
}

void Gossip::offer_changed(Record& record) {
    record.second.offer_digest = 0;
    for (auto& [id, link] : links_) {
        const Exchange* exchange = record.second.find(id);
        if (offer_of(record, link).reachable() ||
            (exchange != nullptr && exchange->announced_route != 0)) {
            mark_changed(id, link, record, false);
        }
    }
}

// A newer number for the same route is urgent only for the neighbours that have requested it, and
// for the machine itself, which may have to overtake it. The others get it with a heartbeat.
// Otherwise each route that a failure breaks would cost an announcement on every link of the mesh.
void Gossip::number_changed(Record& record, base::Instant now) {
    Machine& machine = record.second;
    machine.offer_digest = 0;
    for (Exchange& exchange : machine.exchanges) {
        Link& link = links_.at(exchange.link);
        if (exchange.awaits_number || record.first == link.neighbour) {
            exchange.awaits_number &= machine.routes.offer().sequence < machine.awaited_sequence;
            mark_changed(exchange.link, link, record, false);
        } else if (exchange.announced_route != 0) {
            link.has_deferred = true;
            if (link.has_relayed) {  // its alternatives are feasible only with equal numbers
                link.heartbeat_at = std::min(link.heartbeat_at, now + options_.interval);
            }
        }
    }
}

void Gossip::mark_changed(LinkId id, Link& link, Record& record, bool repeat) {
    Exchange& exchange = record.second.at(id);
    exchange.repeat = exchange.repeat || repeat;
    if (!exchange.changed) {
        exchange.changed = true;
        link.changed.push_back(&record);
    }
}

}  // namespace jetway::gossip
