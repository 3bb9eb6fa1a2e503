// The answers to `events` and `refusals`.
#include <algorithm>
#include <nlohmann/json.hpp>

#include "router/control/answers.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

namespace {

std::int64_t age_ms(base::Instant then, base::Instant now) {
    return std::max<std::int64_t>(0, base::to_microseconds(now - then)) / 1'000;
}

}  // namespace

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
    for (const RefusalLog::Row* row : router.forwarder.refusal_log().rows()) {
        rows.push_back({{"code", refusal_code(row->code)},
                        {"destination", row->destination},
                        {"source", row->source},
                        {"terminal", row->terminal},
                        {"count", row->count},
                        {"why", row->why},
                        {"firstMs", age_ms(row->first, router.now)},
                        {"lastMs", age_ms(row->last, router.now)}});
    }
    Json answer = router.begin("jetway.refusals/1");
    answer["refusals"] = std::move(rows);
    return packed(answer);
}

}  // namespace jetway::router
