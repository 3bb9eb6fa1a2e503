#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <utility>

#include "envelope/address.h"
#include "faces/console/checks.h"
#include "faces/console/commands.h"
#include "faces/console/delay.h"
#include "faces/console/fields.h"
#include "faces/console/table.h"
#include "faces/console/text.h"
#include "faces/console/trace.h"

namespace jetway::console {

using envelope::Json;

namespace {

std::string micros(std::uint64_t microseconds) {
    return format_count(microseconds) + " µs";
}

// Says where the envelope's way ended, and why.
std::string end_of(const Json& leg, bool colour) {
    const bool dry = flag_at(leg, "dry");
    const auto said = [colour](const std::string& text, Tone tone) {
        return paint(printable(text), tone, colour);
    };
    const Json& hops = list_at(leg, "hops");
    const std::string outcome = text_at(leg, "outcome");
    if (outcome == "delivered" && !hops.empty()) {
        const Json& last = hops.back();
        const std::string to = text_at(last, "to");
        const std::string what =
            to == "router" || to == "lo"
                ? "answered by the router itself"
                : std::string(dry ? "would be delivered" : "delivered") + " to " + to;
        return said("ends at " + text_at(last, "machineId") + ": " + what, Tone::good);
    }
    const std::string at = text_at(leg, "at");
    if (outcome == "refused") {
        return said("refused" + (at.empty() ? "" : " at " + at) + ": " + text_at(leg, "code") +
                        ": " + text_at(leg, "message"),
                    Tone::bad);
    }
    if (hops.empty()) {
        return said("no router reported: " + text_at(leg, "from") + " did not answer in time",
                    Tone::bad);
    }
    const Json* last = nullptr;
    for (const Json& hop : hops) {
        last = flag_at(hop, "reported") ? &hop : last;
    }
    return said("nothing was heard after " + text_at(*last, "machineId") +
                    ", which sent it on by " + text_at(*last, "to") +
                    ": the next router is gone, does not read, or does not report",
                Tone::bad);
}

std::string leg_text(const Json& leg, bool colour) {
    const bool dry = flag_at(leg, "dry");
    Table table({{"HOP", true},
                 "MACHINE",
                 "IN",
                 "OUT",
                 {"IN ROUTER", true},
                 {"QUEUE", true},
                 {"REPORTED AFTER", true},
                 "WHY"});
    std::size_t number = 0;
    std::size_t reported = 0;
    for (const Json& hop : list_at(leg, "hops")) {
        const std::string count = std::to_string(number++);
        const std::string machine = text_at(hop, "machineId");
        if (!flag_at(hop, "reported")) {
            table.add({count,
                       {machine.empty() ? "?" : machine, Tone::bad},
                       "?",
                       "?",
                       "?",
                       "?",
                       "?",
                       {"this router did not report", Tone::bad}});
            continue;
        }
        ++reported;
        const bool known = hop.contains("queuedBytes") && !hop["queuedBytes"].is_null();
        table.add({count, machine, text_at(hop, "from"), text_at(hop, "to"),
                   micros(number_at(hop, "microseconds")),
                   known ? format_bytes(number_at(hop, "queuedBytes")) : std::string(),
                   micros(number_at(hop, "reportedAfterMicroseconds")), text_at(hop, "why")});
    }
    std::string text = printable(text_at(leg, "leg") + ", from " + text_at(leg, "from") + " to " +
                                 text_at(leg, "destination")) +
                       "\n";
    if (!table.empty()) {
        text += table.text(colour);
        text += "in all " + micros(number_at(leg, "microseconds")) + ": " +
                micros(number_at(leg, "inRoutersMicroseconds")) + " in " +
                format_plural(reported, "router") + ", " +
                micros(number_at(leg, "betweenMicroseconds")) +
                " between them and for the request and the report\n";
    }
    text += end_of(leg, colour) + "\n";
    const bool answered =
        leg.contains("answeredAfterMicroseconds") && leg["answeredAfterMicroseconds"].is_number();
    if (answered) {
        text += "answered " + micros(number_at(leg, "answeredAfterMicroseconds")) +
                " after it was sent\n";
    } else if (!dry && text_at(leg, "outcome") == "delivered") {
        text += paint("the service has not answered in time\n", Tone::bad, colour);
    }
    return text;
}

}  // namespace

std::string trace_text(const Json& trace, bool colour) {
    std::string text;
    for (const Json& leg : list_at(trace, "legs")) {
        text += (text.empty() ? "" : "\n") + leg_text(leg, colour);
    }
    if (!flag_at(trace, "dry") && list_at(trace, "legs").size() > 0 &&
        flag_at(list_at(trace, "legs")[0], "dry")) {
        text += "an envelope was sent the same way, untraced: its answer goes elsewhere\n";
    }
    return trace.contains("delay") ? text + "\n" + delay_text(trace["delay"]) : text;
}

namespace {

// The trace has deadlines of its own.
constexpr base::Duration longest_trace = std::chrono::minutes(5);

struct TraceOptions {
    std::string destination;
    std::string reply_to{};
    std::string data{};
    bool deliver = false;
    bool json = false;
};

class TraceCommand final : public Command {
public:
    explicit TraceCommand(TraceOptions options) : options_(std::move(options)) {}

