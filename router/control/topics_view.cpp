// The answer to `topics`, its totals, which `status` and `statistics` have too, and the names in
// `statistics`.
#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "base/utf8.h"
#include "envelope/cursor.h"
#include "envelope/json.h"
#include "router/connections/key_rights.h"
#include "router/control/answers.h"
#include "router/topics/filter.h"
#include "router/topics/report.h"
#include "router/topics/topics.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

namespace {

constexpr std::size_t topic_rows_max = 1'000;  // of each list
constexpr std::size_t topic_names_max = 200;
constexpr std::size_t topic_keys_max = 200;
constexpr std::size_t preview_bytes_max = 80;
constexpr std::size_t previewed_value_bytes_max = 2'048;  // unless the value is a text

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
                              {"publishedBytes", counters.published_bytes},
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
                              {"program", one.program},
                              {"pid", one.pid != 0 ? Json(one.pid) : Json()},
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

// The beginning of a text, or of a small value as JSON. Null for bytes and for other values.
Json preview_of(base::ByteView data) {
    std::string_view text;
    base::ByteView bytes;
    base::Result<std::string> json = std::string();
    if (!envelope::Cursor(data).read_text(text)) {
        if (data.size() > previewed_value_bytes_max || envelope::Cursor(data).read_binary(bytes)) {
            return nullptr;
        }
        json = envelope::json_text(data);
        if (!json) {
            return nullptr;
        }
        text = *json;
    }
    const std::string_view shown = base::utf8_prefix(text, preview_bytes_max);
    return base::is_utf8(shown) ? Json(std::string(shown) + (shown.size() < text.size() ? "…" : ""))
                                : Json();
}

void add_keys(Json& answer, const topics::KeyReport& report) {
    Json& rows = answer["keys"] = Json::array();
    for (const topics::KeyReport::Key& one : report.keys) {
        rows.push_back({{"topic", one.topic},
                        {"bytes", one.data.size()},
                        {"messages", one.messages},
                        {"preview", preview_of(one.data)}});
    }
    answer["omittedKeys"] = report.omitted;
}

}  // namespace

Json topic_totals_json(const RouterState& router) {
    return topic_totals(router, router.topics->report());
}

Json topic_statistics_json(const RouterState& router) {
    const topics::Report report = router.topics->report();
    struct Use {
        std::size_t keys = 0;
        std::uint64_t messages = 0;
        std::uint64_t bytes = 0;
        std::size_t subscriptions = 0;
        bool is_published = false;
    };
    std::map<std::string_view, Use> uses;
    for (const topics::Report::Published& one : report.published) {
        if (one.machine == router.options.machine) {
            uses[one.name] = {one.keys, one.messages, one.bytes, 0, true};
        }
    }
    for (const topics::Report::Receiver& one : report.receivers) {
        if (!one.is_feed) {
            ++uses[topics::name_of(one.filter)].subscriptions;
        }
    }
    Json all = topic_totals(router, report);
    Json names = Json::array();
    for (auto at = uses.begin(); at != uses.end() && names.size() < topic_names_max; ++at) {
        const auto& [name, use] = *at;
        names.push_back({{"name", name},
                         {"published", use.is_published},
                         {"keys", use.keys},
                         {"messages", use.messages},
                         {"bytes", use.bytes},
                         {"subscriptions", use.subscriptions}});
    }
    all["omittedNames"] = uses.size() - names.size();
    all["names"] = std::move(names);
    return all;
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

    // A name is also protected if only its source has a rule for it.
    std::set<std::string, std::less<>> in_tunnels;
    for (const topics::Report::Want& want : report.wants) {
        if (want.is_protected) {
            in_tunnels.emplace(topics::name_of(want.filter));
        }
    }
    const auto may_see = [&](std::string_view of) {
        return request.may_see_keys && !request.flag(hide_keys) && request.may_see_keys(of) &&
               !(request.is_readable_by_relays &&
                 (router.options.access.protects(of) || in_tunnels.contains(of)));
    };

    const std::string_view name = request.text("name");
    std::size_t omitted = 0;
    const auto rows_of = [&](const auto& list, auto filter_field) {
        Json rows = Json::array();
        for (const auto& one : list) {
            const std::string_view its_name = topics::name_of(one.*filter_field);
            if (!name.empty() && its_name != name) {
                continue;
            }
            if (rows.size() < topic_rows_max) {
                rows.push_back(topic_row(router, one));
                if (Json& row = rows.back(); row.contains("filter") && !may_see(its_name)) {
                    row["filter"] = its_name;
                    row["hidden"] = true;
                }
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
    if (!name.empty()) {
        answer["name"] = name;
        answer["hidden"] = !may_see(name);
        if (request.flag("keys") && may_see(name)) {
            add_keys(answer,
                     router.topics->report_keys(name, request.text("match"), topic_keys_max));
        }
    }
    return packed(answer);
}

}  // namespace jetway::router
