// `jetway map`: puts files or lines through a pool (docs/map.md).
#include <poll.h>

#include <CLI/CLI.hpp>
#include <csignal>
#include <list>
#include <nlohmann/json.hpp>
#include <set>

#include "base/hex.h"
#include "cli/find_router.h"
#include "cli/map/map_call.h"
#include "cli/verbs.h"
#include "faces/console/fields.h"
#include "runtime/client/control.h"
#include "runtime/io/files/file.h"
#include "runtime/io/loop/signals.h"
#include "runtime/io/tls/issuer.h"

namespace jetway::cli {

namespace {

struct MapOptions {
    std::string service;
    MapInputs::Options inputs;
    std::size_t retries = 0;
    bool json = false;
    RouterOptions router;
};

// Keeps a few calls waiting in the pool, and chooses the input for each one that gets a worker.
class MapRun {
public:
    MapRun(const MapOptions& options, MapInputs& inputs, client::Client& client)
        : options_(options), inputs_(inputs), client_(client), report_(options.json) {}

    int run() {
        timer_.set(loop_.now());
        client_.runtime().wait_until(
            [this] {
                return exit_code_ != exit_yes ||
                       (inputs_.has_ended() && queue_.empty() &&
                        count(Phase::working) + count(Phase::storing) + count(Phase::over) == 0);
            },
            base::never);
        timer_.cancel();
        calls_.clear();
        if (client_.is_open()) {
            static_cast<void>(client_.settle());  // the cancellations
        }
        if (exit_code_ > exit_by_signal) {
            report_.remark("interrupted: the inputs that aren't counted below are not done");
        }
        const bool is_clean = report_.finish(inputs_.skipped());
        if (!is_clean && options_.retries == 0) {
            complain("the same command with --retries 2 tries a failed input on other machines");
        }
        return exit_code_ != exit_yes || is_clean ? exit_code_ : exit_negative;
    }

private:
    using Phase = MapCall::Phase;
    using Outcome = MapCall::Outcome;
    static constexpr std::uint64_t losses_max = 5;
    static constexpr base::Duration second = std::chrono::seconds(1);

    std::size_t count(Phase phase) const {
        return static_cast<std::size_t>(std::ranges::count(calls_, phase, &MapCall::phase));
    }

    void give_up(const base::Error& why) {
        report_.remark(why.detail);
        exit_code_ = exit_code_of(why.code);
    }

    void conclude(MapCall& call) {
        const base::Error& why = call.failure.error;
        if (!call.task) {
            if (call.outcome == Outcome::refused) {
                refusal_ = why;
                ask_at_ = loop_.now() + second / 2;
            }
            return;
        }
        MapTask& task = *call.task;
        if (call.outcome == Outcome::done) {
            return report_.on_done(task, call.failure.worker, std::move(call.content));
        }
        if (call.outcome == Outcome::unwritable) {
            return give_up({"failed", why.detail});
        }
        task.may_have_run |= call.has_started || call.outcome != Outcome::given_back;
        task.losses += (call.outcome == Outcome::lost && call.is_idle) ||
                               (call.outcome <= Outcome::lost && call.has_started)
                           ? 1U
                           : 0U;
        if (task.losses >= losses_max) {
            call.failure.error = {"link-lost",
                                  "it has lost its worker, or exceeded `run_timeout`, " +
                                      std::to_string(losses_max) + " times: " + why.detail};
        }
        if (call.outcome == Outcome::failed || task.losses >= losses_max) {
            task.failures.push_back(call.failure);
            if (task.failures.size() > options_.retries || task.losses >= losses_max ||
                call.failure.worker.empty()) {
                return report_.on_failed(task);
            }
        }
        task.queued_at = loop_.now();
        queue_.push_front(std::move(task));
    }

    // The last task of the queue is a new one, if there is any.
    void refill() {
        constexpr std::size_t queue_max = 1'000;
        if ((queue_.empty() || !queue_.back().failures.empty()) && queue_.size() < queue_max &&
            !report_.is_full()) {
            if (std::optional<MapInput> input = inputs_.next()) {
                queue_.push_back({.input = std::move(*input), .number = next_number_++});
            }
        }
    }

