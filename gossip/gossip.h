// Gossip: exchanges announcements with the neighbours, and so learns which machines can be reached,
// by which route, and which services they have. The algorithm is Babel's (RFC 8966); our rules are
// in docs/protocol.md.
//
// Promises: selected routes never form a loop, whatever each router has or hasn't heard yet; when
// nothing changes, each link carries one heartbeat per interval; the same calls produce the same
// bytes.
// Left to others: finding out that a link is up, down or silent; sending the bytes; building the
// table that forwarding reads.
//
//   In each turn of the loop:   on_…(now)            any number of times
//                               take_outgoing()      the announcements that those calls made due
//                               on_deadline(now)     once next_deadline() has come
//
//   The states of a machine:
//
//     unknown ──► announced ──► selected ◄──► awaited    awaited: it has only unfeasible routes,
//        ▲                          │            │       so we ask for a newer sequence number
//        │                          └─────┬──────┘       every 250 ms
//        │                                ▼
//        └──────── 10 min ──────── distance kept         no neighbour announces it any more
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/deadlines.h"
#include "base/report.h"
#include "base/time.h"
#include "envelope/announce.h"
#include "gossip/options.h"
#include "gossip/own_machine.h"
#include "gossip/pace.h"
#include "gossip/records.h"
#include "gossip/routes.h"
#include "gossip/rules.h"

namespace jetway::gossip {

using base::Report;

// The length of a catalog in bytes. Routers ignore longer ones.
inline constexpr std::size_t max_catalog = std::size_t{8} << 20U;

// The limits that a neighbour gave in its HELLO.
struct Accepts {
    std::uint32_t max_frame = 0;  // the longest frame that it accepts, in bytes; 0 if unknown
    base::Duration heartbeat_interval{};  // if the link has agreed on a longer one
    bool is_ephemeral = false;            // by its certificate, so it may announce no other machine
    bool is_confined = false;             // the same, and the CatalogWatch limits its catalog
};

// A hub has a route to each machine over each link, and sorting them takes long.
enum class RouteOrder : std::uint8_t { sorted, selected_first };

struct Counters {
    std::uint64_t announces_received = 0;
    std::uint64_t malformed = 0;  // announcements that can't be read, or name a wrong sender
    std::uint64_t refused = 0;    // entries of announcements that our rules don't allow
    std::uint64_t announces_sent = 0;
    std::uint64_t bytes_announced = 0;
    std::uint64_t full_sent = 0;
    std::uint64_t full_asked = 0;  // full announcements that we asked for
    std::uint64_t requests_sent = 0;
    std::uint64_t requests_passed = 0;
};

class Gossip {
public:
    Gossip(Options options, std::string machine, std::uint64_t incarnation);
    Gossip(const Gossip&) = delete;
    Gossip& operator=(const Gossip&) = delete;
    Gossip(Gossip&&) = default;
    Gossip& operator=(Gossip&&) = default;

