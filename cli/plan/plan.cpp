// `jetway plan`: shows what a deployment file does before any machine runs it.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <memory>
#include <nlohmann/json.hpp>

#include "cli/deployment_file.h"
#include "cli/ingress/ingress_options.h"
#include "cli/ingress/ingress_questions.h"
#include "cli/options.h"
#include "cli/output.h"
#include "cli/plan/live.h"
#include "cli/plan/output.h"
#include "cli/plan/reach.h"
#include "cli/plan/rehearsal.h"
#include "cli/plan/study.h"
#include "cli/verbs.h"
#include "faces/console/text.h"

namespace jetway::cli {

namespace {

struct PlanOptions {
    std::string file{live_mesh};
    std::string against;
    std::vector<std::string> fail;
    bool all = false;
    bool json = false;
    bool mermaid = false;
    bool simulate = false;
    RouterOptions router;
};

// One line on a terminal, once the work has taken a while.
class ProgressLine {
public:
    void show(const std::string& state) {
        if (const auto now = std::chrono::steady_clock::now(); is_terminal_ && now >= due_) {
            std::fprintf(stderr, "\r\033[Kplan: %s", state.c_str());
            due_ = now + interval;
            is_shown_ = true;
        }
    }
    void clear() {
        if (std::exchange(is_shown_, false)) {
            std::fputs("\r\033[K", stderr);
        }
    }

private:
    static constexpr std::chrono::milliseconds interval{200};
    bool is_terminal_ = ::isatty(STDERR_FILENO) == 1;
    bool is_shown_ = false;
    std::chrono::steady_clock::time_point due_ = std::chrono::steady_clock::now() + interval;
};

PlanMethod method_of(const PlanOptions& options, ProgressLine& line) {
    PlanMethod method;
    method.simulated_machines_max = options.simulate ? SIZE_MAX : method.simulated_machines_max;
    method.progress = [&line](const std::string& state) { line.show(state); };
    return method;
}

int complain_unsettled(const std::string& file, const base::Error& error) {
    complain(file + ": simulated, it does not settle: " + error.detail);
    return exit_negative;
}

// The mesh to compare with. On failure it prints why, and sets `exit_code`.
std::optional<Reach> reach_of_old(const PlanOptions& options, int& exit_code) {
    if (options.against == live_mesh) {
        return read_live_reach(options.router, exit_code);
    }
    const auto deployment = read_listed_machines("plan", options.against, exit_code);
    if (!deployment) {
        return std::nullopt;
    }
    ProgressLine progress;
    base::Result<Reach> reach = Rehearsal(*deployment, method_of(options, progress)).settle();
    progress.clear();
    if (!reach) {
        exit_code = complain_unsettled(options.against, reach.error());
        return std::nullopt;
    }
    return std::move(*reach);
}

int run_plan(const PlanOptions& options, const Context& context) {
    if (is_routing_file(options.file)) {
        if (options.json || options.mermaid || !options.fail.empty()) {
            complain("plan: a routing file takes no --json, --mermaid or --fail");
            return exit_usage;
        }
        const bool is_live = options.against.empty() || options.against == live_mesh;
        return plan_routing(options.file, is_live ? default_ingress_folder() : options.against);
    }
    int exit_code = exit_yes;
    const auto deployment = read_studied_mesh("plan", options.file, options.router, exit_code);
    if (!deployment) {
        return exit_code;
    }
    const auto failures = parse_failures(options.fail, topology_of(*deployment));
    if (!failures) {
        complain(failures.error().detail);
        return exit_usage;
    }
    std::optional<Reach> old;
    if (!options.against.empty()) {
        old = reach_of_old(options, exit_code);
        if (!old) {
            return exit_code;
        }
    }
    ProgressLine progress;
    base::Result<PlanStudy> study =
        study_plan(options.file, *deployment, *failures, method_of(options, progress));
    progress.clear();
    if (!study) {
        return complain_unsettled(options.file, study.error());
    }
    if (old && options.against == live_mesh) {
        study_against_live(*study, std::move(*old));
    } else if (old) {
        study_against(*study, options.against, std::move(*old));
    }
    if (options.json) {
        print(console::json_line(plan_json(*study)) + "\n");
    } else if (options.mermaid) {
        print(plan_mermaid(*study));
    } else {
        print(plan_text(*study, options.all, context.colour));
    }
    return study->loses() ? exit_negative : exit_yes;
}

}  // namespace

void add_plan(CLI::App& verb, Context& context) {
    verb.footer(
        "Runs the file's routers in a simulator. Nothing is started on the network.\n"
        "Exit codes: 0 everything stays reachable, 1 a machine or service becomes\n"
        "unreachable, 3 a file is invalid.\n\n"
        "Examples:\n"
        "  jetway plan deployment.yml\n"
        "  jetway plan live --fail machine:hub   # the running mesh, with its present links\n"
        "  jetway plan deployment.yml --fail link:machine-a-machine-b --fail machine:machine-c\n"
        "  jetway plan new.yml --against deployment.yml\n"
        "  jetway plan new.yml --against live    # the mesh that runs now\n"
        "  jetway plan deployment.yml --mermaid\n"
        "  jetway plan routing.yml               # what it would change at the ingress");
    const auto options = std::make_shared<PlanOptions>();
    verb.add_option("FILE", options->file,
                    "a deployment file, a routing file, or `live`: the running mesh")
        ->capture_default_str();
    verb.add_option("--against", options->against,
                    "compare with another file, or with the mesh that runs now (`live`)")
        ->type_name("FILE|live");
    verb.add_option("--fail", options->fail,
                    "what fails: link:A-B or machine:C; repeat it to let several fail at once")
        ->type_name("WHAT")
        ->take_all()
        ->allow_extra_args(false);
    verb.add_flag("--all", options->all, "show every pair of machines, and lists in full");
    verb.add_flag("--simulate", options->simulate,
                  "also above 200 machines; this can take minutes");
    CLI::Option* json = verb.add_flag("--json", options->json, "print JSON");
    verb.add_flag("--mermaid", options->mermaid, "print a Mermaid diagram")->excludes(json);
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = run_plan(*options, context); });
}

}  // namespace jetway::cli
