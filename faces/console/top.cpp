#include "faces/console/top.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <nlohmann/json.hpp>

#include "base/text_decoder.h"
#include "faces/console/account.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "faces/console/views.h"

namespace jetway::console {

using envelope::Json;

namespace {

const Json& row_of(const Json& rows, const std::string& key, const std::string& name) {
    static const Json none;
    for (const Json& row : rows) {
        if (text_at(row, key) == name) {
            return row;
        }
    }
    return none;
}

// Compares two answers of a router. If it was restarted in between, it compares with zero.
class Span {
public:
    Span(const Json& before, const Json& after)
        : same_(before.is_object() &&
                number_at(before, "incarnation") == number_at(after, "incarnation") &&
                number_at(before, "uptimeMs") < number_at(after, "uptimeMs")),
          before_(same_ ? before : nothing()),
          after_(after) {}

    double seconds() const {
        const std::uint64_t ms = number_at(after_, "uptimeMs") - number_at(before_, "uptimeMs");
        return std::max(static_cast<double>(ms) / 1000, 0.001);
    }
    // The growth of a counter.
    static std::uint64_t grown(const Json& before, const Json& after, const std::string& key) {
        const std::uint64_t now = number_at(after, key);
        return now - std::min(now, number_at(before, key));
    }
    double rate(const Json& before, const Json& after, const std::string& key) const {
        return std::round(static_cast<double>(grown(before, after, key)) / seconds() * 10) / 10;
    }
    const Json& before() const { return before_; }

private:
    static const Json& nothing() {
        static const Json none = Json::object();
        return none;
    }