    // A new link: the neighbour gets a full announcement. If the link was up already, it first goes
    // down.
    void on_link_up(LinkId link, std::string neighbour, std::uint16_t cost, base::Instant now,
                    const Accepts& accepts = {});
    // A suspended link has a new connection. Announcements may have been lost, which the digest of
    // a heartbeat shows. Everything learned over the link stays.
    void on_link_resumed(LinkId link, base::Instant now);
    // Changes the cost of all routes over this link. A suspect link is used only as a last resort.
    void set_link_quality(LinkId link, std::uint16_t penalty, bool is_suspect, base::Instant now);
    // Makes a link a backup link, or changes its terms. The first call must follow on_link_up().
    void set_backup(LinkId link, Backup backup, base::Instant now);
    // True if the neighbour announces a route to our own machine.
    bool is_announced_back(LinkId link) const;
    // Drops everything learned over this link at once.
    void on_link_down(LinkId link, base::Instant now);
    // Handles an announcement. If it can't be read, or names another machine as its sender, it is
    // reported and ignored. Returns false after three in a row with a wrong sender: the neighbour
    // isn't the machine that its HELLO named, and the link should be closed.
    bool on_announce(LinkId link, base::ByteView body, base::Instant now);
    // Call it when the services of this machine may have changed. `ours` is only called when the
    // catalog is read or sent the next time. So many changes between two announcements cost one new
    // catalog. It gets a new revision if the services are really different.
    using Services =
        std::function<envelope::CatalogEntries(const envelope::CatalogEntries& present)>;
    void set_services(Services ours, base::Instant now);
    // This machine begins or ceases to publish a name. Its catalog follows as for services.
    void set_topic(const std::string& name, bool is_published, base::Instant now);
    // Where other routers can dial this machine.
    void set_addresses(std::vector<std::string> addresses, base::Instant now);
    // Our catalog says whether this router makes direct links.
    void set_direct(bool makes_direct_links, base::Instant now);
    // Our catalog says how long the calls of the whole mesh wait for a service.
    void set_mesh_wait(base::Duration wait, base::Instant now);
    // Our catalog says whether this machine is ephemeral or confined, and carries the proof of its roles.
    void set_claims(const envelope::Claims& claims, base::Bytes role_proof, base::Instant now);
    // `watch` sees each new catalog of another machine before the rules filter it. It may change that of a confined neighbour, and returns the reason if it has refused a part.
    using CatalogWatch = std::function<std::string(LinkId, envelope::Catalog&)>;
    void watch_catalogs(CatalogWatch watch) { catalog_watch_ = std::move(watch); }
    // Sets what neighbours may announce. Without rules they may announce everything. Entries that
    // are no longer allowed are dropped at once, and we ask again for entries that are allowed now.
    // Other routers keep the catalogs that we passed on until the next revision of each.
    void set_rules(Rules rules, base::Instant now);
    const Rules& rules() const { return rules_; }
    // The rules that a backup link has besides those. For other links, they allow everything.
    const AnnounceRules& further_rules(LinkId link) const;
    // Applies new intervals and limits. If there are more machines than the new limit, they stay.
    void set_options(const Options& options, base::Instant now);
    // Sets whether this router forwards envelopes between other machines. If not, it announces only
    // its own machine, and each neighbour to itself.
    // A drained router announces the other machines as a last resort.
    void set_transit(bool carries, base::Instant now, bool is_drained = false);
    // For shutdown: our catalog says from now on that this router stops.
    void set_stopping(base::Instant now);
    // Call it before set_stopping().
    void set_farewell(std::string_view why) {
        farewell_ = envelope::as_printable(why, envelope::max_farewell);
    }
    // Our catalog says from now on that this router has taken over the jobs of that incarnation.
    void set_continues(std::uint64_t incarnation, base::Instant now);
    // For shutdown: retracts this machine and every route that we announced.
    void retract_self(base::Instant now);
    void on_deadline(base::Instant now);
    base::Instant next_deadline() const;  // base::never if there is none

    // True if take_outgoing() has found a link that takes no more.
    bool has_busy_link() const { return has_busy_link_; }

    struct Outgoing {
        LinkId link;
        base::Bytes body;  // of an ANNOUNCE
        bool has_requests = false;
    };
    // The announcements that were due at the time of the last call, at most one for each link. What
    // doesn't fit into it follows with the next call. A link for which `takes_more` is false gets
    // none now: call this again when that may have changed. Nothing is written before it can leave,
    // so a slow link needs no memory.
    std::vector<Outgoing> take_outgoing(const std::function<bool(LinkId)>& takes_more = [](LinkId) {
        return true;
    });
    // Events for the log. Each link causes at most one per second; the others are counted.
    std::vector<Report> take_reports();
    // True, once, if another router has our name and has run for longer. This one should leave.
    bool take_name_lost() { return std::exchange(name_lost_, false); }

    // Grows with every change of a route or a catalog.
    std::uint64_t table_version() const { return version_; }
    // Grows only when the link, cost or hops of a selected route change. Forwarding uses no more.
    std::uint64_t selected_version() const { return selected_version_; }
    // The machines whose selected route or catalog may have changed in the last call of on_… or
    // set_…; each is listed once. The next such call clears the list.
    const std::vector<std::string>& changed() const { return changed_; }
    // True once all parts of the neighbour's first full announcement have come.
    bool heard_whole(LinkId link) const;

    struct MachineView {
        std::string_view machine;
        const std::vector<LearnedRoute>& routes;  // selected first, then feasible, then the others
        const LearnedRoute* selected;             // null if there is none, as for our own machine
        // Null if none came yet. A catalog never changes; a new one replaces it.
        const std::shared_ptr<const envelope::Catalog>& catalog;
        bool awaited;  // has only unfeasible routes: envelopes wait
    };
    // Our own machine and all that have a route, sorted by name. The views are valid until the next
    // call of on_….
    std::vector<MachineView> machines(RouteOrder order = RouteOrder::sorted) const;
    // Calls visit(machine, route) for every machine with a selected route, sorted by name.
    template <typename Visit>
    void for_each_selected(Visit&& visit) const {
        for (const Record& record : machines_) {
            if (const LearnedRoute* selected = record.second.routes.selected()) {
                visit(std::string_view(record.first), *selected);
            }
        }
    }
    // The selected route to a machine, or nullptr.
    const LearnedRoute* selected(std::string_view machine) const {
        const auto found = machines_.find(machine);
        return found != machines_.end() ? found->second.routes.selected() : nullptr;
    }
    bool has_catalog(std::string_view machine) const {
        const auto found = machines_.find(machine);
        return found != machines_.end() && found->second.catalog != nullptr;
    }
    std::optional<MachineView> find(std::string_view machine,
                                    RouteOrder order = RouteOrder::sorted) const;

