#include "faces/console/topic_views.h"

#include <set>

#include "faces/console/fields.h"
#include "faces/console/table.h"
#include "faces/console/text.h"

namespace jetway::console {

using envelope::Json;

namespace {

// A restart or a change of route ends feeds too, but they are back within this time.
constexpr std::uint64_t lasting_problem_ms = 15'000;

// Empty if the router doesn't know the number.
std::string known_count(const Json& row, std::string_view key) {
    return text_at(row, key).empty() ? std::string() : format_count(number_at(row, key));
}

bool happened_lately(const Json& row, std::string_view age_key) {
    return !text_at(row, age_key).empty() && number_at(row, age_key) <= recent_ms;
}

std::string subscriber_name(const Json& row) {
    return (text_at(row, "kind") == "feed" ? "feed to " : "") + text_at(row, "name");
}

std::string filter_text(const Json& row) {
    const bool has_key = flag_at(row, "hidden") && text_at(row, "kind") != "feed";
    return text_at(row, "filter") + (has_key ? " (hidden)" : "");
}

Table publishers_table(const Json& answer) {
    Table table({"PUBLISHED",
                 "MACHINE",
                 {"CLIENTS", true},
                 {"KEYS", true},
                 {"MESSAGES", true},
                 {"BYTES", true}});
    for (const Json& row : list_at(answer, "publishers")) {
        table.add({text_at(row, "name"), text_at(row, "machineId"), known_count(row, "clients"),
                   known_count(row, "keys"), known_count(row, "messages"),
                   row.contains("bytes") ? format_bytes(number_at(row, "bytes")) : ""});
    }
    return table;
}

Table subscribers_table(const Json& answer) {
    Table table({"SUBSCRIBED",
                 "MODE",
                 "BY",
                 {"SENT", true},
                 {"REPLACED", true},
                 {"DROPPED", true},
                 {"WAITING", true},
                 {"OLDEST", true}});
    for (const Json& row : list_at(answer, "subscribers")) {
        const Tone drops = happened_lately(row, "lastDropMs") ? Tone::bad : Tone::plain;
        const bool waits = number_at(row, "waiting") > 0;
        table.add({filter_text(row), text_at(row, "mode"), subscriber_name(row),
                   known_count(row, "sent"), known_count(row, "replaced"),
                   Cell(known_count(row, "dropped"), drops), known_count(row, "waiting"),
                   waits ? format_age(number_at(row, "oldestWaitingMs")) : ""});
    }
    return table;
}

Table programs_table(const Json& answer) {
    Table table({"CLIENT", "PROGRAM", {"PID", true}});
    std::set<std::string> listed;
    for (const Json& row : list_at(answer, "subscribers")) {
        const std::string program = text_at(row, "program");
        const std::string pid = text_at(row, "pid");
        if ((!program.empty() || !pid.empty()) && listed.insert(text_at(row, "name")).second) {
            table.add({text_at(row, "name"), std::string(base::utf8_prefix(program, 40)), pid});
        }
    }
    return table;
}

Table wants_table(const Json& answer) {
    Table table({"WANTED", "MODE", "SOURCE", "VIA", "PROTECTED", "PROBLEM"});
    for (const Json& row : list_at(answer, "wants")) {
        const std::string problem = text_at(row, "problem");
        table.add({filter_text(row), text_at(row, "mode"), text_at(row, "source"),
                   text_at(row, "via"), flag_at(row, "protected") ? "yes" : "no",
                   Cell(problem, problem.empty() ? Tone::plain : Tone::bad)});
    }
    return table;
}

}  // namespace

std::string topics_text(const Json& answer, const std::string& name, bool colour) {
    std::string text;
    for (const Table& table : {publishers_table(answer), subscribers_table(answer),
                               programs_table(answer), wants_table(answer)}) {
        text += table.empty() ? "" : table.text(colour) + "\n";
    }
    if (!name.empty() && list_at(answer, "publishers").empty()) {
        text += "nobody publishes `" + printable(name) + "`" +
                (text.empty() ? ", and it has no subscribers at this router\n" : "\n");
    } else if (text.empty()) {
        text = "no publishers in the mesh, and no subscribers at this router\n";
    }
    if (const std::uint64_t omitted = number_at(answer, "omitted"); omitted > 0) {
        text += format_plural(omitted, "more row") + " not shown: `topics NAME` shows one name\n";
    }
    const Json& totals = object_at(answer, "totals");
    text += "this router: ";
    for (const char* key : {"published", "received", "dropped", "evicted", "refused"}) {
        text += format_count(number_at(totals, key)) + " " + key + ", ";
    }
    return text + format_bytes(number_at(totals, "memoryBytes")) + " of " +
           format_bytes(number_at(totals, "memoryLimitBytes")) + " in use\n";
}

bool may_have_topic_troubles(const Json& status) {
    const Json& totals = object_at(status, "topics");
    return number_at(totals, "dropped") > 0 || number_at(totals, "evicted") > 0 ||
           number_at(totals, "failingWants") > 0;
}

void find_topic_troubles(const RouterAnswers& router, std::vector<Finding>& found) {
    const auto warn = [&](std::string what, const std::string& kind) {
        found.push_back({Finding::Severity::warning, router.machine, std::move(what),
                         "jetway topics --at " + router.machine, "topics " + kind});
    };
    for (const Json& row : list_at(router.topics, "subscribers")) {
        if (happened_lately(row, "lastDropMs")) {
            const std::string who = subscriber_name(row);
            warn(who + " is too slow for " + text_at(row, "filter") + ", and has lost " +
                     format_plural(number_at(row, "dropped"), "message") + " (last " +
                     format_age(number_at(row, "lastDropMs")) + " ago): " +
                     (text_at(row, "mode") == "latest"
                          ? "raise limits.topics"
                          : "subscribe with `latest`, or raise limits.queue and limits.topics"),
                 who + " " + text_at(row, "filter"));
        }
    }
    if (const Json& totals = object_at(router.topics, "totals");
        happened_lately(totals, "lastEvictionMs")) {
        warn("it has evicted " + format_plural(number_at(totals, "evicted"), "current value") +
                 " of topics (last " + format_age(number_at(totals, "lastEvictionMs")) +
                 " ago): publish fewer keys, or raise limits.topics above " +
                 format_bytes(number_at(totals, "memoryLimitBytes")),
             "evicted");
    }
    for (const Json& row : list_at(router.topics, "wants")) {
        if (const std::uint64_t age = number_at(row, "problemMs"); age >= lasting_problem_ms) {
            const std::string want = text_at(row, "filter") + " from " + text_at(row, "source");
            const std::string problem = text_at(row, "problem");
            warn("its subscribers have not got " + std::string(want)
                                                       .append(" for ")
                                                       .append(format_age(age))
                                                       .append(": ")
                                                       .append(problem),
                 std::string(want).append(" ").append(problem));
            found.back().is_denied_call = problem.starts_with("forbidden");
        }
    }
}

Json without_filters(Json doctor) {
    for (Json& row : doctor["findings"]) {
        if (text_at(row, "look").starts_with("jetway topics")) {
            row["what"] = "it loses messages of topics, or can't get them";
            if (row.contains("kind")) {
                row["kind"] = "topics";
            }
        }
    }
    return doctor;
}

}  // namespace jetway::console
