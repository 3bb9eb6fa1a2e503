#include <array>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>

#include "faces/console/commands.h"
#include "faces/console/fields.h"
#include "faces/console/reconcile.h"
#include "faces/console/table.h"
#include "faces/console/text.h"

namespace jetway::console {

namespace {

using envelope::Json;

constexpr std::size_t ledgers_at_once = 16;  // requests without an answer

class LedgerCommand final : public Command {
public:
    LedgerCommand(std::string only, bool json) : only_(std::move(only)), json_(json) {}

    void start(Host& host) override {
        if (only_.empty()) {
            host.ask({.name = "graph", .machine = host.machine()});
        } else {
            machines_.push_back(only_);
            ask_more(host);
        }
    }

    void on_answer(Host& host, std::uint64_t id, const base::Result<Json>& answer) override {
        const auto asked = asked_.find(id);
        if (asked == asked_.end()) {
            if (answer) {
                read_machines(host, *answer);
                ask_more(host);
            } else {
                host.fail("graph of router@" + host.machine(), answer.error());
            }
            return;
        }
        if (answer) {
            rounds_[round_].push_back(*answer);
        } else {
            complete_ = false;
            host.complain("router@" + asked->second + " does not answer", answer.error());
        }
        asked_.erase(asked);
        ask_more(host);
    }

private:
    void read_machines(Host& host, const Json& graph) {
        for (const Json& machine : list_at(graph, "machines")) {
            const std::string name = text_at(machine, "machineId");
            if (flag_at(machine, "reachable")) {
                machines_.push_back(name);
            } else {
                complete_ = false;
                host.print_progress("machine " + name +
                                    " can't be reached: its numbers are missing");
            }
        }
        for (const Json& machine : list_at(graph, "missing")) {
            host.print_progress("machine " + text_at(machine, "machineId") +
                                " is offline: its numbers are missing");
        }
    }

    // The second round begins when the first is complete.
    void ask_more(Host& host) {
        while (round_ < rounds_.size()) {
            while (asked_.size() < ledgers_at_once && next_ < machines_.size()) {
                const std::string& machine = machines_[next_++];
                asked_.emplace(host.ask({.name = "ledger", .machine = machine}), machine);
            }
            if (!asked_.empty()) {
                return;
            }
            next_ = 0;
            ++round_;
        }
        const Reconciled result = reconcile(rounds_[0], rounds_[1]);
        host.print(json_ ? json_line({{"schema", "jetway.ledger/1"},
                                      {"first", rounds_[0]},
                                      {"second", rounds_[1]},
                                      {"faults", result.faults}}) +
                               "\n"
                         : ledger_text(result, host.colour()));
        host.finish(!result.faults.empty() ? "faults" : complete_ ? "" : "incomplete");
    }

    std::string only_;  // this machine; empty: all
    bool json_;
    bool complete_ = true;  // every machine has answered
    std::vector<std::string> machines_;
    std::size_t next_ = 0;                        // of machines_, in this round
    std::map<std::uint64_t, std::string> asked_;  // machines by the ids of their requests
    std::array<std::vector<Json>, 2> rounds_;     // the answers
    std::size_t round_ = 0;
};

}  // namespace

std::string ledger_text(const Reconciled& result, bool colour) {
    Table links({"LINK", {"SENT", true}, {"RECEIVED", true}, {"ON ITS WAY", true}, "QUEUED"});
    for (const LinkRow& row : result.links) {
        links.add({row.from + " → " + row.to, format_count(row.sent),
                   row.known ? format_count(row.received) : "",
                   row.known ? format_count(row.on_its_way) : "",
                   row.queued_bytes > 0 ? format_bytes(row.queued_bytes) : ""});
    }
    Table services(
        {"SERVICE", "MACHINE", {"DELIVERED", true}, {"SENT", true}, "REFUSED", "QUEUED", "CALLS"});
    for (const ServiceRow& row : result.services) {
        services.add({row.service, row.machine, format_count(row.delivered), format_count(row.sent),
                      row.refused, row.queued_bytes > 0 ? format_bytes(row.queued_bytes) : "",
                      row.handlers});
    }
    std::string text;
    for (const Table* table : {&links, &services}) {
        text += table->empty() ? "" : table->text(colour) + "\n";
    }
    for (const std::string& fault : result.faults) {
        text += paint(printable(fault), Tone::bad, colour) + "\n";
    }
    return result.faults.empty() ? text + "every number adds up\n" : text;
}

Made make_ledger(const Words& words) {
    return CommandPtr(std::make_unique<LedgerCommand>(words.value("--at"), words.has("--json")));
}

}  // namespace jetway::console
