#include "faces/console/views.h"

#include <algorithm>
#include <initializer_list>
#include <nlohmann/json.hpp>

#include "faces/console/fields.h"
#include "faces/console/text.h"

namespace jetway::console {

using envelope::Json;

namespace {

double real_at(const Json& row, const std::string& key) {
    const Json* value = row.is_object() && row.contains(key) ? &row[key] : nullptr;
    return value != nullptr && value->is_number() ? std::max(0.0, value->get<double>()) : 0;
}

std::string rate_text(double value) {
    const auto tenths = static_cast<std::uint64_t>(value * 10 + 0.5);
    return value >= 100 ? format_count(static_cast<std::uint64_t>(value))
                        : std::to_string(tenths / 10) + "." + std::to_string(tenths % 10);
}

Cell cell(const Json& row, const Field& field) {
    const std::string text = text_at(row, field.key);
    const std::uint64_t number = number_at(row, field.key);
    switch (field.form) {
        case Form::count:
            return format_count(number);
        case Form::rate:
            return rate_text(real_at(row, field.key));
        case Form::bytes:
            return format_bytes(static_cast<std::uint64_t>(real_at(row, field.key)));
        case Form::state:
            return state_cell(text);
        case Form::ago:
            return text.empty() ? text : format_age(number) + " ago";
        case Form::list:
            return joined_at(row, field.key);
        case Form::yes_no:
            return flag_at(row, field.key) ? Cell("yes", Tone::good) : Cell("no", Tone::bad);
        case Form::milliseconds:
            return number == 0 ? std::string()
                               : format_milliseconds(std::chrono::microseconds(number));
        case Form::bad:
            return {text, Tone::bad};
        case Form::text:
        case Form::number:
            break;
    }
    return text;
}

std::string refusal_counts(const Json& refused) {
    std::string text;
    for (const auto& [code, count] : refused.items()) {
        if (const std::uint64_t number = number_at(refused, code); number > 0) {
            text += (text.empty() ? "" : ", ") + code + " " + format_count(number);
        }
    }
    return text.empty() ? "none" : text;
}

// Says in one sentence where an envelope would go.
std::string verdict(const Json& answer) {
    const std::string outcome = text_at(answer, "outcome");
    const std::string bound = text_at(answer, "boundTo");
    const std::string terminal = text_at(answer, "terminal");
    const std::string destination = text_at(answer, "destination");
    const std::string service = text_at(answer, "service");
    const bool other = !service.empty() && destination.substr(0, destination.find('@')) != service;
    const std::string to = destination + " at " + text_at(answer, "machineId") + ": " +
                           (other ? "sent to " + service + ", " : "");
    if (outcome == "forwarded") {
        return to + "bound to " + bound + ", forwarded by " + terminal;
    }
    if (outcome == "delivered") {
        return to + "delivered here, by " + terminal;
    }
    if (outcome == "router" || outcome == "echo") {
        return to + "answered by this router itself";
    }
    if (outcome == "copied") {
        return to + "a copy goes to each machine that has it";
    }
    if (outcome == "connected") {
        return to + "connections go to " + text_at(answer, "address") + " at " + bound +
               (terminal.empty() ? "" : ", by " + terminal);
    }
    if (outcome == "asked") {
        return to + "becomes an HTTP request";
    }
    if (outcome == "waits") {
        return to + (bound.empty() ? "a job waits for a worker of the pool"
                                   : "waits for a feasible route to " + bound);
    }
    return to + "refused: " + text_at(answer, "code") + ": " + text_at(answer, "message");
}

// Says whether traffic to the chosen machine is direct. Empty if that is no question.
std::string path_text(const Json& answer) {
    const Json& path = object_at(answer, "path");
    const std::string state = text_at(path, "state");
    const std::string why = text_at(path, "why");
    const std::uint64_t retry_ms = number_at(path, "retryMs");
    const std::string to = "the path to " + text_at(answer, "boundTo");
    if (state == "direct") {
        return to + (flag_at(path, "lastPath")
                         ? " is a direct link, which stands in for a lost route (a last path)"
                         : " is a direct link; the routes below are its fallback");
    }
    if (state == "trying") {
        return to + " is relayed while the routers try for a direct link" +
               (why.empty() ? "" : ". The last attempt has failed: " + why);
    }
    if (state == "relayed") {
        return to + " is relayed: " + why +
               (retry_ms == 0 ? "" : ". The next attempt can begin in " + format_age(retry_ms));
    }
    return state == "neighbour" ? to + " is direct, because it is a neighbour" : "";
}

}  // namespace

std::string table_text(const Json& rows, const std::vector<Field>& fields, const char* none,
                       bool colour) {
    std::vector<Column> columns;
    for (const Field& field : fields) {
        const Form form = field.form;
        columns.emplace_back(field.heading, form == Form::number || form == Form::count ||
                                                form == Form::rate || form == Form::bytes ||
                                                form == Form::milliseconds);
    }
    Table table(std::move(columns));
    for (const Json& row : rows) {
        std::vector<Cell> cells;
        for (const Field& field : fields) {
            cells.push_back(cell(row, field));
        }
        table.add(std::move(cells));
    }
    return table.empty() ? std::string(none) + "\n" : table.text(colour);
}

Cell state_cell(const std::string& state) {
    const auto is_one_of = [&state](std::initializer_list<std::string_view> states) {
        return std::find(states.begin(), states.end(), state) != states.end();
    };
    if (is_one_of({"up", "direct", "selected", "local", "open", "running"})) {
        return {state, Tone::good};
    }
    if (is_one_of({"down", "unhealthy", "dead", "unreachable", "suspended", "suspect"})) {
        return {state, Tone::bad};
    }
    return {state,
            is_one_of({"alternative", "unfeasible", "detached"}) ? Tone::faint : Tone::plain};
}

std::string status_text(const Json& answer, bool colour) {
    constexpr std::size_t label_width = 12;
    std::string text;
    const auto line = [&text](const std::string& label, const std::string& value) {
        text += label + std::string(label_width - label.size(), ' ') + printable(value) + "\n";
    };
    if (flag_at(answer, "insecure")) {
        text = paint("INSECURE: other machines can connect without encryption or authentication",
                     Tone::bad, colour) +
               "\n";
    }
    const Json& terminals = object_at(answer, "terminals");
    const Json& counters = object_at(answer, "counters");
    line("machine", text_at(answer, "machineId"));
    line("version", text_at(answer, "version"));
    for (const char* key : {"host", "label", "build"}) {
        if (const std::string claim = text_at(object_at(answer, "agent"), key); !claim.empty()) {
            line(key, claim);
        }
    }
    line("up", format_age(number_at(answer, "uptimeMs")));
    line("terminals", std::to_string(number_at(terminals, "up")) + " up of " +
                          std::to_string(number_at(terminals, "all")));
    line("machines", format_count(number_at(answer, "machines")));
    line("services", format_count(number_at(answer, "services")));
    for (const char* key : {"received", "delivered", "forwarded", "originated", "waiting"}) {
        line(key, format_count(number_at(counters, key)));
    }
    line("refused", refusal_counts(object_at(counters, "refused")));
    line("skipped", format_count(number_at(counters, "skipped")));
    const Json& streams = object_at(answer, "streams");
    const auto bytes = [&streams](const char* event) {
        return format_bytes(number_at(object_at(streams, event), "bytes")) + " " + event;
    };
    line("streams", bytes("sent") + ", " + bytes("delivered") + ", " + bytes("forwarded"));
    line("cpu",
         format_milliseconds(std::chrono::microseconds(number_at(answer, "cpuMicroseconds"))));
    line("memory", format_bytes(number_at(answer, "residentBytes")));
    line("incarnation", text_at(answer, "incarnation"));
    if (flag_at(answer, "drained")) {
        line("drained", std::string(flag_at(answer, "startedDrained") ? "since its start" : "yes") +
                            ": `jetway undrain all` puts it back into use");
    }
    for (const Json& warning : list_at(answer, "warnings")) {
        line("warning", warning.is_string() ? warning.get<std::string>() : std::string());
    }
    return text;
}

std::string routes_text(const Json& answer, bool colour) {
    return table_text(list_at(answer, "routes"),
                      {{"SERVICE", "service"},
                       {"MACHINE", "machineId"},
                       {"TERMINAL", "terminal"},
                       {"VIA", "via"},
                       {"HOPS", "hops", Form::number},
                       {"COST", "cost", Form::number},
                       {"STATE", "state", Form::state},
                       {"HEALTH", "health", Form::state},
                       {"ORIGIN", "origin"}},
                      "no routes: this router knows no services", colour);
}

std::string services_text(const Json& answer, bool colour) {
    const Json& services = list_at(answer, "services");
    std::vector<Field> fields = {{"SERVICE", "name"},
                                 {"MACHINE", "machineId"},
                                 {"INSTANCE", "instance", Form::number},
                                 {"HEALTH", "health", Form::state},
                                 {"REACHABLE", "reachable", Form::yes_no},
                                 {"HOPS", "hops", Form::number},
                                 {"VERSION", "version"},
                                 {"WEIGHT", "weight", Form::number},
                                 {"CAPABILITIES", "capabilities", Form::list}};
    for (const Field& rare : {Field{"ADDRESS", "address"}, Field{"REASON", "reason"}}) {
        if (std::any_of(services.begin(), services.end(), [&rare](const Json& service) {
                return !text_at(service, rare.key).empty();
            })) {
            fields.push_back(rare);
        }
    }
    return table_text(services, fields, "no services", colour);
}

std::string streams_text(const Json& answer, bool colour) {
    return table_text(list_at(answer, "streams"),
                      {{"SERVICE", "service"},
                       {"FROM", "from"},
                       {"OTHER END", "machineId"},
                       {"VIA", "via"},
                       {"STATE", "state", Form::state},
                       {"SENT", "sentBytes", Form::bytes},
                       {"RECEIVED", "receivedBytes", Form::bytes},
                       {"ON THE WAY", "keptBytes", Form::bytes},
                       {"UNREAD", "unreadBytes", Form::bytes},
                       {"SINCE", "ageMs", Form::ago}},
                      "no byte streams end at this router", colour);
}

std::string terminals_text(const Json& answer, bool colour) {
    return table_text(list_at(answer, "terminals"),
                      {{"TERMINAL", "name"},
                       {"TYPE", "type"},
                       {"STATE", "state", Form::state},
                       {"PEER", "peer"},
                       {"ADDRESS", "address"},
                       {"QUEUED", "queuedBytes", Form::bytes},
                       {"IN", "framesIn", Form::count},
                       {"OUT", "framesOut", Form::count},
                       {"BYTES IN", "bytesIn", Form::bytes},
                       {"BYTES OUT", "bytesOut", Form::bytes},
                       {"REFUSED", "refused", Form::count},
                       {"SERVICES", "services", Form::list}},
                      "no terminals", colour);
}

std::string neighbours_text(const Json& answer, bool colour) {
    Json rows = list_at(answer, "neighbours");
    for (Json row : list_at(answer, "direct")) {
        if (row.is_object()) {
            row["state"] = text_at(row, "state") == "up" ? "direct" : text_at(row, "state");
            if (flag_at(row, "lastPath")) {
                row["why"] = "last path";
            }
            rows.push_back(std::move(row));
        }
    }
    for (Json& row : rows) {
        if (const Json& round_trip = object_at(row, "roundTripMicroseconds"); !round_trip.empty()) {
            row["smoothed"] = number_at(round_trip, "smoothed");
        }
        if (const std::uint64_t penalty = number_at(row, "penalty"); penalty > 0) {
            row["why"] = "+" + std::to_string(penalty) + " " + joined_at(row, "penaltyFor");
        }
    }
    return table_text(rows,
                      {{"MACHINE", "machineId"},
                       {"TERMINAL", "terminal"},
                       {"STATE", "state", Form::state},
                       {"COST", "cost", Form::number},
                       {"ROUTES", "routes", Form::number},
                       {"REFUSED", "refused", Form::number},
                       {"ROUND TRIP", "smoothed", Form::milliseconds},
                       {"LAST HEARD", "lastHeardMs", Form::ago},
                       {"INCARNATION", "incarnation", Form::number},
                       {"PENALTY", "why"}},
                      "no neighbours", colour);
}

std::string refusals_text(const Json& answer, bool colour) {
    return table_text(list_at(answer, "refusals"),
                      {{"CODE", "code", Form::bad},
                       {"DESTINATION", "destination"},
                       {"BY TERMINAL", "terminal"},
                       {"COUNT", "count", Form::count},
                       {"LAST", "lastMs", Form::ago},
                       {"WHY", "why"}},
                      "nothing was refused", colour);
}

std::string policies_text(const Json& answer, bool colour) {
    Json rows = list_at(answer, "services");
    for (Json& row : rows) {
        if (row.is_object() && number_at(row, "revision") == 0) {
            row["setAt"] = "(default)";
        }
    }
    return table_text(rows, {{"SERVICE", "name"}, {"POLICY", "policy"}, {"SET AT", "setAt"}},
                      "no services", colour);
}

std::string decisions_text(const Json& answer, bool colour) {
    return table_text(
        list_at(answer, "decisions"),
        {{"SERVICE", "service"}, {"KIND", "kind"}, {"VALUE", "value"}, {"SET AT", "setAt"}},
        "no decisions are left in force, so the deployment file applies", colour);
}

std::string cut_off_text(const Json& row) {
    const Json& behind = list_at(row, "behind");
    if (behind.empty()) {
        return "can't be reached: no router runs there, or all links to it are down";
    }
    std::string names;
    for (std::size_t i = 0; i < behind.size(); ++i) {
        names += (i == 0                  ? ""
                  : i + 1 < behind.size() ? ", "
                                          : " or ") +
                 (behind[i].is_string() ? behind[i].get<std::string>() : std::string());
    }
    return "can't be reached: " +
           std::string(behind.size() == 1 ? "the only way there leads" : "all ways there lead") +
           " through " + names + ", which can't be reached either";
}

std::string explain_text(const Json& answer, bool colour) {
    Json rows = list_at(answer, "candidates");
    for (Json& row : rows) {
        if (row.is_object()) {
            row["arrow"] = flag_at(row, "chosen") ? "→" : " ";
            const std::uint64_t penalty = number_at(row, "penalty");
            row["why"] = text_at(row, "reason") + (flag_at(row, "held") ? ", held" : "") +
                         (flag_at(row, "suspect") ? ", suspect" : "") +
                         (penalty > 0 ? ", link penalty +" + std::to_string(penalty) : "");
            if (text_at(row, "neighbour").empty()) {
                row.erase("ageMs");  // it was not learned from anyone
            }
        }
    }
    std::string cut_off;
    for (const Json& row : list_at(answer, "cutOff")) {
        cut_off += printable(joined_at(row, "machines") + " " + cut_off_text(row)) + "\n";
    }
    if (!list_at(answer, "openBreakers").empty()) {
        cut_off += printable("the breaker is open for " + joined_at(answer, "openBreakers")) + "\n";
    }
    if (flag_at(answer, "byHaproxy")) {
        cut_off += "HAProxy chooses for each request, and may take another instance that fits\n";
    }
    const std::string rule = text_at(answer, "access");
    const std::string access =
        !flag_at(answer, "endToEnd") || text_at(answer, "code") == "forbidden"
            ? ""
            : printable("encrypted from end to end, by " +
                        (rule.empty() ? "security.end_to_end" : "access: " + rule)) +
                  "\n";
    const std::string path = printable(path_text(answer));
    return printable(verdict(answer)) + "\n" + (path.empty() ? "" : path + "\n") + access +
           cut_off +
           table_text(rows,
                      {{"", "arrow"},
                       {"MACHINE", "machineId"},
                       {"TERMINAL", "terminal"},
                       {"NEIGHBOUR", "neighbour"},
                       {"HOPS", "hops", Form::number},
                       {"COST", "cost", Form::number},
                       {"INSTANCES", "instances", Form::number},
                       {"HEALTH", "health"},
                       {"WHY", "why"},
                       {"LEARNED", "ageMs", Form::ago}},
                      "no candidates", colour);
}

std::string registration_text(const Json& answer, bool /*colour*/) {
    const char* state =
        flag_at(answer, "registered") ? " is registered" : " is no longer registered";
    return printable(text_at(answer, "service") + " at " + text_at(answer, "address") + state +
                     " at " + text_at(answer, "machineId")) +
           "\n";
}

}  // namespace jetway::console
