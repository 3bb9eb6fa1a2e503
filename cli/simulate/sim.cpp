// `jetway sim`: simulates meshes with random faults, and checks every step. A seed always gives the
// same run.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <random>

#include "cli/help/usage.h"
#include "cli/output.h"
#include "cli/simulate/seeds.h"
#include "cli/simulate/sim_report.h"
#include "cli/verbs.h"
#include "faces/console/text.h"

namespace jetway::cli {

namespace {

struct SimOptions {
    std::uint64_t seed = 0;
    std::uint64_t first = 0;
    std::uint64_t seeds = 0;
    unsigned jobs = 0;
    bool story = false;
    bool requires_coverage = false;
    bool keeps_going = false;
    double failed_percent_max = 100;
    std::vector<std::string> without;
    sim::RunOptions run;
};

std::string seconds_text(base::Duration duration) {
    return console::format_milliseconds(duration);
}

// The options that change what a seed does.
std::string options_text(const SimOptions& options) {
    const sim::RunOptions& run = options.run;
    const sim::RunOptions usual;
    std::string text;
    if (run.least_machines != usual.least_machines) {
        text += " --least " + std::to_string(run.least_machines);
    }
    if (run.most_machines != usual.most_machines) {
        text += " --most " + std::to_string(run.most_machines);
    }
    for (const std::string& name : options.without) {
        text += " --without " + name;
    }
    return text;
}

int run_one(const SimOptions& options) {
    sim::RunOptions run = options.run;
    run.story = options.story;
    const sim::Outcome outcome = sim::run(options.seed, run);
    for (const std::string& line : outcome.story) {
        print(line + "\n");
    }
    print("seed " + std::to_string(outcome.seed) + ": " + outcome.what + "\n");
    print("  " + console::format_count(outcome.events) + " events in " +
          seconds_text(outcome.simulated) + " of simulated time, " +
          console::format_count(outcome.states) + " states checked, " +
          console::format_count(outcome.sent) + " envelopes sent, " +
          console::format_count(outcome.streams) + " byte streams, trace " +
          std::to_string(outcome.fingerprint) + "\n");
    print("  output_hash " + std::to_string(outcome.output_hash) + "\n");
    if (!outcome.violation.empty()) {
        print("  VIOLATION " + outcome.violation + "\n");
        return exit_negative;
    }
    print("  settled " + seconds_text(outcome.settled_after) +
          " after the last fault, no violation\n");
    return exit_yes;
}

int run_many(const SimOptions& options, const Context& context) {
    std::uint64_t first = options.first;
    if (first == 0) {
        std::random_device device;
        first = (std::uint64_t{device()} << 16U) + 1;
    }
    const unsigned jobs = options.jobs != 0 ? options.jobs : core_count();
    print("first seed " + std::to_string(first) + ", " + console::format_count(options.seeds) +
          " seeds, " + console::format_plural(jobs, "thread") + "\n");
    const auto progress = [&](std::uint64_t runs) {
        if (context.to_terminal && (runs % 64 == 0 || runs == options.seeds)) {
            print("\r" + std::to_string(100 * runs / options.seeds) + " %  " +
                  console::format_count(runs) + " runs" + (runs == options.seeds ? "\n" : ""));
        }
    };
    const SeedsTotal total =
        run_seeds(first, options.seeds, jobs, options.keeps_going, options.run, progress);
    print(console::format_count(total.runs) + " runs, " + console::format_count(total.events) +
          " events, " + console::format_count(total.states) + " states checked, " +
          console::format_count(total.followed) + " hops followed, " +
          console::format_count(total.sent) + " envelopes, " +
          console::format_count(total.holds) + " holds, " + console::format_count(total.streams) +
          " byte streams, " + console::format_count(total.connections) + " connections, " +
          std::to_string(total.simulated / std::chrono::hours(1)) + " h simulated\n");
    print("access: " + console::format_count(total.protected_served) + " served through tunnels, " +
          console::format_count(total.forbidden) + " forbidden\n");
    print("jobs: " + console::format_count(total.jobs) + " through restarts and drains\n");
    std::string faults = "faults:";
    for (std::size_t i = 0; i < total.faults.size(); ++i) {
        faults +=
            " " + std::string(sim::fault_names[i]) + " " + console::format_count(total.faults[i]);
    }
    print(faults + "\n");
    print("meshes: " + console::format_count(total.joined_runs) +
          " with the settings of init and join, " + console::format_count(total.direct_flows) +
          " flows on direct links\n\n");
    print(meetings_report(total) + "\n" + exemptions_report(total) + "\n" +
          overlaps_report(total.overlaps) + "\n");
    if (total.failed) {
        print(options.keeps_going ? findings_report(total) + "\n" : "");
        print("VIOLATION with seed " + std::to_string(total.failed->seed) + " (" +
              total.failed->what + ")\n  " + total.failed->violation +
              "\nto see it again, event by event:\n  jetway sim --seed " +
              std::to_string(total.failed->seed) + options_text(options) + " --story\n");
        return exit_negative;
    }
    if (total.overlaps.failed_percent() > options.failed_percent_max) {
        print("no violation, but that share of failed calls exceeds --max-failed\n");
        return exit_negative;
    }
    const std::vector<std::string> unmet = total.unmet_pairs();
    if (options.requires_coverage && !unmet.empty()) {
        for (const std::string& pair : unmet) {
            print("never met: " + pair + "\n");
        }
        print("no violation, but these pairs are not covered; about 1,000 seeds cover all\n");
        return exit_negative;
    }
    print("the slowest settled " + seconds_text(total.slowest) + " after its last fault (seed " +
          std::to_string(total.slowest_seed) + ")\n0 violations\n");
    return exit_yes;
}

}  // namespace

void add_sim(CLI::App& verb, Context& context) {
    verb.footer(
        "Each seed combines a mesh of real routers, workloads and faults: links that break,\n"
        "machines that lose power, corrupted bytes, neighbours that lie. After every step it\n"
        "checks that no routes form a loop and that no queue is too long. No call may run twice\n"
        "unmarked, or after an error that denies it. In calm periods and under a single fault,\n"
        "every allowed call must succeed, unless an exemption covers it. Calls that fail under\n"
        "overlapping faults are counted. When the faults are over, every route must be the\n"
        "shortest. The exit code is 1 if a check fails; the output then has the command that\n"
        "reproduces it.\n\n"
        "Examples:\n"
        "  jetway sim --seeds 10000\n"
        "  jetway sim --seeds 1000000 --first 1\n"
        "  jetway sim --seeds 3000 --without short-queue\n"
        "  jetway sim --seed 123 --story");
    const auto options = std::make_shared<SimOptions>();
    CLI::Option* seed = verb.add_option("--seed", options->seed, "run this seed");
    CLI::Option* seeds = verb.add_option("--seeds", options->seeds, "run so many seeds")
                             ->check(CLI::Range(1, 1'000'000'000));
    seed->excludes(seeds);
    verb.add_option("--first", options->first, "the first seed; a new one by default")
        ->needs(seeds);
    verb.add_option("--jobs", options->jobs, "threads; one for each core by default")
        ->check(CLI::Range(1, 1024));
    verb.add_flag("--story", options->story, "print the event trace")->needs(seed);
    verb.add_option("--least", options->run.least_machines, "machines in a mesh, at least")
        ->check(CLI::Range(2, 1000))
        ->capture_default_str();
    verb.add_option("--most", options->run.most_machines, "machines in a mesh, at most")
        ->check(CLI::Range(2, 1000))
        ->capture_default_str();
    std::vector<std::string> exemptions;
    exemptions.reserve(sim::exemption_rules.size());
    for (const sim::ExemptionRule& rule : sim::exemption_rules) {
        exemptions.emplace_back(rule.name);
    }
    exemptions.insert(exemptions.end(), sim::former_exemptions.begin(),
                      sim::former_exemptions.end());
    verb.add_option("--without", options->without,
                    "turn an exemption off; repeat it for more. --seeds lists them")
        ->check(CLI::IsMember(exemptions).description(""));
    verb.add_flag("--require-coverage", options->requires_coverage,
                  "fail if a workload never meets a fault")
        ->needs(seeds);
    verb.add_flag("--keep-going", options->keeps_going,
                  "go on after a violation, and group the findings")
        ->needs(seeds);
    verb.add_option("--max-failed", options->failed_percent_max,
                    "fail if more percent of the calls fail under overlapping faults")
        ->check(CLI::Range(0.0, 100.0))
        ->needs(seeds);
    verb.callback([options, seed, seeds, exemptions, &context] {
        for (const std::string& name : options->without) {
            options->run.without.insert(static_cast<sim::Exemption>(
                std::ranges::find(exemptions, name) - exemptions.begin()));
        }
        if (seed->empty() && seeds->empty()) {
            context.exit_code = complain_usage("sim", "expected --seed N or --seeds N");
            return;
        }
        if (options->run.most_machines < options->run.least_machines) {
            context.exit_code = complain_usage(
                "sim", "expected --least not above --most, but --least is " +
                           std::to_string(options->run.least_machines));
            return;
        }
        context.exit_code = seed->empty() ? run_many(*options, context) : run_one(*options);
    });
}

}  // namespace jetway::cli
