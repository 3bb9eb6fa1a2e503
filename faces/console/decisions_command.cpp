// `decisions`: lists what commands have set, or clears it and says what is gone.
#include <algorithm>
#include <nlohmann/json.hpp>

#include "faces/console/checks.h"
#include "faces/console/commands.h"
#include "faces/console/fields.h"
#include "faces/console/instance_check.h"
#include "faces/console/text.h"
#include "faces/console/views.h"

namespace jetway::console {

namespace {

using base::Result;
using envelope::Json;

class DecisionsCommand final : public Command {
public:
    DecisionsCommand(Json args, bool json) : args_(std::move(args)), json_(json) {}

    void start(Host& host) override {
        if (!json_) {
            host.ask({.name = "status", .machine = host.machine()});
        } else {
            ask(host, Step::act);
        }
    }

    void on_answer(Host& host, std::uint64_t /*id*/, const Result<Json>& answer) override {
        if (check_.has_started()) {
            return check_.on_answer(host, answer);
        }
        if (!answer && (step_ == Step::act || answer.error().code == "timeout")) {
            return fail(host, answer.error());
        }
        if (step_ == Step::act) {
            return conclude(host, *answer);
        }
        (step_ == Step::status ? status_ : before_) = answer ? *answer : Json();
        ask(host, step_ == Step::status && reports_changes() ? Step::list : Step::act);
    }

private:
    enum class Step { status, list, act };

    bool reports_changes() const { return flag_at(args_, "clear") && !json_; }

    static void fail(Host& host, const base::Error& why) {
        host.fail("decisions of router@" + host.machine(), why);
    }

    void ask(Host& host, Step step) {
        step_ = step;
        Json args = args_;
        args["clear"] = step == Step::act && flag_at(args_, "clear");
        host.ask({.name = "decisions", .args = std::move(args), .machine = host.machine()});
    }

    void conclude(Host& host, const Json& after) {
        std::set<std::string> deregistered;
        const bool has_undrained = !json_ && report_unlisted_drains(host);
        if (!before_.is_null()) {
            deregistered = report_changes(host, list_at(after, "decisions"), has_undrained);
        }
        host.print(json_ ? json_line(after) + "\n" : text_of(after, host));
        check_.start(host, std::move(deregistered));
    }

    std::string text_of(const Json& answer, const Host& host) const {
        return args_.contains("service") && list_at(answer, "decisions").empty()
                   ? printable("no decisions are left in force for " + text_at(args_, "service") +
                               " at " + host.machine()) +
                         "\n"
                   : decisions_text(answer, host.colour());
    }

    // The list lacks the drains of attached programs, and a service's list lacks the router's drain.
    // Returns true if the command has ended a drain of programs.
    bool report_unlisted_drains(Host& host) const {
        const std::string service = text_at(args_, "service");
        if (flag_at(status_, "drained")) {
            if (!service.empty()) {
                host.warn("the whole router of " + host.machine() +
                          " is drained until `jetway undrain all`");
            }
            return false;
        }
        const Json& drained = list_at(status_, "drainedPrograms");
        if (service.empty() ? drained.empty() : std::ranges::count(drained, Json(service)) == 0) {
            return false;
        }
        const std::string programs =
            "the programs of " +
            (service.empty() ? joined_at(status_, "drainedPrograms") : service);
        const bool is_undone = flag_at(args_, "clear") && !flag_at(args_, "onlyPolicy");
        host.print_remark(is_undone ? "cleared: drain of " + programs
                                    : programs + " are drained until `jetway undrain`");
        return is_undone;
    }

    // Returns the services that have lost a registration.
    std::set<std::string> report_changes(Host& host, const Json& left, bool has_cleared) const {
        std::set<std::string> deregistered;
        for (const Json& row : list_at(before_, "decisions")) {
            if (std::find(left.begin(), left.end(), row) != left.end()) {
                continue;
            }
            has_cleared = true;
            const std::string service = text_at(row, "service");
            if (text_at(row, "kind") == "registration") {
                deregistered.insert(service);
                host.warn("the registration of " + service + " at " + text_at(row, "value") +
                          " is undone, too; `SERVICE --clear --only-policy` keeps registrations");
            } else {
                host.print_remark("cleared: " + text_at(row, "kind") + " of " +
                                  (service.empty() ? host.machine() : service) + " (" +
                                  text_at(row, "value") + ")");
            }
        }
        if (!has_cleared && args_.contains("service")) {
            host.warn("the router of " + host.machine() + " listed no " +
                      (flag_at(args_, "onlyPolicy") ? "policy" : "decision") + " for " +
                      text_at(args_, "service") + ": `jetway decisions` lists those that it has");
        }
        if (!left.empty()) {
            host.print_remark("these decisions stay in force at " + host.machine() + ":");
        }
        return deregistered;
    }

    Json args_;
    bool json_;
    Step step_ = Step::status;
    Json status_;
    Json before_;  // the list before it was cleared, or null
    InstanceCheck check_;
};

}  // namespace

Made make_decisions(const Words& words) {
    Json args = {{"clear", words.has("--clear")}, {"all", words.has("--all")}};
    if (words.has("--clear") && words.plain.empty() != words.has("--all")) {
        return usage("--clear needs either a SERVICE or --all");
    }
    if (!words.plain.empty()) {
        if (const Result<void> valid = check_service(words.word(0)); !valid) {
            return valid.error();
        }
        args["service"] = words.word(0);
    }
    if (words.has("--only-policy")) {
        if (!words.has("--clear") || words.plain.empty()) {
            return usage("--only-policy needs a SERVICE and --clear");
        }
        args["onlyPolicy"] = true;
    }
    return CommandPtr(std::make_unique<DecisionsCommand>(std::move(args), words.has("--json")));
}

}  // namespace jetway::console