    // A retry returns to a machine where it has failed only if no other one has come or is working.
    bool may_run_at(const MapTask& task, const MapCall& call) const {
        const auto has_failed_at = [&task](const MapCall& one) {
            return std::ranges::any_of(task.failures, [&one](const MapFailure& failure) {
                return envelope::split_address(failure.worker).machine == one.machine();
            });
        };
        return !has_failed_at(call) || (loop_.now() >= task.queued_at + 2 * second &&
                                        std::ranges::all_of(calls_, [&](const MapCall& other) {
                                            return other.phase == Phase::waiting ||
                                                   has_failed_at(other);
                                        }));
    }

    static bool is_prefetched(const MapCall& call) {
        return call.phase == Phase::working && !call.is_idle && !call.has_started;
    }

    // An idle worker takes over an input that waits at a busy one.
    void employ(MapCall& call) {
        const auto fits = [&](const MapTask& task) { return may_run_at(task, call); };
        std::optional<MapTask> task;
        if (const auto next = std::ranges::find_if(queue_, fits); next != queue_.end()) {
            task = std::move(*next);
            queue_.erase(next);
            refill();
        } else if (const auto holder = std::ranges::find_if(
                       calls_,
                       [&](const MapCall& other) {
                           return call.is_idle && is_prefetched(other) &&
                                  other.failure.worker != call.failure.worker &&
                                  loop_.now() >= other.since + second && other.task &&
                                  fits(*other.task);
                       });
                   holder != calls_.end()) {
            task = std::exchange(holder->task, std::nullopt);
            holder->abandon();
            if (task) {
                task->may_have_run = true;  // its worker may start it before it hears of this
            }
        }
        if (task) {
            starts_.push_back(loop_.now());
            call.give(std::move(*task), inputs_.has_files(), options_.inputs.suffix, id_);
        } else if (loop_.now() >= call.since + 3 * second) {
            call.abandon();
        }
    }

    // As many calls wait as have begun in the last second, so another caller's job soon has its turn.
    void ask() {
        while (!starts_.empty() && starts_.front() + second < loop_.now()) {
            starts_.pop_front();
        }
        const std::uint64_t unsent = queue_.size() + (queue_.empty() ? 0 : inputs_.known_left());
        const std::uint64_t wanted = std::min<std::uint64_t>(
            2 + starts_.size(),
            std::max<std::uint64_t>(unsent, std::ranges::any_of(calls_, is_prefetched) ? 1 : 0));
        for (std::size_t waiting = count(Phase::waiting);
             waiting < wanted && calls_.size() < calls_max_ && loop_.now() >= ask_at_; ++waiting) {
            calls_.emplace_back(client_, options_.service,
                                unsent - std::min<std::uint64_t>(unsent, wanted),
                                [this] { timer_.set(loop_.now()); });
        }
    }

    void watch_workers() {
        if (queue_.empty() || count(Phase::waiting) < calls_.size()) {
            served_at_ = loop_.now();
            has_said_waiting_ = false;
            refusal_ = {};
        } else if (loop_.now() >= served_at_ + 2 * second) {
            if (refusal_.code == "forbidden" || refusal_.code == "unsupported" ||
                refusal_.code == "bad-envelope") {
                give_up(refusal_);
            } else if (!std::exchange(has_said_waiting_, true)) {
                report_.remark("waiting for a free worker of " + options_.service +
                               (refusal_.detail.empty() ? "" : " (" + refusal_.detail + ")"));
            }
        }
    }

    void review() {
        timer_.set(loop_.now() + second / 10);
        std::erase_if(calls_, [this](MapCall& call) {
            bytes_ += call.take_moved_bytes();
            if (call.phase == Phase::over && exit_code_ == exit_yes) {
                conclude(call);
            }
            return call.phase == Phase::over;
        });
        refill();
        if (const std::optional<base::Error>& why = inputs_.failure();
            why && exit_code_ == exit_yes) {
            give_up(*why);
        }
        if (pollfd output{STDOUT_FILENO, 0, 0};
            exit_code_ == exit_yes && std::ferror(stdout) != 0) {
            ::poll(&output, 1, 0) > 0 ? void(exit_code_ = exit_by_signal + SIGPIPE)
                                      : give_up({"failed", "can't write to standard output"});
        }
        if (exit_code_ != exit_yes) {
            return;
        }
        std::set<std::string_view> workers;
        for (MapCall& call : calls_) {
            if (call.phase == Phase::joined) {
                employ(call);
            }
            if (call.task) {
                workers.insert(call.failure.worker);
            }
        }
        ask();
        watch_workers();
        report_.show(
            {inputs_.known_left() + queue_.size() + count(Phase::working) + count(Phase::storing),
             inputs_.knows_total(), bytes_, workers.size()},
            loop_.now());
    }

