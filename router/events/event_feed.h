// EventFeed: turns what happens at this router into numbered events (event_log.h). Programs can
// follow them with the request `events`.
//
//   reports of this turn ───────┐
//   routes that changed ────────┼──► collect(): event 1, 2, 3 … ──► log()
//   holds that last a second ───┘
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/report.h"
#include "base/result.h"
#include "base/time.h"
#include "router/events/event_log.h"
#include "router/services/attachments.h"

namespace jetway::router {

class ConnectionTable;
class History;
class Backpressure;
class NeighbourTable;
struct Options;

std::string_view level_name(base::Report::Level level);

class EventFeed {
public:
    // The reports of this turn. All parts of the router add theirs here.
    std::vector<base::Report>& reports() { return reports_; }
    // Removes and returns the reports, for the daemon's log.
    std::vector<base::Report> take_reports();
    bool has_reports() const { return !reports_.empty(); }
    // Adds an event that the daemon reports itself.
    void add(const base::Report& report, base::Instant now) { log_.add(report, now); }

    // Reports the changes since the last call: the latest ones one by one, and only the number of
    // the others.
    void report_changes(const History& history);

    // The names of everything that is held, and since when. There is an event when a hold has
    // lasted for a second, and another one when it is over.
    using Held = std::map<std::string, base::Instant>;
    // True if report_holds() is due. `any` says whether something is held now.
    bool wants_holds(bool any, base::Instant now) const;
    void report_holds(const Held& held, base::Instant now);

    // Turns all new reports into events.
    void collect(base::Instant now);
    const EventLog& log() const { return log_; }

    base::Instant next_deadline() const { return next_hold_check_; }

private:
    EventLog log_;
    std::vector<base::Report> reports_;
    std::size_t numbered_ = 0;            // how many of the reports are events already
    std::uint64_t reported_changes_ = 0;  // changes of the history that were reported
    Held reported_holds_;
    base::Instant next_hold_check_ = base::never;
};

// Names everything that is held: services here, links, and services elsewhere.
EventFeed::Held held_now(const Backpressure& holds, const ConnectionTable& connections,
                         const NeighbourTable& neighbours, const services::Attachments& attachments,
                         const Options& options);

}  // namespace jetway::router
