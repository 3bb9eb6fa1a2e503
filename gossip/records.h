// The records of gossip: a Machine for each machine, a Link for each neighbour, and an Exchange for
// each machine that was announced over a link.
//
// An Exchange keeps only the digests of the announced entries. They show which entries a neighbour
// lacks. With them, the link's own digest stays up to date and no entry is hashed twice.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/patch_log.h"
#include "gossip/routes.h"
#include "gossip/rules.h"

namespace jetway::gossip {

// Tells a catalog from all others, also from a false one that bears the same numbers.
struct CatalogId {
    std::uint64_t digest = 0;   // what it adds to a link's digest; 0 if there is no catalog
    std::uint64_t content = 0;  // see envelope::Catalog

    friend bool operator==(const CatalogId&, const CatalogId&) = default;
};

CatalogId id_of(const envelope::Catalog& catalog);

// Neighbours get a catalog up to this size without being asked whether they have it.
inline constexpr std::size_t small_catalog_bytes = 4'096;

// How long a whole catalog waits after the one before it: 1 µs for each of its bytes. So the catalogs of
// one machine take at most 1 MB/s of a link, however often its services change.
base::Duration pause_before(const envelope::Catalog& catalog);

// What both sides of one link have announced about one machine. A digest is 0 if nothing was
// announced, or if it was retracted.
struct Exchange {
    LinkId link = 0;
    // The link's `epoch` when the neighbour last sent the route, or the catalog. If it is older
    // than the present one, the latest full announcement didn't contain the entry.
    std::uint16_t route_epoch = 0;
    std::uint16_t catalog_epoch = 0;
    bool changed = false;  // the machine is in the link's list `changed`
    bool listed = false;   // the machine is in the link's list `catalogs`
    bool repeat = false;   // send the route again, even if it is the same
    bool retract = false;  // retract the route first, even if there is a new one
    bool asked = false;    // we sent a request over this link since the machine's last `due`
    bool is_wanted = false;  // the neighbour has asked for the catalog
    bool was_sent = false;   // before the full announcement, the neighbour had the catalog from us
    bool awaits_number = false;  // the neighbour has requested a number that we didn't have
    std::uint64_t heard_route = 0;
    std::uint64_t announced_route = 0;
    CatalogId heard_catalog;
    CatalogId announced_catalog;  // with `is_wanted`, its content is that of the neighbour's copy
    base::Instant catalog_sent_at = base::Instant::min();  // the last one

    bool empty() const {
        return !changed && !listed && heard_route == 0 && heard_catalog.digest == 0 &&
               announced_route == 0 && announced_catalog.digest == 0;
    }
};

// Everything that this router knows about one machine. Our own machine has one too, without routes.
struct Machine {
    MachineRoutes routes;
    // The newest that a neighbour announced. It never changes: a new one replaces it.
    std::shared_ptr<const envelope::Catalog> catalog;
    CatalogId catalog_id;               // as it came, before the rules removed services from it
    PatchLog patches;
    std::uint64_t offer_digest = 0;     // 0 if it isn't computed yet
    std::vector<Exchange> exchanges;    // sorted by link
    base::Instant due = base::never;    // when to ask again or, without routes, when to forget it
    std::uint64_t passed_sequence = 0;  // of the request that was last sent or passed on
    base::Instant passed_at{};
    std::uint64_t awaited_sequence = 0;  // the highest one that a neighbour awaits
    std::uint64_t changed_in = 0;  // number of the call that last listed it as changed
    std::uint8_t asks = 0;         // requests without success so far; each doubles the wait
    std::uint8_t urgent_asks = 0;  // the same without a sound route, since its routes last changed
    bool forgetting = false;       // `due` is the time to forget it
    bool touched = false;          // its route must be selected again
    bool was_ephemeral = false;    // by the last catalog that was forgotten
    bool follows_routes = false;   // its catalog is a change that came from the machine's direction

