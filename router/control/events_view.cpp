// The answers to `events` and `refusals`.
#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/in_quotes.h"
#include "router/control/answers.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

namespace {

std::int64_t age_ms(base::Instant then, base::Instant now) {
    return std::max<std::int64_t>(0, base::to_microseconds(now - then)) / 1'000;
}

}  // namespace

base::Result<EventQuery> read_event_query(const ControlRequest& request) {
    using Level = base::Report::Level;
    constexpr std::size_t most_events = 1'000;  // in one answer
    EventQuery query;
    query.after = request.number("after");
    query.limit =
        std::min<std::uint64_t>(request.number("limit").value_or(most_events), most_events);
    if (!request.texts.contains("level")) {
        return query;
    }
    for (const Level level : {Level::debug, Level::info, Level::warning, Level::error}) {
        if (level_name(level) == request.text("level")) {
            query.level = level;
            return query;
        }
    }
    return base::Error{"bad-envelope", "`level` must be debug, info, warning or error, not " +
                                           base::in_quotes(request.text("level"))};
}

Answer answer_events(const RouterState& router, const ControlRequest& request) {
    const base::Result<EventQuery> read = read_event_query(request);
    if (!read) {
        return read.error();
    }
    const EventQuery& query = *read;
    const EventLog::Page found = query.after
                                     ? router.events.read(*query.after, query.level, query.limit)
                                     : router.events.last(query.level, query.limit);
    Json rows = Json::array();
    for (const EventLog::Entry* entry : found.entries) {
        Json fields = Json::object();
        for (const auto& [key, value] : entry->report.fields) {
            fields[key] = value;
        }
        rows.push_back({{"number", entry->number},
                        {"level", level_name(entry->report.level)},
                        {"event", entry->report.event},
                        {"fields", std::move(fields)},
                        {"ageMs", age_ms(entry->at, router.now)}});
    }
    Json answer = router.begin("jetway.events/1");
    answer["events"] = std::move(rows);
    answer["next"] = found.next;
    answer["missed"] = found.missed;
    return packed(answer);
}

Answer answer_refusals(const RouterState& router, const ControlRequest& /*request*/) {
    Json rows = Json::array();
    for (const RefusalLog::Row* row : router.forwarding.refuser.record().log().rows()) {
        rows.push_back({{"code", refusal_code(row->code)},
                        {"destination", row->destination},
                        {"source", row->source},
                        {"terminal", row->terminal},
                        {"count", row->count},
                        {"why", row->why},
                        {"firstMs", age_ms(row->first, router.now)},
                        {"lastMs", age_ms(row->last, router.now)}});
        if (!row->cause.code.empty()) {
            rows.back()[base::Cause::code_key] = row->cause.code;
        }
    }
    Json answer = router.begin("jetway.refusals/1");
    answer["refusals"] = std::move(rows);
    return packed(answer);
}

}  // namespace jetway::router
