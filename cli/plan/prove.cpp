// `jetway prove`: simulates every failure of links and machines in a deployment.
#include <CLI/CLI.hpp>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>

#include "base/words.h"
#include "cli/output.h"
#include "cli/plan/live.h"
#include "cli/plan/rehearsal.h"
#include "cli/simulate/seeds.h"
#include "cli/verbs.h"
#include "faces/console/text.h"
#include "sim/proof.h"

namespace jetway::cli {

namespace {

struct ProveOptions {
    std::string file{live_mesh};
    std::size_t failures = 2;
    std::size_t orders = 3;
    unsigned jobs = 0;
    std::uint64_t replay = 0;
    bool json = false;
    RouterOptions router;
};

struct Found {
    std::uint64_t runs = 0;
    std::uint64_t states = 0;
    std::uint64_t events = 0;
    sim::Proof::Outcome slowest;
    std::optional<sim::Proof::Outcome> counter_example;  // the one with the lowest number
};

// A progress bar: "[#####     ]  50 %".
std::string progress_bar(std::uint64_t done, std::uint64_t all) {
    constexpr std::uint64_t width = 40;
    const std::uint64_t full = done * width / all;
    return "\r[" + std::string(full, '#') + std::string(width - full, ' ') + "] " +
           std::to_string(100 * done / all) + " %";
}

Found find(const sim::Proof& proof, const ProveOptions& options, bool bar) {
    Found found;
    std::mutex mutex;
    in_parallel(
        proof.runs(), options.jobs != 0 ? options.jobs : core_count(), [&](std::uint64_t number) {
            sim::Proof::Outcome outcome = proof.run(number, false);
            const std::lock_guard lock(mutex);
            ++found.runs;
            found.states += outcome.states;
            found.events += outcome.events;
            const bool good = outcome.violation.empty();
            if (good && outcome.settled > found.slowest.settled) {
                found.slowest = outcome;
            }
            if (!good && (!found.counter_example || number < found.counter_example->number)) {
                found.counter_example = std::move(outcome);
            }
            if (bar && (found.runs % 16 == 0 || found.runs == proof.runs())) {
                print(progress_bar(found.runs, proof.runs()));
            }
            return good;
        });
    if (bar) {
        print("\n");
    }
    return found;
}

int replay(const sim::Proof& proof, const ProveOptions& options) {
    if (options.replay >= proof.runs()) {
        complain("--replay: with these --failures and --seeds, expected a run from 0 to " +
                 std::to_string(proof.runs() - 1));
        return exit_usage;
    }
    const sim::Proof::Outcome outcome = proof.run(options.replay, true);
    for (const std::string& line : outcome.story) {
        print(line + "\n");
    }
    print("run " + std::to_string(outcome.number) + ", failed: " + outcome.failed + "\n" +
          (outcome.violation.empty()
               ? "no violation; settled in " + console::format_milliseconds(outcome.settled)
               : "VIOLATION " + outcome.violation) +
          "\n");
    return outcome.violation.empty() ? exit_yes : exit_negative;
}

void show(const sim::Proof& proof, const Found& found, const ProveOptions& options) {
    if (options.json) {
        nlohmann::ordered_json answer = {
            {"schema", "jetway.prove/1"},
            {"failures", options.failures},
            {"sets", proof.sets()},
            {"orders", options.orders},
            {"runs", found.runs},
            {"events", found.events},
            {"states", found.states},
            {"holds", !found.counter_example.has_value()},
            {"slowestMs", base::to_microseconds(found.slowest.settled) / 1'000},
            {"slowest", found.slowest.failed}};
        if (found.counter_example) {
            answer["counterExample"] = {{"run", found.counter_example->number},
                                        {"failed", found.counter_example->failed},
                                        {"violation", found.counter_example->violation}};
        }
        print(answer.dump() + "\n");
        return;
    }
    print(console::format_plural(proof.sets(), "set") + " of up to " +
          console::format_plural(options.failures, "failure") + ", " +
          console::format_plural(options.orders, "order") + " of events each: " +
          console::format_count(found.runs) + " runs, " + console::format_count(found.events) +
          " events, " + console::format_count(found.states) + " states checked\n");
    if (const auto& example = found.counter_example) {
        print("it does not hold: with " + example->failed + ":\n  " + example->violation +
              "\nto see it event by event:\n  jetway prove " + base::shell_word(options.file) +
              " --failures " + std::to_string(options.failures) + " --seeds " +
              std::to_string(options.orders) + " --replay " + std::to_string(example->number) +
              "\n");
        return;
    }
    print(
        "0 loops; every mesh that was left found the shortest ways, and again when all was back\n"
        "the slowest settled in " +
        console::format_milliseconds(found.slowest.settled) + " (" + found.slowest.failed +
        ", run " + std::to_string(found.slowest.number) +
        ")\nthis is a bounded check: these failures in these orders, not all there are\n");
}

int prove(const ProveOptions& options, bool replaying, const Context& context) {
    int exit_code = exit_yes;
    const auto deployment = read_studied_mesh("prove", options.file, options.router, exit_code);
    if (!deployment) {
        return exit_code;
    }
    const sim::Proof proof(topology_of(*deployment), simulated_options(*deployment),
                           options.failures, options.orders);
    if (replaying) {
        return replay(proof, options);
    }
    const Found found = find(proof, options, context.to_terminal && !options.json);
    show(proof, found, options);
    return found.counter_example ? exit_negative : exit_yes;
}

}  // namespace

void add_prove(CLI::App& verb, Context& context) {
    verb.footer(
        "Simulates every set of up to --failures links and machines that fail together and\n"
        "come back, in --seeds orders of events. No routes may form a loop, and afterwards\n"
        "every machine must be reached by the shortest path. The exit code is 1 if that fails;\n"
        "--replay shows the run.\n\n"
        "Examples:\n"
        "  jetway prove deployment.yml\n"
        "  jetway prove live\n"
        "  jetway prove deployment.yml --failures 1 --seeds 50\n"
        "  jetway prove deployment.yml --replay 17");
    const auto options = std::make_shared<ProveOptions>();
    verb.add_option("FILE", options->file, "the deployment file, or `live`: the running mesh")
        ->capture_default_str();
    verb.add_option("--failures", options->failures, "how many may fail together")
        ->check(CLI::Range(1, 4))
        ->capture_default_str();
    verb.add_option("--seeds", options->orders, "orders of events for each set")
        ->check(CLI::Range(1, 1'000'000))
        ->capture_default_str();
    verb.add_option("--jobs", options->jobs, "threads; one for each core by default")
        ->check(CLI::Range(1, 1024));
    const CLI::Option* replayed =
        verb.add_option("--replay", options->replay, "show this run, event by event")
            ->type_name("RUN");
    verb.add_flag("--json", options->json, "print JSON");
    add_router_options(verb, options->router);
    verb.callback([options, replayed, &context] {
        context.exit_code = prove(*options, !replayed->empty(), context);
    });
}

}  // namespace jetway::cli