    struct LinkView {
        LinkId link;
        std::string_view neighbour;
        std::uint16_t cost;           // with its penalty
        std::size_t routes;           // learned over this link
        base::Instant last_announce;  // base::Instant::min() if none came yet
        bool settled;                 // nothing is waiting to be sent
        std::uint64_t refused;        // entries that our rules don't allow
    };
    std::vector<LinkView> links() const;  // sorted by LinkId, without backup links
    const Counters& counters() const { return counters_; }
    // The pause between announcements that overload causes. It is usually 0.
    base::Duration overload_pause(base::Instant now) const { return pace_.pause(now); }
    bool is_overloaded(base::Instant now) const { return pace_.is_overloaded(now); }

    // A number far above every honest clock, in milliseconds. It grows with time.
    std::uint64_t latest_incarnation(base::Instant now) const;

    std::string_view machine() const { return own_->first; }
    std::uint64_t sequence() const { return own_number_.sequence(); }
    // The number of machines that use memory: those with routes, and those whose distance is still
    // kept.
    std::size_t known_machines() const { return machines_.size() - 1; }

private:
    class Writer;

    // receive.cpp: handles announcements. refuse.cpp: drops entries that the rules don't allow.
    void begin_full(Link& link);
    void end_full(LinkId id, Link& link);
    void hear_route(LinkId id, Link& link, const envelope::RouteEntry& entry, base::Instant now);
    void hear_own_route(LinkId id, Link& link, const envelope::RouteEntry& entry,
                        base::Instant now);
    void hear_retraction(LinkId id, Link& link, Record& record);
    void learn(LinkId id, const Link& link, Record& record, const envelope::RouteEntry& entry,
               base::Instant now);
    void count_catalog(LinkId id, Link& link, Record& record, const CatalogId& catalog);
    Record* admit_catalog(LinkId id, Link& link, const std::string& machine,
                          const CatalogId& catalog, base::Instant now);
    void hear_catalog(LinkId id, Link& link, envelope::Catalog& catalog, base::Instant now,
                      Patches patches = {});
    void hear_update(LinkId id, Link& link, const envelope::CatalogUpdate& update,
                     base::Instant now);
    void hear_want(LinkId id, Link& link, const envelope::CatalogWant& want);
    void store_catalog(LinkId id, Record& record, envelope::Catalog catalog,
                       const CatalogId& as_heard, Patches patches);
    void hear_part(LinkId id, Link& link, const envelope::CatalogPart& part, base::Instant now);
    void hear_own_catalog(Link& link, const envelope::Catalog& catalog, base::Instant now);
    void overtake(base::Instant now);
    void hear_request(LinkId id, Link& link, const envelope::SequenceRequest& request,
                      base::Instant now);
    void pass_on(LinkId from, Record& record, const envelope::SequenceRequest& request,
                 base::Instant now);
    void check_digest(Link& link, std::uint64_t digest);
    void count_refused(Link& link, std::string_view machine, std::uint64_t route,
                       std::uint64_t catalog);
    bool forget_refused(Link& link, std::string_view machine);
    void refuse(Link& link, std::string_view machine, std::string reason, base::Instant now);
    bool refuse_machine(LinkId id, Link& link, std::string_view machine, base::Instant now);
    bool filter(Link& link, envelope::Catalog& catalog, base::Instant now);
    bool adds_only_allowed(const Link& link, const envelope::Catalog& before,
                           const envelope::Catalog& after) const;
    void filter_again(Record& record);
    void refuse_again(LinkId id, Link& link, base::Instant now);
    void filter_all_again();
    void report_peer(Link& link, Report report, base::Instant now);
    void report_duplicate(Overtaker& overtaker, const Link& link, const std::string& what,
                          base::Instant now);

