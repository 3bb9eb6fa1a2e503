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
        if (flag_at(args_, "onlyPolicy")) {
            host.ask({.name = "status", .machine = host.machine()});
        } else {
            ask(host, reports_changes() ? Step::list : Step::act);
        }
    }

    void on_answer(Host& host, std::uint64_t /*id*/, const Result<Json>& answer) override {
        if (check_.has_started()) {
            check_.on_answer(host, answer);
        } else if (step_ == Step::list && (answer || answer.error().code != "timeout")) {
            before_ = answer ? *answer : Json();
            ask(host, Step::act);
        } else if (!answer) {
            fail(host, answer.error());
        } else if (step_ == Step::act) {
            conclude(host, *answer);
        } else if (const Result<void> able = check_clears_only_policy(*answer); !able) {
            fail(host, able.error());
        } else {
            ask(host, reports_changes() ? Step::list : Step::act);
        }
    }

private:
    enum class Step { check_version, list, act };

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
        if (!before_.is_null()) {
            deregistered = report_changes(host, list_at(after, "decisions"));
        }
        host.print(json_ ? json_line(after) + "\n" : decisions_text(after, host.colour()));
        check_.start(host, std::move(deregistered));
    }

    // Returns the services that have lost a registration.
    std::set<std::string> report_changes(Host& host, const Json& left) const {
        std::set<std::string> deregistered;
        bool has_cleared = false;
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
                host.print_progress("cleared: " + text_at(row, "kind") + " of " +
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
            host.print_progress("these decisions stay in force at " + host.machine() + ":");
        }
        return deregistered;
    }

    Json args_;
    bool json_;
    Step step_ = Step::check_version;
    Json before_;  // the list before it was cleared, or null
    InstanceCheck check_;
};

}  // namespace

Result<void> check_clears_only_policy(const Json& status) {
    if (text_at(status, "version").starts_with("0.1.")) {
        return base::Error{
            "unsupported",
            "clearing only a policy needs a router of 0.2.0 or later; nothing was cleared"};
    }
    return {};
}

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
