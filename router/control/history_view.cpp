// The answers to `history`, and to `routes` with `ageMs`.
#include <algorithm>
#include <nlohmann/json.hpp>

#include "router/control/answers.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

namespace {

// The greatest number of changes in one answer, so that it takes about a millisecond.
constexpr std::size_t history_page = 1'024;

std::uint64_t to_milliseconds(base::Duration duration) {
    return static_cast<std::uint64_t>(std::max<std::int64_t>(0, base::to_microseconds(duration))) /
           1'000;
}

const base::Bytes no_value{0xc0};  // msgpack nil

base::Bytes packed_way(const std::optional<Way>& way) {
    return way ? map_of("neighbour", way->neighbour, "terminal", way->terminal, "hops", way->hops,
                        "cost", way->cost)
               : no_value;
}

base::Bytes packed_service(const std::optional<ServiceState>& state) {
    return state ? map_of("health", envelope::health_name(state->health), "up", state->up)
                 : no_value;
}

std::string_view what_changed(const Change& change) {
    if (!change.service.empty()) {
        return change.service_after ? envelope::health_name(change.service_after->health) : "gone";
    }
    if (!change.way_after) {
        return "lost";
    }
    return change.way_before ? "changed" : "selected";
}

void add_change(Rows& rows, const Change& change, base::Instant now) {
    const bool of_service = !change.service.empty();
    rows.add(
        "number", change.number, "ageMs", to_milliseconds(now - change.at), "machineId",
        change.machine, "service", change.service, "change", what_changed(change), "before",
        of_service ? packed_service(change.service_before) : packed_way(change.way_before), "after",
        of_service ? packed_service(change.service_after) : packed_way(change.way_after), "cause",
        map_of("event", event_name(change.cause.event), "of", change.cause.of, "code",
               change.cause.code));
}

std::string seconds_text(std::uint64_t milliseconds) {
    const std::string rest = std::to_string(1'000 + milliseconds % 1'000).substr(1);
    return std::to_string(milliseconds / 1'000) + "." + rest + " s";
}

}  // namespace

Answer answer_history(const RouterState& router, const ControlRequest& request) {
    const std::uint64_t limit = request.number("limit").value_or(0);
    const History::Query query{
        .of = request.text("of"),
        .before = request.number("before").value_or(0),
        .limit = limit > 0 ? std::min<std::size_t>(limit, history_page) : history_page};
    const History::Answer found = router.history.changes(query);
    Rows rows;
    for (const Change& change : found.changes) {
        add_change(rows, change, router.now);
    }
    Json answer = router.begin("jetway.history/1");
    answer["reachMs"] = to_milliseconds(router.now - router.history.reach());
    answer["held"] = router.history.size();
    answer["recorded"] = router.history.recorded();
    answer["more"] = found.more;
    return packed(answer, {{"changes", &rows}});
}

// The answer to `routes` with `ageMs`: the rows as they were at that time.
Answer past_routes(const RouterState& router, std::uint64_t age_ms) {
    const std::uint64_t reach = to_milliseconds(router.now - router.history.reach());
    if (age_ms > reach || router.history.most() == 0) {
        const std::string why = router.history.recorded() > router.history.size()
                                    ? ", for older changes are no longer held"
                                    : ", when this router was started";
        return base::Error{"bad-envelope", "the history reaches back " + seconds_text(reach) + why +
                                               "; " + seconds_text(age_ms) + " is before that"};
    }
    Rows rows;
    const base::Instant then = router.now - std::chrono::milliseconds(age_ms);
    const std::vector<History::Machine> machines = router.history.table_at(then);
    for (const History::Machine& machine : machines) {
        const bool ours = machine.name == router.options.machine;
        if (!ours && !machine.way) {
            continue;
        }
        const Way way = machine.way.value_or(Way{"local", "local", 0, 0});
        std::string via(way.neighbour);
        if (!ours && via != machine.name) {
            via += "→" + machine.name;
        }
        for (const auto& [service, state] : machine.services) {
            rows.add_by(service, "service", service, "machineId", machine.name, "terminal",
                        way.terminal, "via", via, "hops", way.hops, "cost", way.cost, "state",
                        "selected", "feasible", true, "origin", ours ? "local" : "gossip", "health",
                        envelope::health_name(state.health));
        }
    }
    Json answer = router.begin("jetway.routes/1");
    answer["ageMs"] = age_ms;
    return packed(answer, {{"routes", &rows}});
}

}  // namespace jetway::router