    const MapOptions& options_;
    MapInputs& inputs_;
    client::Client& client_;
    io::Loop& loop_ = client_.runtime().loop();
    MapReport report_;
    const std::string id_ = base::to_hex(io::random_secret(16));
    std::deque<MapTask> queue_;
    std::list<MapCall> calls_;
    std::size_t calls_max_ = std::min<std::size_t>(1'024, io::most_open_files() / 4);
    std::deque<base::Instant> starts_;
    std::uint64_t next_number_ = 0;
    std::uint64_t bytes_ = 0;
    base::Instant ask_at_{};
    base::Instant served_at_ = loop_.now();
    base::Error refusal_;
    bool has_said_waiting_ = false;
    int exit_code_ = exit_yes;
    io::Timer timer_{loop_, [this] { review(); }};
    io::Signals signals_{
        loop_, {SIGINT, SIGTERM}, [this](int number) { exit_code_ = exit_by_signal + number; }};
};

void advise_pool(client::Client& client, const MapOptions& options) {
    const std::string name(envelope::split_address(options.service).service);
    const auto answer =
        client::control(client, {"policy", {{"service", name}}, {}}, options.router.timeout);
    const auto is_pool = [](const envelope::Json& row) {
        return console::text_at(row, "policy").starts_with("pool");
    };
    if (answer ? std::ranges::none_of(console::list_at(*answer, "services"), is_pool)
               : answer.error().code == "no-route") {
        complain(name +
                 (answer ? " is no pool, so a busy worker can hold the others up. Run"
                         : " is not known yet. If the name is right, run") +
                 " this once: sudo jetway policy " + name + " pool wait=1h");
    }
}

int run_map(const MapOptions& options) {
    MapInputs inputs(options.inputs);
    base::Result<void> checked;
    if (!envelope::valid_address(options.service) || options.service.ends_with('*')) {
        checked = base::Error{"usage", "expected the name of a service before the files"};
    } else if (inputs.has_files() && options.inputs.out.empty()) {
        checked = base::Error{"usage", "name the folder for the outputs with --out"};
    } else if (options.inputs.suffix.find('/') != std::string::npos ||
               options.inputs.suffix.size() > 64) {
        checked = base::Error{"usage", "--suffix: expected the end of a name, such as .mp4"};
    }
    checked = checked ? inputs.survey() : checked;
    checked = checked && !options.inputs.out.empty()
                  ? OutputFile(options.inputs.out + "/outputs").write({})
                  : checked;
    if (!checked) {
        complain(checked.error().detail);
        return exit_code_of(checked.error().code);
    }
    io::raise_most_open_files();
    int exit_code = exit_yes;
    client::Runtime runtime;
    const auto client = reach_router(runtime, options.router, exit_code);
    if (!client) {
        return exit_code;
    }
    advise_pool(*client, options);
    return MapRun(options, inputs, *client).run();
}

}  // namespace

void add_map(CLI::App& verb, Context& context) {
    verb.footer(
        "Each file is one job. Without files, each line of stdin is one, and the results go to\n"
        "stdout in the same order. An output appears only when it is whole, and inputs that\n"
        "have one are skipped. So the same command resumes an interrupted run.\n\n"
        "Examples:\n"
        "  jetway map encode videos --out done --suffix .mp4 --retries 2\n"
        "  jetway map upper < words.txt");
    const auto options = std::make_shared<MapOptions>();
    verb.add_option("SERVICE", options->service, "the pool")->required();
    verb.add_option("FILE", options->inputs.paths, "files, and folders with all their files");
    CLI::Option* out = verb.add_option("--out", options->inputs.out, "the folder for the outputs")
                           ->type_name("DIR");
    verb.add_option("--suffix", options->inputs.suffix, "replaces each file's extension")
        ->type_name(".EXT")
        ->needs(out);
    verb.add_option("--retries", options->retries,
                    "how often a failed input runs again, if possible on another machine")
        ->type_name("N")
        ->check(CLI::Range(0, 100));
    verb.add_flag("--json", options->json, "print a line of JSON for each input");
    add_router_options(verb, options->router);
    verb.get_option("--timeout")->description("how long to wait for the router");
    verb.callback([options, &context] {
        if (std::string& suffix = options->inputs.suffix;
            !suffix.empty() && suffix.find('.') == std::string::npos) {
            suffix.insert(0, 1, '.');
        }
        context.exit_code = run_map(*options);
    });
}

}  // namespace jetway::cli
