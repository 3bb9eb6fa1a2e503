#include "router/events/event_feed.h"

#include <algorithm>
#include <array>
#include <iterator>

#include "envelope/address.h"
#include "router/backpressure/backpressure.h"
#include "router/connections/connection.h"
#include "router/connections/options.h"
#include "router/events/history.h"
#include "router/links/neighbour.h"

namespace jetway::router {

using Level = base::Report::Level;

namespace {

constexpr std::array<std::string_view, 4> level_names = {"debug", "info", "warning", "error"};
constexpr std::size_t reported_changes_max = 8;              // reported one by one
constexpr base::Duration lasting = std::chrono::seconds(1);  // shorter holds are no events

base::Report report_of(const Change& change) {
    std::string cause(event_name(change.cause.event));
    for (const std::string_view more : {change.cause.of, change.cause.code}) {
        cause += more.empty() ? "" : " " + std::string(more);
    }
    const std::string machine(change.machine);
    if (!change.service.empty()) {
        const std::string state =
            change.service_after ? std::string(envelope::health_name(change.service_after->health))
                                 : "gone";
        return {Level::info,
                "service " + state,
                {{"service", std::string(change.service)}, {"at", machine}, {"cause", cause}}};
    }
    if (!change.way_after) {
        return {Level::info, "route lost", {{"to", machine}, {"cause", cause}}};
    }
    return {Level::info,
            change.way_before ? "route changed" : "route selected",
            {{"to", machine},
             {"terminal", std::string(change.way_after->terminal)},
             {"hops", std::to_string(change.way_after->hops)},
             {"cost", std::to_string(change.way_after->cost)},
             {"cause", cause}}};
}

}  // namespace

std::string_view level_name(Level level) {
    return level_names[static_cast<std::size_t>(level)];
}

std::vector<base::Report> EventFeed::take_reports() {
    numbered_ = 0;
    return std::exchange(reports_, {});
}

void EventFeed::report_changes(const History& history) {
    const std::uint64_t fresh = history.recorded() - reported_changes_;
    if (fresh == 0) {
        return;
    }
    reported_changes_ = history.recorded();
    History::Query query;
    query.limit = static_cast<std::size_t>(std::min<std::uint64_t>(fresh, reported_changes_max));
    History::Answer latest = history.changes(query);
    std::reverse(latest.changes.begin(), latest.changes.end());
    if (fresh > reported_changes_max) {
        reports_.push_back(
            {Level::info,
             "more routes and services changed",
             {{"count", std::to_string(fresh - reported_changes_max)}, {"see", "history"}}});
    }
    for (const Change& change : latest.changes) {
        reports_.push_back(report_of(change));
    }
}

bool EventFeed::wants_holds(bool any, base::Instant now) const {
    return next_hold_check_ <= now || (next_hold_check_ == base::never && any);
}

void EventFeed::report_holds(const Held& held, base::Instant now) {
    for (auto reported = reported_holds_.begin(); reported != reported_holds_.end();) {
        if (held.contains(reported->first)) {
            ++reported;
            continue;
        }
        const auto lasted = base::to_microseconds(now - reported->second) / 1'000;
        reports_.push_back({Level::info,
                            "hold over",
                            {{"what", reported->first}, {"afterMs", std::to_string(lasted)}}});
        reported = reported_holds_.erase(reported);
    }
    for (const auto& [what, since] : held) {
        if (now >= since + lasting && reported_holds_.emplace(what, since).second) {
            reports_.push_back(
                {Level::warning,
                 base::event::held,
                 {{"what", what}, {"why", "it reads more slowly than others send to it"}}});
        }
    }
    next_hold_check_ = held.empty() && reported_holds_.empty() ? base::never : now + lasting;
}

void EventFeed::collect(base::Instant now) {
    for (; numbered_ < reports_.size(); ++numbered_) {
        log_.add(reports_[numbered_], now);
    }
}

EventFeed::Held held_now(const Backpressure& holds, const ConnectionTable& connections,
                         const NeighbourTable& neighbours, const services::Attachments& attachments,
                         const Options& options) {
    EventFeed::Held held;
    for (const auto& [id, since] : holds.congested_services()) {
        if (const Connection* service = connections.find(id)) {
            const services::Attachments::Names& names = attachments.names(id);
            const auto slow = std::ranges::find_if(names, [&](const std::string& name) {
                return holds.congested(service->terminal.id(), name);
            });
            held.emplace(slow == names.end() ? service->address
                                             : envelope::make_address(*slow, options.machine),
                         since);
        }
    }
    for (const auto& [id, since] : holds.congested_links()) {
        if (const Neighbour* neighbour = neighbours.find(id)) {
            held.emplace("link " + neighbour->name, since);
        }
    }
    holds.held().for_each(
        [&](const std::string& machine, const std::string& service, const auto& one) {
            held.emplace(envelope::make_address(service, machine),
                         one.until - options.terminal.hold_timeout);
        });
    return held;
}

}  // namespace jetway::router
