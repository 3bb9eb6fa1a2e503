// `jetway up`: all machines of a deployment, on this host.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <csignal>
#include <filesystem>
#include <sstream>

#include "base/words.h"
#include "cli/deployment_file.h"
#include "cli/find_router.h"
#include "cli/input.h"
#include "cli/machine/router_group.h"
#include "cli/map/scratch_folder.h"
#include "cli/output.h"
#include "cli/queued_output.h"
#include "cli/verbs.h"
#include "faces/console/table.h"
#include "runtime/daemon/state_folders.h"
#include "runtime/io/files/file.h"
#include "runtime/io/loop/signals.h"
#include "runtime/io/processes/claim.h"

namespace jetway::cli {

namespace {

constexpr base::Duration start_limit = std::chrono::seconds(15);
constexpr base::Duration retry = std::chrono::milliseconds(20);
constexpr base::Duration signal_race = std::chrono::milliseconds(200);
constexpr base::Duration beyond_grace = std::chrono::seconds(3);

struct UpOptions {
    std::string file;
    std::string sockets;
    std::string log_format = "auto";
    std::string log_level = "info";
    unsigned range = config::first_loopback_range;  // of the machines' addresses on loopback
};

// An absolute path, so that the user can copy it into other shells.
std::string absolute(const std::string& path) {
    std::error_code failed;
    const std::filesystem::path whole = std::filesystem::absolute(path, failed);
    return failed ? path : whole.lexically_normal().string();
}

std::vector<RouterGroup::Member> members_of(const config::Deployment& deployment,
                                            const UpOptions& options, bool json) {
    const std::string directory =
        absolute(options.sockets.empty() ? default_directory() : options.sockets);
    // Durable messages outlast this command. No machine has this name, so `jetway run` never sends them.
    const std::string outboxes = daemon::default_state(options.file, "@up");
    std::vector<RouterGroup::Member> members;
    for (const config::MachineConfig& machine : deployment.machines) {
        const bool as_the_file_says = options.sockets.empty() && machine.socket.has_value();
        const std::string socket =
            as_the_file_says
                ? machine.socket->path
                : (std::filesystem::path(directory) / (machine.name + ".sock")).string();
        members.push_back({machine.name,
                           socket,
                           {"/proc/self/exe", "run", options.file, "--machine", machine.name,
                            "--map-loopback=" + std::to_string(options.range), "--socket", socket,
                            "--parent", std::to_string(::getpid()), "--log-format",
                            json ? "json" : "text", "--log-level", options.log_level, "--outbox",
                            outboxes}});
    }
    return members;
}

// `jetway ingress` for the machines that have an ingress. `routers` are those of all machines.
std::vector<RouterGroup::Member> ingresses_of(const config::Deployment& deployment,
                                              const UpOptions& options,
                                              const std::vector<RouterGroup::Member>& routers) {
    std::vector<RouterGroup::Member> members;
    for (std::size_t i = 0; i < routers.size(); ++i) {
        const config::MachineConfig& machine = deployment.machines[i];
        const std::string& socket = routers[i].socket;
        if (machine.ingress.on()) {
            const std::string folder =
                (std::filesystem::path(socket).parent_path() / machine.name / "ingress").string();
            members.push_back(
                {machine.name,
                 "",
                 {"/proc/self/exe", "ingress", options.file, "--machine", machine.name,
                  "--map-loopback=" + std::to_string(options.range), "--socket", socket, "--folder",
                  folder, "--parent", std::to_string(::getpid())},
                 "ingress"});
        }
    }
    return members;
}

// The web page of the first machine that serves HTTP over TCP; empty if none does.
std::string page_url(const config::Deployment& deployment) {
    for (const config::MachineConfig& machine : deployment.machines) {
        for (const config::Listener& listener : machine.admin.listen) {
            if (!listener.address.is_unix_socket()) {
                return config::web_text(listener.address) + "/ui";
            }
        }
    }
    return {};
}

void print_mapping(const std::vector<std::pair<std::string, std::string>>& mapping,
                   const std::vector<RouterGroup::Member>& members, bool colour) {
    std::string text;
    if (!mapping.empty()) {
        console::Table addresses({"ADDRESS IN THE FILE", "HERE"});
        for (const auto& [was, is] : mapping) {
            addresses.add({was, is});
        }
        text = addresses.text(colour) + "\n";
    }
    console::Table sockets({"MACHINE", "SOCKET"});
    for (const RouterGroup::Member& member : members) {
        sockets.add({member.machine, member.socket});
    }
    print(text + sockets.text(colour) + "\n");
}

class Up {
public:
    // `ingresses` start when all `members` answer. A process that doesn't stop within `grace` is
    // killed.
    Up(std::vector<RouterGroup::Member> members, std::vector<RouterGroup::Member> ingresses,
       base::Duration grace, bool json, bool colour)
        : members_(std::move(members)),
          ingresses_(std::move(ingresses)),
          grace_(grace),
          signals_(runtime_.loop(), {SIGINT, SIGTERM, SIGHUP}, [this](int) { signalled_ = true; }),
          typed_(&runtime_.loop(), {.line_bytes_max = 1'024}),
          group_(runtime_, json, colour) {}

    int run(const std::string& page) {
        // The routers' secret and their overrides last as long as this command.
        const base::Result<std::string> state = scratch_.make("state");
        if (!state) {
            return fail("up", state.error());
        }
        ::setenv("STATE_DIRECTORY", state->c_str(), 1);
        const int exit_code = start_all(page) ? attend() : exit_negative;
        group_.stop(grace_);
        return exit_code;
    }

private:
    // Returns false, with a complaint, if one of them doesn't start. A signal is no failure.
    bool start_all(const std::string& page) {
        const base::Instant deadline = runtime_.now() + start_limit;
        const auto starts = [this](const RouterGroup::Member& member) {
            return disturbed() || start(member);
        };
        const auto answers = [&](const RouterGroup::Member& member) {
            return await_router(member, deadline);
        };
        if (!std::all_of(members_.begin(), members_.end(), starts) ||
            !std::all_of(members_.begin(), members_.end(), answers) ||
            !std::all_of(ingresses_.begin(), ingresses_.end(), starts)) {
            return false;
        }
        if (ended_by_itself()) {
            complain(group_.take_ended().front().what + "; stopped all others");
            return false;
        }
        if (!signalled_) {
            print(page.empty() ? "" : "The mesh in a browser: " + page + "\n");
            print("all " + std::to_string(members_.size()) +
                  " routers answer. Try: jetway routes --socket " +
                  base::shell_word(members_.front().socket) + "   Ctrl-C ends them.\n");
        }
        if (!signalled_ && takes_commands()) {
            print("To try a failure, type: stop " + members_.back().machine + "\n");
        }
        return true;
    }

    bool takes_commands() const { return !typed_.is_file() && !typed_.has_ended(); }

    // Until Ctrl-C, or until no router is left. Returns the exit code.
    int attend() {
        while (true) {
            // If it read from a terminal in the background, the system would stop this process.
            const auto may_read = [this] {
                return takes_commands() &&
                       (::isatty(STDIN_FILENO) == 0 || ::tcgetpgrp(STDIN_FILENO) == ::getpgrp());
            };
            std::optional<LineInput::Line> line;
            const auto has_news = [&] {
                return line || disturbed() || (may_read() && (line = typed_.next()).has_value());
            };
            while (!runtime_.wait_until(has_news, runtime_.now() + std::chrono::seconds(1))) {
            }
            if (line) {
                obey(std::string(base::without_mark(line->text)));
                continue;
            }
            if (!ended_by_itself()) {
                return exit_yes;
            }
            const bool last = group_.running() == 0;
            for (const RouterGroup::Ended& ended : group_.take_ended()) {
                complain(ended.what + (last ? "; no other runs" : "; the others go on") +
                         (last || !takes_commands()
                              ? ""
                              : ". To start it again, type: start " + ended.machine));
            }
            if (last) {
                return exit_negative;
            }
        }
    }

    // `stop MACHINE` or `start MACHINE`.
    void obey(const std::string& line) {
        std::istringstream words(line);
        std::string verb;
        std::string machine;
        std::string more;
        words >> verb >> machine >> more;
        const auto member =
            std::find_if(members_.begin(), members_.end(),
                         [&](const RouterGroup::Member& one) { return one.machine == machine; });
        if (verb.empty()) {
            return;
        }
        if ((verb != "stop" && verb != "start") || member == members_.end() || !more.empty()) {
            complain(
                "expected `stop MACHINE` or `start MACHINE`, with a machine of the file, not " +
                config::in_quotes(line));
        } else if (verb == "stop") {
            group_.stop(grace_, machine);
            print(machine + " is stopped. To start it again, type: start " + machine + "\n");
        } else if (start_again(*member)) {
            print(machine + " runs\n");
        }
    }

    // Starts what doesn't run of the machine.
    bool start_again(const RouterGroup::Member& router) {
        if (!group_.runs(router) &&
            (!start(router) || !await_router(router, runtime_.now() + start_limit))) {
            return false;
        }
        return !disturbed() && std::all_of(ingresses_.begin(), ingresses_.end(),
                                           [&](const RouterGroup::Member& ingress) {
                                               return ingress.machine != router.machine ||
                                                      group_.runs(ingress) || start(ingress);
                                           });
    }

    bool start(const RouterGroup::Member& member) {
        const base::Result<void> started = group_.start(member);
        if (!started) {
            complain("cannot start the " + member.part + " of " + member.machine + ": " +
                     started.error().code + ": " + started.error().detail);
        }
        return started.has_value();
    }

    bool disturbed() const { return signalled_ || group_.any_ended(); }

    // True if a process ended, and not because of Ctrl-C. That reaches the routers, too, and one of
    // them may exit before we get the signal.
    bool ended_by_itself() {
        return group_.any_ended() &&
               !runtime_.wait_until([this] { return signalled_; }, runtime_.now() + signal_race);
    }

    // Returns false, with a complaint, if the router doesn't answer in time.
    bool await_router(const RouterGroup::Member& member, base::Instant deadline) {
        while (!disturbed()) {
            client::Options options;
            options.timeout = std::chrono::seconds(1);
            if (client::Client::connect(runtime_, io::Endpoint::unix_socket(member.socket),
                                        std::move(options))) {
                return true;
            }
            if (runtime_.now() >= deadline) {
                complain("the router of " + member.machine + " does not answer at " +
                         member.socket);
                return false;
            }
            runtime_.wait_until([this] { return disturbed(); }, runtime_.now() + retry);
        }
        return true;
    }

    std::vector<RouterGroup::Member> members_;  // the routers
    std::vector<RouterGroup::Member> ingresses_;
    base::Duration grace_;
    client::Runtime runtime_;
    ScratchFolder scratch_{runtime_.loop()};
    QueuedOutput output_{runtime_.loop()};
    bool signalled_ = false;
    io::Signals signals_;
    LineInput typed_;
    RouterGroup group_;
};

// Finds a range of addresses that no other `jetway up` of this host uses. It is ours until the Claim
// is destroyed.
base::Result<std::unique_ptr<io::Claim>> claim_range(unsigned& range) {
    for (range = config::first_loopback_range;; ++range) {
        auto claim = io::Claim::take("jetway up 127." + std::to_string(range));
        if (claim || claim.error().code != "EADDRINUSE" || range == config::last_loopback_range) {
            return claim;
        }
    }
}

int run_up(UpOptions options, const Context& context) {
    int exit_code = exit_yes;
    const auto deployment = read_listed_machines("up", options.file, exit_code);
    if (!deployment) {
        return exit_code;
    }
    const auto claim = claim_range(options.range);
    if (!claim) {
        complain("no addresses on loopback are free for these machines: " + claim.error().detail);
        return exit_negative;
    }
    std::vector<std::pair<std::string, std::string>> mapping;
    const config::Deployment mapped = config::map_to_loopback(*deployment, &mapping, options.range);
    base::Duration grace{};
    for (const config::MachineConfig& machine : mapped.machines) {
        grace = std::max(grace, machine.shutdown_grace);
    }
    const bool logs_to_terminal = ::isatty(STDERR_FILENO) == 1;
    const bool json =
        options.log_format == "json" || (options.log_format == "auto" && !logs_to_terminal);
    const auto members = members_of(mapped, options, json);
    if (options.sockets.empty()) {
        if (const base::Result<void> made = io::make_own_folder(default_directory()); !made) {
            complain(made.error().detail);
            return exit_negative;
        }
    }
    print_mapping(mapping, members, context.colour);
    return Up(members, ingresses_of(mapped, options, members), grace + beyond_grace, json,
              context.colour && logs_to_terminal)
        .run(page_url(mapped));
}

}  // namespace

void add_up(CLI::App& verb, Context& context) {
    verb.footer(
        "Each machine gets its own address in 127.0.0.0/8, so the file works as it is. Ctrl-C\n"
        "stops all routers. If one exits, the others keep running.\n\n"
        "To see what a failure does, type `stop MACHINE` while it runs, and later\n"
        "`start MACHINE`.\n\n"
        "Examples:\n"
        "  jetway up deployment.yml\n"
        "  jetway up deployment.yml --sockets /tmp/mesh\n"
        "  JETWAY_SOCKET=/tmp/mesh/machine-a.sock jetway request gpu-server 'hello'");
    const auto options = std::make_shared<UpOptions>();
    verb.add_option("FILE", options->file, "the deployment file")->required();
    verb.add_option("--sockets", options->sockets,
                    "the folder for the routers' sockets; " + default_directory() + " by default")
        ->type_name("DIR");
    add_log_options(verb, options->log_format, options->log_level);
    verb.callback([options, &context] { context.exit_code = run_up(*options, context); });
}

}  // namespace jetway::cli