    void start(Host& host) override {
        const std::string about = "trace " + options_.destination;
        const std::string address = host.address();
        if (address.empty()) {
            host.fail(about, {"closed", "no router is reached"});
            return;
        }
        if (options_.deliver && host.machine() != host.home()) {
            host.fail(about, {"usage", "--deliver sends from " + host.home() + ", not from " +
                                           host.machine()});
            return;
        }
        trace_.emplace(Trace::Options{.destination = options_.destination,
                                      .from = host.machine(),
                                      .reply_to = options_.reply_to,
                                      .asker = address,
                                      .deliver = options_.deliver,
                                      .timeout = host.timeout(),
                                      .data = options_.data},
                       host.now());
        go_on(host);
    }

    void on_answer(Host& host, std::uint64_t id, const base::Result<Json>& answer) override {
        if (asked_for_account_.erase(id) > 0) {
            return take_statistics(host, answer ? *answer : Json());
        }
        const auto request = requests_.find(id);
        if (request == requests_.end() || trace_->done()) {
            return;
        }
        if (answer) {
            trace_->on_answer(request->second, host.source(), *answer, host.now());
        } else {
            trace_->on_error(request->second, answer.error().code, answer.error().detail,
                             std::string(envelope::split_address(host.source()).machine),
                             host.now());
        }
        go_on(host);
    }

    void on_time(Host& host) override {
        trace_->on_deadline(host.now());
        go_on(host);
    }
    base::Instant wake_at() const override {
        return trace_ ? trace_->next_deadline() : base::never;
    }

private:
    void go_on(Host& host) {
        for (Trace::Request& request : trace_->take_requests()) {
            if (request.traced) {
                request.reply_to = host.address();  // routers report only to `replyTo`
            }
            Request sent{.to = std::move(request.to),
                         .data = std::move(request.data),
                         .reply_to = std::move(request.reply_to),
                         .traced = request.traced,
                         .many = true,
                         .timeout = longest_trace};
            if (request.id == 0) {
                host.send(std::move(sent));
            } else {
                requests_.emplace(host.ask(std::move(sent)), request.id);
            }
        }
        if (trace_->done() && result_.is_null()) {
            result_ = trace_->json();
            ask_for_account(host);
        }
    }

    // A pool's queue is at the first router. A confined machine has no second leg, and may not ask.
    void ask_for_account(Host& host) {
        const Json& legs = result_["legs"];
        if (legs.size() > 1 && envelope::valid_name(service()) &&
            !envelope::reserved_name(service())) {
            for (const std::string& machine :
                 std::set{text_at(legs[0], "from"), text_at(legs[1], "from")}) {
                asked_for_account_.insert(host.ask({.name = "statistics", .machine = machine}));
            }
        }
        if (asked_for_account_.empty()) {
            finish(host);
        }
    }

    void take_statistics(Host& host, const Json& statistics) {
        for (const Json& row : list_at(statistics, "serviceMetrics")) {
            if (text_at(row, "name") == service()) {
                account_.add(row);
            }
        }
        if (asked_for_account_.empty()) {
            result_["delay"] = delay_json(number_at(result_["legs"][0], "microseconds"), account_);
            finish(host);
        }
    }

    void finish(Host& host) const {
        host.print(options_.json ? json_line(result_) + "\n" : trace_text(result_, host.colour()));
        const std::string outcome = text_at(result_, "outcome");
        host.finish(outcome == "refused"       ? "refused"
                    : outcome == "silent"      ? "timeout"
                    : flag_at(result_, "gaps") ? "incomplete"
                                               : "");
    }

    std::string_view service() const {
        return envelope::split_address(options_.destination).service;
    }

    TraceOptions options_;
    std::optional<Trace> trace_;
    std::map<std::uint64_t, std::uint64_t> requests_;  // the trace's ids by the Host's
    Json result_;
    std::set<std::uint64_t> asked_for_account_;
    Account account_;
};

}  // namespace

CommandPtr make_json_trace(std::string destination) {
    return std::make_unique<TraceCommand>(
        TraceOptions{.destination = std::move(destination), .json = true});
}

Made make_trace(const Words& words) {
    TraceOptions options{.destination = words.word(0),
                         .reply_to = words.value("--reply-to"),
                         .data = words.value("--data"),
                         .deliver = words.has("--deliver"),
                         .json = words.has("--json")};
    for (const std::string& address : {options.destination, options.reply_to}) {
        if (const auto valid = check_one_machine(address, "a trace"); !valid && !address.empty()) {
            return valid.error();
        }
    }
    if (words.has("--data") && !options.deliver) {
        return usage("--data needs --deliver");
    }
    return CommandPtr(std::make_unique<TraceCommand>(std::move(options)));
}

}  // namespace jetway::console