    bool is_altered() const { return catalog->content != catalog_id.content; }
    Exchange* find(LinkId link);
    Exchange& at(LinkId link);  // creates it if there is none
    void forget(LinkId link);
    bool announced_by_anyone() const;
    bool is_catalog_announced() const;  // by any neighbour
};

using Machines = std::map<std::string, Machine, std::less<>>;
using Record = Machines::value_type;  // a name and its Machine; never moves

// An entry that a neighbour announced and that we refused. We keep its digests only because the
// digest that the neighbour sends includes them.
struct Refused {
    std::uint64_t route = 0;
    std::uint64_t catalog = 0;
    std::uint16_t epoch = 0;
};

// A long catalog on its way over a link, in parts. If a newer one replaces it meanwhile, it is sent
// to its end all the same. Otherwise a catalog that changes often would never arrive.
struct CatalogInParts {
    const Record* of = nullptr;
    std::shared_ptr<const envelope::Catalog> catalog;
    CatalogId id;
    std::size_t sent = 0;  // bytes
};

struct PendingRequest {
    std::uint64_t sequence = 0;
    std::uint8_t hops_left = 0;
};

// The terms of a link that carries traffic only when no other sound route exists. While it isn't
// open, this router announces only its own route there, and no catalog.
struct Backup {
    bool is_open = false;
    // Our route to the neighbour takes this link. We announce that route to it, so that it knows.
    bool is_needed = false;
    AnnounceRules rules{};  // they add to the neighbour's rules, and apply to its own machine, too

    friend bool operator==(const Backup&, const Backup&) = default;
};

// The link to one neighbour: the digests of everything heard and announced, and what is waiting
// to be sent.
struct Link {
    std::string neighbour;
    std::uint16_t cost = 1;
    std::uint16_t penalty = 0;  // for delay and loss
    bool is_suspect = false;
    std::optional<Backup> backup;
    bool is_open() const { return !backup || backup->is_open; }

    // The cost of a route that the neighbour announces with this cost.
    std::uint16_t cost_via(std::uint16_t announced) const;

    // Received.
    std::uint64_t heard_digest = 0;
    std::uint16_t epoch = 0;   // grows with every full announcement that begins
    bool assembling = false;   // a full announcement has begun, and its last part has not come
    bool heard_whole = false;  // a full announcement has come with all its parts
    bool has_relayed = false;  // the neighbour has announced a third machine
    bool uncounted = false;    // more was refused than we remember: the digest can't be checked
    base::Bytes parts;         // of a long catalog, as far as it has come
    std::map<std::string, Refused, std::less<>> refused;
    base::Instant last_announce = base::Instant::min();  // min if none came yet
    base::Instant report_at = base::Instant::min();      // the earliest time of the next report
    std::uint64_t reports_held_back = 0;
    std::uint64_t refusals = 0;  // entries that our rules don't allow
    std::uint8_t misnamed = 0;   // how many of the latest announcements named a wrong sender

    // To be sent. Each …_at is the earliest time to send it.
    bool has_deferred = false;  // the next heartbeat brings sequence numbers, or names catalogs
    // The link has carried something whose loss no digest would show.
    bool resumes_in_full = false;
    bool has_begun = false;  // its first full announcement
    bool is_ephemeral = false;
    bool is_confined = false;
    // An announcement stops growing at this size. So envelopes never wait long behind one.
    std::size_t enough = std::size_t{64} << 10U;
    bool busy = false;  // something is due, but the last announcement isn't written yet
    std::uint64_t announced_digest = 0;
    bool send_full = true;
    bool filling = false;  // a full announcement has begun, and not all routes are written
    bool want_full = false;
    bool heartbeat = false;
    base::Instant full_at = base::Instant::min();
    base::Instant want_full_at = base::Instant::min();
    base::Instant burst_at = base::Instant::min();
    base::Instant heartbeat_at = base::never;
    base::Duration agreed_interval{};         // between heartbeats; 0 if none was agreed
    base::Instant catalogs_at = base::never;  // when the first of `catalogs` may be sent
    std::vector<Record*> changed;             // machines whose routes may have to be sent
    std::vector<Record*> catalogs;           // the same for their catalogs, which follow the routes
    std::optional<CatalogInParts> in_parts;  // belongs to one of them
    std::map<std::string, PendingRequest, std::less<>> requests;
    std::map<std::string, std::uint64_t> wants;  // see envelope::CatalogWant

    // Sends a request with the next announcement. Two requests for the same machine become one.
    void request(const std::string& machine, PendingRequest request);

    // When the next announcement is due; base::never if there is nothing to send.
    base::Instant due() const;
};

using Links = std::map<LinkId, Link>;

}  // namespace jetway::gossip
