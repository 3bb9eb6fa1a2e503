// History: the latest changes of a router's routes and catalogs, each with its cause. With them it
// can show the routes and services of an earlier moment.
//
// It keeps the present state of each machine (its selected route and its services) and, for each
// change, the state before and after. The caller names the machines that may have changed. An entry
// is made only if something did change. table_at() puts together the present state, and what has
// been replaced since that moment. So it is exact as long as no change since then has been dropped.
//
// It keeps at most `most` changes (65,536 in a router) and drops the oldest first. A change takes
// 128 bytes, and each different name is stored once: about 8 MiB in an ordinary mesh, and at most
// 50 MiB if every change brings three new names of the greatest length. The present state takes
// about 150 bytes for each machine and 16 for each service. If `most` is 0, nothing is kept.
//
// Ephemeral machines have at most `ephemeral_max` of the changes, so they push no others out. A table
// from before their oldest change lacks these machines.
//
// Changes of a service's capabilities, version or weight are not recorded, nor are routes that were
// not selected.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "envelope/announce.h"
#include "router/events/names.h"
#include "router/services/service_changes.h"

namespace jetway::router {

// What changed the table.
enum class Event : std::uint8_t {
    start,         // this router started
    link_up,       // the first full announcement over a new link
    announcement,  // a later one
    link_down,
    attach,
    detach,
    reconfigure,
    deadline,      // a route expired
    drain,         // a drain began or was undone
    probe,         // a service here stopped answering, or answers again
    registration,  // an instance with an address: new, gone, or its health changed
    link_suspect,
    link_quality,  // a link has recovered, or its penalty has changed
};
inline constexpr std::size_t event_count = 13;
std::string_view event_name(Event event);  // the name in docs/protocol.md

struct Cause {
    Event event = Event::start;
    std::string_view of;    // the neighbour or the client that caused it
    std::string_view code;  // why a link went down; may be empty
};

// A selected route.
struct Way {
    std::string_view neighbour;  // the first machine on the way
    std::string_view terminal;
    std::uint16_t cost = 0;
    std::uint16_t hops = 0;

    friend bool operator==(const Way&, const Way&) = default;
};

using services::ServiceState;

// One change: of a machine's selected route, or of one of its services.
struct Change {
    std::uint64_t number = 0;  // 1 for the first since the router's start
    base::Instant at{};
    std::string_view machine;
    std::string_view service;  // empty if the selected route changed
    std::optional<Way> way_before;
    std::optional<Way> way_after;
    std::optional<ServiceState> service_before;  // empty if the machine didn't list the service
    std::optional<ServiceState> service_after;
    Cause cause;
};

class History {
public:
    static constexpr std::size_t ephemeral_max = 2'048;

    // `now` is the time when the router started. The history begins with an empty table.
    History(std::size_t most, base::Instant now) : most_(most), reach_(now) {}
    History(const History&) = delete;
    History& operator=(const History&) = delete;

    // Records the present state of a machine. `catalog` is nullptr if it has none.
    void note(std::string_view machine, const std::optional<Way>& way,
              const std::shared_ptr<const envelope::Catalog>& catalog, const Cause& cause,
              base::Instant now);
    // Records the present state of one service of a machine. Without `state`, the machine no longer
    // lists the service.
    void note_service(std::string_view machine, std::string_view service,
                      std::optional<ServiceState> state, const Cause& cause, base::Instant now);

    struct Query {
        std::string_view of;       // only this machine or service; empty for all
        std::uint64_t before = 0;  // only changes with a smaller number; 0 for all
        std::size_t limit = 0;     // at most this many changes
    };
    struct Answer {
        std::vector<Change> changes;  // the newest first
        bool more = false;            // there are older ones beyond the limit
    };
    // For a service, this includes changes of the selected route to machines that listed it at that
    // time. The texts are valid until the next call of note() or note_service().
    Answer changes(const Query& query) const;

    struct Machine {
        std::string name;
        std::optional<Way> way;
        std::vector<std::pair<std::string_view, ServiceState>> services;  // in order of name
    };
    // Every machine that had a selected route or a service at that moment, sorted by name. Empty if
    // the moment is before reach(). The texts are valid as long as those of changes().
    std::vector<Machine> table_at(base::Instant at) const;

    // The earliest moment for which the table is known.
    base::Instant reach() const { return reach_; }
    std::size_t most() const { return most_; }
    std::size_t size() const { return entries_.size(); }
    std::uint64_t recorded() const { return recorded_; }  // including dropped ones
    std::uint64_t recorded(Event event) const {
        return recorded_by_[static_cast<std::size_t>(event)];
    }

private:
    struct StoredWay {
        Name neighbour;  // empty if there is no route
        Name terminal;
        std::uint16_t cost = 0;
        std::uint16_t hops = 0;

        std::optional<Way> view() const;
    };
    using Services = std::vector<std::pair<Name, ServiceState>>;  // in order of text
    struct State {
        StoredWay way;
        Services services;
        // The catalog that `services` was read from. Of the next one, only the differences are read.
        std::shared_ptr<const envelope::Catalog> catalog{};
        bool is_ephemeral = false;
    };
    struct Entry {
        std::uint64_t number;
        base::Instant at;
        Name machine;
        Name service;
        StoredWay way_before;
        StoredWay way_after;
        std::optional<ServiceState> service_before;
        std::optional<ServiceState> service_after;
        Name cause_of;
        Name cause_code;
        Event event;
        bool is_ephemeral;
    };
    using States = std::map<std::string, State, std::less<>>;

    static Change view(const Entry& entry);
    void drop_old_ephemeral();
    std::set<std::string_view> listing(std::string_view service) const;
    StoredWay store(const std::optional<Way>& way);
    void set_way(std::string_view machine, State& state, const std::optional<Way>& way,
                 const Cause& cause, base::Instant now);
    void set_services(std::string_view machine, State& state,
                      const std::shared_ptr<const envelope::Catalog>& catalog, const Cause& cause,
                      base::Instant now);
    Entry& record(std::string_view machine, const Cause& cause, base::Instant now);
    void record_service(std::string_view machine, const Name& service,
                        std::optional<ServiceState> before, std::optional<ServiceState> after,
                        const Cause& cause, base::Instant now);

    Names names_;  // must be first: the members below refer to its texts
    std::size_t most_;
    States states_;
    std::deque<Entry> entries_;
    std::uint64_t recorded_ = 0;
    std::array<std::uint64_t, event_count> recorded_by_{};
    base::Instant reach_;
    std::size_t ephemeral_count_ = 0;  // of `entries_`
    base::Instant ephemeral_reach_ = base::Instant::min();
};

}  // namespace jetway::router
