// The answer to `topics`, and its totals, which `status` and `statistics` have too.
#include <algorithm>
#include <nlohmann/json.hpp>

#include "router/control/answers.h"
#include "router/topics/report.h"
#include "router/topics/topics.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

namespace {

constexpr std::size_t topic_rows_max = 1'000;  // of each list

// Null if it has never happened.
Json age_or_null(base::Instant then, base::Instant now) {
    return then == base::Instant::min() ? Json() : Json(base::to_microseconds(now - then) / 1000);
}

Json with_queue_counts(Json row, const topics::QueueCounts& counts, base::Duration oldest_wait) {
    row["sent"] = counts.sent;
    row["replaced"] = counts.replaced;
    row["dropped"] = counts.dropped;
    row["cancelled"] = counts.cancelled;
    row["waiting"] = counts.waiting();
    row["oldestWaitingMs"] = base::to_microseconds(oldest_wait) / 1000;
    return row;
}

Json topic_totals(const RouterState& router, const topics::Report& report) {
    base::Duration oldest_wait{};
    std::size_t feeds = 0;
    for (const topics::Report::Receiver& one : report.receivers) {
        oldest_wait = std::max(oldest_wait, one.oldest_wait);
        feeds += one.is_feed ? 1U : 0U;
    }
    const auto fails = [](const topics::Report::Want& want) { return !want.problem.empty(); };
    const topics::Counters& counters = report.counters;
    return with_queue_counts({{"subscriptions", report.receivers.size() - feeds},
                              {"feeds", feeds},
                              {"failingWants", std::ranges::count_if(report.wants, fails)},
                              {"memoryBytes", report.memory},
                              {"memoryLimitBytes", router.options.topic_memory},
                              {"published", counters.published},
                              {"received", counters.received},
                              {"refused", counters.refused},
                              {"evicted", counters.evicted},
                              {"lastEvictionMs", age_or_null(counters.evicted_at, router.now)}},
                             counters.queues, oldest_wait);
}

Json topic_row(const RouterState& router, const topics::Report::Published& one) {
    Json row = {{"name", one.name}, {"machineId", one.machine}};
    if (one.machine == router.options.machine) {
        row["clients"] = one.clients;
        row["keys"] = one.keys;
        row["messages"] = one.messages;
        row["bytes"] = one.bytes;
    }
    return row;
}

Json topic_row(const RouterState& router, const topics::Report::Receiver& one) {
    return with_queue_counts({{"filter", one.filter},
                              {"mode", one.is_latest ? "latest" : "all"},
                              {"kind", one.is_feed ? "feed" : "client"},
                              {"name", one.who},
                              {"lastDropMs", age_or_null(one.dropped_at, router.now)}},
                             one.counts, one.oldest_wait);
}

Json topic_row(const RouterState& router, const topics::Report::Want& one) {
    return {
        {"filter", one.filter},
        {"mode", one.is_latest ? "latest" : "all"},
        {"source", one.source},
        {"via", one.via},
        {"protected", one.is_protected},
        {"problem", one.problem},
        {"problemMs", one.problem.empty() ? Json() : age_or_null(one.problem_since, router.now)}};
}

}  // namespace

Json topic_totals_json(const RouterState& router) {
    return topic_totals(router, router.topics->report());
}

Answer answer_topics(const RouterState& router, const ControlRequest& request) {
    topics::Report report = router.topics->report();
    Json answer = router.begin("jetway.topics/1");
    answer["totals"] = topic_totals(router, report);

    // The rows that matter most come first, in case a list is cut.
    std::stable_partition(report.published.begin(), report.published.end(),
                          [&](const auto& one) { return one.machine == router.options.machine; });
    std::ranges::stable_sort(report.receivers, std::greater(),
                             &topics::Report::Receiver::dropped_at);
    std::stable_partition(report.wants.begin(), report.wants.end(),
                          [](const auto& one) { return !one.problem.empty(); });

    const std::string_view name = request.text("name");
    std::size_t omitted = 0;
    const auto rows_of = [&](const auto& list, auto filter_field) {
        Json rows = Json::array();
        for (const auto& one : list) {
            const std::string_view filter = one.*filter_field;
            if (!name.empty() && filter.substr(0, filter.find('/')) != name) {
                continue;
            }
            if (rows.size() < topic_rows_max) {
                rows.push_back(topic_row(router, one));
            } else {
                ++omitted;
            }
        }
        return rows;
    };
    answer["publishers"] = rows_of(report.published, &topics::Report::Published::name);
    answer["subscribers"] = rows_of(report.receivers, &topics::Report::Receiver::filter);
    answer["wants"] = rows_of(report.wants, &topics::Report::Want::filter);
    answer["omitted"] = omitted;
    return packed(answer);
}

}  // namespace jetway::router