    bool same_;
    const Json& before_;
    const Json& after_;
};

std::uint64_t count_in(const Json& list, std::size_t at) {
    return at < list.size() && list[at].is_number_unsigned() ? list[at].get<std::uint64_t>() : 0;
}

// The upper bound of the bucket that contains this share of the new counts. Null if there is none.
Json percentile(const Json& before, const Json& after, double share) {
    const Json& bounds = list_at(after, "boundsMicroseconds");
    const Json& counts = list_at(after, "counts");
    const Json& old = list_at(before, "counts");
    std::vector<std::uint64_t> grown;
    std::uint64_t all = 0;
    for (std::size_t i = 0; i < counts.size(); ++i) {
        const std::uint64_t now = count_in(counts, i);
        grown.push_back(now - std::min(now, count_in(old, i)));
        all += grown.back();
    }
    std::uint64_t so_far = 0;
    for (std::size_t i = 0; i < grown.size() && all > 0; ++i) {
        so_far += grown[i];
        if (static_cast<double>(so_far) >= share * static_cast<double>(all)) {
            return i < bounds.size() ? bounds[i] : Json(nullptr);
        }
    }
    return nullptr;
}

// Empty if the router has never carried a topic.
Json topic_rates(const Span& span, const Json& after) {
    const Json& now = object_at(after, "topics");
    const Json& then = object_at(span.before(), "topics");
    if (number_at(now, "published") == 0 && number_at(now, "received") == 0 &&
        number_at(now, "subscriptions") == 0) {
        return Json::object();
    }
    Json all = Json::object();
    for (const std::string key : {"published", "publishedBytes", "received", "sent", "dropped"}) {
        all[key + "PerSecond"] = span.rate(then, now, key);
    }
    return all;
}

// The accounts that have open calls or errors, or have had a call lately. Each gets its rate.
Json service_rates(const Span& span, const Json& after) {
    constexpr std::uint64_t day_ms = 86'400'000;
    Json rows = Json::array();
    for (const Json& now : list_at(after, "serviceMetrics")) {
        const Account account(now);
        const Account then(
            row_of(list_at(span.before(), "serviceMetrics"), "name", text_at(now, "name")));
        const std::uint64_t ended =
            account.total.ended() - std::min(account.total.ended(), then.total.ended());
        if (account.waiting + account.running + account.recent.ended() + ended > 0 ||
            account.recent.queue_microseconds > 0 ||
            (account.total.errors > 0 && number_at(now, "lastErrorMs") < day_ms)) {
            rows.emplace_back(now)["callsPerSecond"] =
                std::round(static_cast<double>(ended) / span.seconds() * 10) / 10;
        }
    }
    return rows;
}

// One row for each service, with the sums of these routers.
Json service_table(const std::vector<Json>& routers) {
    std::map<std::string, std::pair<Account, double>> sums;
    for (const Json& router : routers) {
        for (const Json& row : list_at(router, "services")) {
            auto& [account, rate] = sums[text_at(row, "name")];
            account.add(row);
            rate += row.value("callsPerSecond", 0.0);
        }
    }
    Json rows = Json::array();
    for (const auto& [name, sum] : sums) {
        const Account& account = sum.first;
        rows.push_back({{"name", name},
                        {"up", account.up},
                        {"rate", sum.second},
                        {"waiting", account.waiting},
                        {"oldest", account.waiting > account.durable
                                       ? format_time(1'000 * account.oldest_waiting_ms)
                                       : ""},
                        {"running", account.running},
                        {"queue", format_time(account.recent.mean_queue())},
                        {"handler", format_time(account.recent.mean_handler().or_else(
                                        [&account] { return account.recent.mean_response(); }))},
                        {"handled", account.total.handled},
                        {"failed", account.total.errors}});
    }
    return rows;
}

std::size_t widest_line(std::string_view text) {
    std::size_t widest = 0;
    while (!text.empty()) {
        widest = std::max(widest, width(base::take_line(text)));
    }
    return widest;
}

std::vector<Field> fields_that_fit(const Json& rows, std::vector<Field> fields,
                                   std::size_t window_width) {
    for (const std::string_view heading :
         {"THEIR BYTES/s", "p99", "TURN p50", "FORWARDED/s", "DELIVERED/s", "CONNECTIONS", "LEAST",
          "RESUMED", "STREAMS", "RESENT", "UP", "REFUSED/s", "BYTES IN/s", "INSTANCES",
          "CALLS/s"}) {
        if (window_width == 0 || widest_line(table_text(rows, fields, "", false)) <= window_width) {
            break;
        }
        std::erase_if(fields, [heading](const Field& field) { return field.heading == heading; });
    }
    return fields;
}

}  // namespace

Json rates(const Json& before, const Json& after) {
    const Span span(before, after);
    const Json& then = span.before();
    const Json& envelopes = object_at(after, "envelopes");
    const Json& envelopes_then = object_at(then, "envelopes");
    Json terminals = Json::array();
    std::uint64_t queued = 0;
    for (const Json& now : list_at(after, "terminals")) {
        const std::string name = text_at(now, "name");
        const Json& old = row_of(list_at(then, "terminals"), "name", name);
        queued += number_at(now, "queuedBytes");
        terminals.push_back({{"name", name},
                             {"connections", number_at(now, "connections")},
                             {"envelopesInPerSecond", span.rate(old, now, "envelopesIn")},
                             {"envelopesOutPerSecond", span.rate(old, now, "envelopesOut")},
                             {"bytesInPerSecond", span.rate(old, now, "bytesIn")},
                             {"bytesOutPerSecond", span.rate(old, now, "bytesOut")},
                             {"refusedPerSecond", span.rate(old, now, "refused")},
                             {"queuedBytes", number_at(now, "queuedBytes")}});
    }
    Json links = Json::array();
    for (const Json& now : list_at(after, "links")) {
        const std::string name = text_at(now, "machineId");
        const Json& old = row_of(list_at(then, "links"), "machineId", name);
        const Json& round_trip = object_at(now, "roundTripMicroseconds");
        links.push_back({{"machineId", name},
                         {"state", text_at(now, "state")},
                         {"roundTripMicroseconds", number_at(round_trip, "smoothed")},
                         {"leastMicroseconds", number_at(round_trip, "least")},
                         {"unacknowledgedBytes", number_at(now, "unacknowledgedBytes")},
                         {"down", Span::grown(old, now, "down")},
                         {"resumed", Span::grown(old, now, "resumed")},
                         {"resent", Span::grown(old, now, "resent")}});
    }
    Json refused = Json::object();
    double refused_in_all = 0;
    const Json& by_code = object_at(envelopes, "refused");
    for (const auto& [code, count] : by_code.items()) {
        const double rate = span.rate(object_at(envelopes_then, "refused"), by_code, code);
        refused_in_all += rate;
        if (number_at(by_code, code) > 0) {
            refused[code] = {{"perSecond", rate}, {"ever", count}};
        }
    }
    Json services = service_rates(span, after);
    Account all;
    for (const Json& row : services) {
        all.add(row);
    }
    const Json& process = object_at(after, "process");
    const double cpu =
        static_cast<double>(Span::grown(object_at(then, "process"), process, "cpuMicroseconds"));
    const Json& streams = object_at(after, "streamEnds");
    const Json& streams_then = object_at(then, "streamEnds");
    const Json& forwarding = object_at(after, "forwarding");
    const Json& forwarding_then = object_at(then, "forwarding");
    return {{"machineId", text_at(after, "machineId")},
            {"state", text_at(after, "state")},
            {"uptimeMs", number_at(after, "uptimeMs")},
            {"seconds", span.seconds()},
            {"receivedPerSecond", span.rate(envelopes_then, envelopes, "received")},
            {"forwardedPerSecond", span.rate(envelopes_then, envelopes, "forwarded")},
            {"deliveredPerSecond", span.rate(envelopes_then, envelopes, "delivered")},
            {"refusedPerSecond", refused_in_all},
            {"waiting", std::max(all.waiting, number_at(envelopes, "waiting"))},
            {"services", std::move(services)},
            {"messages", object_at(after, "messages")},
            {"topics", topic_rates(span, after)},
            {"outbox", object_at(after, "outbox")},
            {"queuedBytes", queued},
            {"streams", number_at(streams, "open")},
            {"streamBytesPerSecond", span.rate(streams_then, streams, "sentBytes") +
                                         span.rate(streams_then, streams, "receivedBytes")},
            {"cpuPercent", std::round(cpu / span.seconds() / 1000) / 10},
            {"residentBytes", number_at(process, "residentBytes")},
            {"forwardingMicroseconds",
             {{"p50", percentile(forwarding_then, forwarding, 0.5)},
              {"p99", percentile(forwarding_then, forwarding, 0.99)}}},
            {"terminals", std::move(terminals)},
            {"links", std::move(links)},
            {"refused", std::move(refused)}};
}

std::string top_text(const std::vector<Json>& routers, bool colour, std::size_t window_width) {
    Json machines = Json::array();
    Json terminals = Json::array();
    Json links = Json::array();
    Json refusals = Json::array();
    Json messages = Json::array();
    Json topics = Json::array();
    Json outboxes = Json::array();
    for (const Json& router : routers) {
        const std::string machine = text_at(router, "machineId");
        Json& row = machines.emplace_back(router);
        row["uptime"] = format_age(number_at(router, "uptimeMs"));
        row["p50"] = number_at(object_at(router, "forwardingMicroseconds"), "p50");
        row["p99"] = number_at(object_at(router, "forwardingMicroseconds"), "p99");
        for (const auto& [list, rows] :
             {std::pair("terminals", &terminals), std::pair("links", &links)}) {
            for (const Json& one : list_at(router, list)) {
                rows->emplace_back(one)["router"] = machine;
            }
        }
        if (const Json& own = object_at(router, "messages");
            std::ranges::any_of(own, [](const Json& count) { return count != 0; })) {
            messages.emplace_back(own)["router"] = machine;
        }
        if (const Json& own = object_at(router, "topics"); !own.empty()) {
            topics.emplace_back(own)["router"] = machine;
        }
        if (const Json& own = object_at(router, "outbox"); number_at(own, "bytes") > 0) {
            Json& outbox = outboxes.emplace_back(own);
            outbox["router"] = machine;
            outbox["oldest"] = format_age(number_at(own, "oldestMs"));
            outbox["dead"] = number_at(own, "dead") + number_at(own, "orphans");
        }
        for (const auto& [code, rate] : object_at(router, "refused").items()) {
            Json& refusal = refusals.emplace_back(rate);
            refusal["router"] = machine;
            refusal["code"] = code;
        }
    }
    std::string text = machines.empty() ? "no routers\n" : "";
    const auto add = [&](const Json& rows, const std::vector<Field>& fields) {
        if (!rows.empty()) {
            text += (text.empty() ? "" : "\n") +
                    table_text(rows, fields_that_fit(rows, fields, window_width), "", colour);
        }
    };
    add(machines, {{"MACHINE", "machineId"},
                   {"STATE", "state", Form::state},
                   {"UP", "uptime", Form::number},
                   {"IN/s", "receivedPerSecond", Form::rate},
                   {"FORWARDED/s", "forwardedPerSecond", Form::rate},
                   {"DELIVERED/s", "deliveredPerSecond", Form::rate},
                   {"REFUSED/s", "refusedPerSecond", Form::rate},
                   {"WAITING", "waiting", Form::count},
                   {"QUEUED", "queuedBytes", Form::bytes},
                   {"STREAMS", "streams", Form::count},
                   {"THEIR BYTES/s", "streamBytesPerSecond", Form::bytes},
                   {"TURN p50", "p50", Form::milliseconds},
                   {"p99", "p99", Form::milliseconds},
                   {"CPU %", "cpuPercent", Form::rate},
                   {"MEMORY", "residentBytes", Form::bytes}});
    add(service_table(routers), {{"SERVICE", "name"},
                                 {"INSTANCES", "up", Form::count},
                                 {"CALLS/s", "rate", Form::rate},
                                 {"WAITING", "waiting", Form::count},
                                 {"OLDEST", "oldest", Form::number},
                                 {"RUNNING", "running", Form::count},
                                 {"IN QUEUE", "queue", Form::number},
                                 {"IN HANDLER", "handler", Form::number},
                                 {"HANDLED", "handled", Form::count},
                                 {"FAILED", "failed", Form::count}});
    add(terminals, {{"MACHINE", "router"},
                    {"TERMINAL", "name"},
                    {"CONNECTIONS", "connections", Form::number},
                    {"IN/s", "envelopesInPerSecond", Form::rate},
                    {"OUT/s", "envelopesOutPerSecond", Form::rate},
                    {"BYTES IN/s", "bytesInPerSecond", Form::bytes},
                    {"BYTES OUT/s", "bytesOutPerSecond", Form::bytes},
                    {"REFUSED/s", "refusedPerSecond", Form::rate},
                    {"QUEUED", "queuedBytes", Form::bytes}});
    add(links, {{"MACHINE", "router"},
                {"LINK TO", "machineId"},
                {"STATE", "state", Form::state},
                {"ROUND TRIP", "roundTripMicroseconds", Form::milliseconds},
                {"LEAST", "leastMicroseconds", Form::milliseconds},
                {"UNACKNOWLEDGED", "unacknowledgedBytes", Form::bytes},
                {"DOWN", "down", Form::number},
                {"RESUMED", "resumed", Form::number},
                {"RESENT", "resent", Form::number}});
    add(messages, {{"MACHINE", "router"},
                   {"UNSETTLED MESSAGES", "unsettled", Form::count},
                   {"COPIES", "keptBytes", Form::bytes},
                   {"RESENT", "resent", Form::count},
                   {"REDIRECTED", "released", Form::count},
                   {"FAILED", "failed", Form::count}});
    add(outboxes, {{"MACHINE", "router"},
                   {"DURABLE MESSAGES", "waiting", Form::count},
                   {"OLDEST", "oldest", Form::number},
                   {"DEAD LETTERS", "dead", Form::count},
                   {"SIZE", "bytes", Form::bytes}});
    add(topics, {{"MACHINE", "router"},
                 {"PUBLISHED/s", "publishedPerSecond", Form::rate},
                 {"BYTES/s", "publishedBytesPerSecond", Form::bytes},
                 {"IN/s", "receivedPerSecond", Form::rate},
                 {"OUT/s", "sentPerSecond", Form::rate},
                 {"DROPPED/s", "droppedPerSecond", Form::rate}});
    add(refusals, {{"MACHINE", "router"},
                   {"REFUSED", "code"},
                   {"PER SECOND", "perSecond", Form::rate},
                   {"EVER", "ever", Form::count}});
    return text;
}

}  // namespace jetway::console