    // settle.cpp: selects routes, asks for newer sequence numbers, forgets machines.
    void touch(Record& record);
    void note_changed(Record& record);
    void settle_touched(base::Instant now);
    void settle(Record& record, base::Instant now);
    void set_due(Record& record, base::Instant due);
    void on_machine_due(Record& record, base::Instant now);
    void ask(Record& record, base::Instant now);
    base::Duration request_interval() const;
    void forget_catalog(Record& record);
    bool erase_if_unused(Record& record);
    void offer_changed(Record& record);
    void number_changed(Record& record, base::Instant now);
    void mark_changed(LinkId id, Link& link, Record& record, bool repeat);

    // gossip.cpp: links, our own machine, deadlines, views.
    void begin_call(base::Instant now);
    std::uint64_t uptime_ms() const;
    base::Instant own_catalog_due() const;
    void make_own_catalog() const;
    void replace_own_catalog(std::uint64_t incarnation, std::uint64_t revision,
                             envelope::CatalogEntries services,
                             envelope::CatalogEntries topics) const;
    void revise_own_catalog();
    void own_catalog_changed();
    base::Duration heartbeat_interval(const Link& link) const;
    base::Instant links_due() const;
    void drop_link(LinkId id, base::Instant now);
    bool before(LinkId a, LinkId b) const;
    MachineView view(const Record& record, RouteOrder order) const;

    // send.cpp: writes announcements.
    static bool lacks_catalog(const Machine& machine, const Exchange& exchange);
    bool may_defer(const Link& link, const Record& record, const Exchange& exchange) const;
    std::optional<Patches> patches_for(const Link& link, const Record& record,
                                       const Exchange& exchange) const;
    base::Instant catalog_due(const Link& link, const Record& record,
                              const Exchange& exchange) const;
    void list_deferred(LinkId id, Link& link);
    Offer offer_of(const Record& record, const Link& to) const;
    void write_due_links(const std::function<bool(LinkId)>& takes_more, std::vector<Outgoing>& out);
    base::Instant next_burst(const Link& link) const;
    void write_link(LinkId id, Link& link, std::vector<Outgoing>& out);
    void begin_full_to(LinkId id, Link& link);
    void write_requests(Link& link, Writer& writer);
    void write_routes(LinkId id, Link& link, Writer& writer);
    void write_route(Link& link, Record& record, Exchange& exchange, Writer& writer);
    void write_catalogs(LinkId id, Link& link, Writer& writer);
    bool write_catalog(Link& link, const Record& record, Exchange& exchange, Writer& writer,
                       std::size_t most);
    static bool write_part(CatalogInParts& parts, Writer& writer, std::size_t most);

    Options options_;
    Rules rules_;
    std::uint64_t incarnation_;  // the Unix time of our start, in milliseconds
    std::optional<base::Instant> started_;
    Machines machines_;  // including our own
    Record* own_;
    std::vector<std::string> own_addresses_;
    mutable envelope::CatalogEntries::ByName own_topics_;  // changes that our catalog lacks yet
    mutable Services own_services_;  // not in our catalog yet; null if there are none
    mutable base::Instant own_made_at_ = base::Instant::min();  // when we last made our catalog
    mutable bool own_offered_ = false;  // the links know of our present catalog
    OwnMachine own_number_;
    Links links_;
    // The result of links_due(), until a link may have changed. A hub has thousands of links, and
    // most of its turns change none.
    mutable std::optional<base::Instant> links_due_;
    bool has_busy_link_ = false;
    std::vector<Record*> emptied_;           // take_outgoing() has emptied an exchange of each
    base::Deadlines<std::string_view> due_;  // machines by their `due`
    std::vector<Record*> touched_;           // their routes must be selected again
    std::vector<std::string> changed_;       // by name, since a record may be erased meanwhile
    std::uint64_t call_ = 0;  // number of this call: with it, `changed_` lists each machine once
    std::vector<Report> reports_;
    Counters counters_;
    base::Instant now_{};
    Pace pace_;
    base::Instant timer_at_ = base::never;  // next_deadline(), as take_outgoing() has left it
    std::uint64_t version_ = 1;
    std::uint64_t selected_version_ = 1;
    bool stopping_ = false;
    std::string farewell_;
    base::Duration mesh_wait_{};
    bool makes_direct_links_ = false;
    bool is_ephemeral_ = false;
    bool is_confined_ = false;
    base::Bytes role_proof_;
    CatalogWatch catalog_watch_;
    std::uint64_t continues_ = 0;
    bool name_lost_ = false;
    bool withdrawn_ = false;
    bool transit_ = true;
    bool is_drained_ = false;
    bool too_large_ = false;  // our catalog is longer than max_catalog, and that was reported
};

}  // namespace jetway::gossip
