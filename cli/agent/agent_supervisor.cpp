#include "cli/agent/agent_supervisor.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <optional>
#include <sstream>
#include <thread>
#include <utility>

#include "base/units.h"
#include "cli/output.h"
#include "runtime/io/processes/service_manager.h"

namespace jetway::cli {

namespace {

constexpr std::chrono::milliseconds supervisor_tick{200};

base::Instant supervisor_time() {
    return base::Instant{} + std::chrono::duration_cast<base::Duration>(
                                 std::chrono::steady_clock::now().time_since_epoch());
}

void signal_child(pid_t child, int number) {
    if (child > 0) {
        ::kill(child, number);
    }
}

// The kernel has sent SIGTERM to the command itself by the time that this goes on.
int guard_command(ProcessTree& tree, const AgentBoard& board) {
    constexpr int descriptors_max = 1'024;
    ::setpgid(0, 0);
    for (int descriptor = 0; descriptor < descriptors_max; ++descriptor) {
        ::close(descriptor);
    }
    sigset_t all{};
    sigfillset(&all);
    ::sigprocmask(SIG_BLOCK, &all, nullptr);
    while (::getppid() == board.supervisor) {
        ::sigwaitinfo(&all, nullptr);
    }
    std::vector<WorkerProcess> workers = board.workers();
    TreeStop stop(supervisor_time());
    TreeProcesses left = tree.list(0, {});
    for (base::Instant seen_at = supervisor_time();
         !left.empty() && supervisor_time() - seen_at < AgentStop::kill_timeout;
         left = tree.list(0, {})) {
        const pid_t command = left.contains(board.command) ? board.command.load() : 0;
        seen_at = command != 0 ? supervisor_time() : seen_at;
        for (const pid_t pid :
             stop.step(left, command, std::exchange(workers, {}), supervisor_time())) {
            signal_child(pid != command ? pid : 0, SIGTERM);
        }
        std::this_thread::sleep_for(supervisor_tick);
    }
    for (const auto& [pid, process] : left) {
        signal_child(pid, SIGKILL);
    }
    return exit_yes;
}

int fail_to_execute(const std::string& program, int error_number) {
    constexpr int not_executable = 126;
    constexpr int not_found = 127;
    complain("can't start " + program + ": " + std::strerror(error_number));
    return error_number == ENOENT ? not_found : not_executable;
}

int execute_agent_command(std::vector<std::string> words) {
    std::vector<char*> pointers(words.size() + 1);
    std::ranges::transform(words, pointers.begin(), [](std::string& word) { return word.data(); });
    ::execvp(words.front().c_str(), pointers.data());
    return fail_to_execute(words.front(), errno);
}

class AgentSupervisor {
public:
    AgentSupervisor(const AgentPlan& plan, AgentBoard& board)
        : plan_(plan), board_(board), stop_(plan.stop) {
        sigemptyset(&signals_);
        for (const int number : {SIGTERM, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH, SIGALRM,
                                 SIGPIPE, SIGCHLD, AgentBoard::signal_to_supervisor}) {
            sigaddset(&signals_, number);
        }
        struct sigaction hangup {};
        if (::sigaction(SIGHUP, nullptr, &hangup) == 0 && hangup.sa_handler != SIG_IGN) {  // nohup
            sigaddset(&signals_, SIGHUP);
        }
        std::signal(SIGCHLD, SIG_DFL);
        ::sigprocmask(SIG_BLOCK, &signals_, nullptr);
    }

    AgentEnd run() {
        const base::Instant start_deadline =
            plan_.start_timeout > base::Duration() ? now_ + plan_.start_timeout : base::never;
        start_router();
        while (phase() != AgentPhase::ended) {
            const timespec tick{.tv_sec = 0,
                                .tv_nsec = std::chrono::nanoseconds(supervisor_tick).count()};
            siginfo_t signal{};
            const bool polls = phase() != AgentPhase::running || stop_.is_interrupted(now_);
            const int number = ::sigtimedwait(&signals_, &signal, polls ? &tick : nullptr);
            now_ = supervisor_time();
            read_board();
            if (number > 0) {
                on_signal(signal);
            }
            if (phase() == AgentPhase::starting && now_ >= start_deadline) {
                complain("the mesh was not reached within " +
                         base::format_duration(plan_.start_timeout));
                stop_.on_failure(exit_timeout, now_);
            }
            direct_command();
            direct_router();
        }
        for (const pid_t child : {check_, guard_}) {
            if (child != 0) {
                ::waitpid(child, nullptr, 0);
            }
        }
        return {stop_.exit_code(), is_revoked_};
    }

private:
    static constexpr std::size_t restarts_per_minute_max = 5;

    AgentPhase phase() const { return stop_.order().phase; }

    // The child gets `last_signal` if the supervisor is killed. Returns 0 after a failure.
    pid_t fork_child(int last_signal, const std::function<int()>& work) {
        const pid_t child = ::fork();
        if (child == 0) {
            ::prctl(PR_SET_PDEATHSIG, last_signal);
            ::_exit(::getppid() == board_.supervisor ? work() : exit_negative);
        }
        if (child < 0) {
            complain(std::string("can't start a process: ") + std::strerror(errno));
            stop_.on_failure(exit_negative, now_);
        }
        return std::max(child, 0);
    }

    // The router outlasts a Ctrl-C and a signal to all processes, so the command can finish its jobs.
    pid_t fork_detached(const std::function<int()>& work) {
        return fork_child(SIGKILL, [&] {
            ::setsid();
            ::dup2(STDERR_FILENO, STDOUT_FILENO);
            ::unsetenv("NOTIFY_SOCKET");
            for (const int number : {SIGHUP, SIGTERM, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM}) {
                std::signal(number, SIG_IGN);
            }
            ::sigprocmask(SIG_UNBLOCK, &signals_, nullptr);
            return work();
        });
    }

    void start_router() {
        router_ = fork_detached([this] { return plan_.router(board_.is_ready); });
    }

    void start_command() {
        tree_stop_.reset();
        has_started_command_ = true;
        has_killed_ = false;
        board_.command = fork_child(SIGTERM, [this] {
            ::sigprocmask(SIG_UNBLOCK, &signals_, nullptr);
            tree_.mark_environment();
            return execute_agent_command(plan_.command);
        });
        if (guard_ == 0) {
            guard_ = fork_child(SIGTERM, [this] { return guard_command(tree_, board_); });
        }
    }

    void read_board() {
        if (board_.is_ready && phase() == AgentPhase::starting) {
            io::notify_manager("READY=1");
            stop_.on_ready(now_);
            direct_command();
        }
        if (board_.needs_check.exchange(false) && check_ == 0 && phase() < AgentPhase::delivering &&
            !stop_.has_failed()) {
            check_ = fork_detached(plan_.check);
        }
        if (board_.is_dismissed && phase() < AgentPhase::draining) {
            complain("the issuer has dismissed this agent, so it finishes its work and leaves");
            stop_.on_dismissed(now_);
        }
    }

    void on_signal(const siginfo_t& signal) {
        const int number = signal.si_signo;
        const bool is_interrupt = number == SIGINT || number == SIGQUIT;
        if (number == SIGCHLD) {
            reap();
        } else if (number == SIGTERM || number == plan_.stop_signal ||
                   (board_.command == 0 && (is_interrupt || number == SIGHUP))) {
            if (stop_.on_stop_signal(number, now_) && tree_stop_) {
                for (const pid_t pid : tree_stop_->stopping()) {
                    pass_on(signal, pid);
                }
            }
        } else if (board_.command != 0 && number != SIGPIPE &&
                   number != AgentBoard::signal_to_supervisor) {
            if (is_interrupt) {
                stop_.on_interrupt();
            }
            pass_on(signal, board_.command);
        }
    }

    // A terminal signals the whole process group, except that a hangup goes to the session's leader.
    static void pass_on(const siginfo_t& signal, pid_t to) {
        const bool is_own_hangup = signal.si_signo == SIGHUP && ::getsid(0) == ::getpid();
        if (signal.si_code != SI_KERNEL || is_own_hangup || ::getpgid(to) != ::getpgrp()) {
            signal_child(to, signal.si_signo);
        }
    }

    void direct_command() {
        const bool is_ending = has_started_command_ && phase() >= AgentPhase::restarting &&
                               phase() < AgentPhase::delivering;
        const TreeProcesses tree =
            is_ending ? tree_.list(board_.command, {router_, check_, guard_}) : TreeProcesses();
        const AgentStop::Action action =
            stop_.step({!tree.empty(), router_ != 0, board_.is_drained, board_.is_busy}, now_);
        if (action == AgentStop::Action::start) {
            start_command();
        } else if (action == AgentStop::Action::stop) {
            TreeStop& stop = tree_stop_ ? *tree_stop_ : tree_stop_.emplace(now_);
            for (const pid_t pid : stop.step(tree, board_.command, board_.workers(), now_)) {
                signal_child(pid, plan_.stop_signal);
            }
        } else if (action == AgentStop::Action::kill) {
            if (!std::exchange(has_killed_, true)) {
                complain(
                    std::string(board_.command != 0 ? "the command" : "a process of the command") +
                    " doesn't stop, so it is killed");
            }
            for (const auto& [pid, process] : tree) {
                signal_child(pid, SIGKILL);
            }
        }
    }

    void direct_router() {
        const RouterOrder before = board_.order;
        if (before.phase < AgentPhase::delivering && phase() >= AgentPhase::delivering) {
            board_.reason.set(stop_.reason());
            signal_child(check_, SIGKILL);
            signal_child(guard_, SIGKILL);
        }
        if (before != stop_.order()) {
            board_.order = stop_.order();
            signal_child(router_, AgentBoard::signal_to_router);
        }
        if (std::exchange(heartbeats_, board_.heartbeats) != board_.heartbeats ||
            phase() != AgentPhase::delivering) {
            silent_ticks_ = 0;
        }
        if (phase() == AgentPhase::delivering &&
            (heartbeats_ == 0 || ++silent_ticks_ * supervisor_tick > AgentStop::kill_timeout)) {
            signal_child(router_, SIGKILL);
        }
    }

    void reap() {
        int status = 0;
        for (pid_t child = 0; (child = ::waitpid(-1, &status, WNOHANG)) > 0;) {
            const int code =
                WIFEXITED(status) ? WEXITSTATUS(status) : exit_by_signal + WTERMSIG(status);
            if (child == board_.command) {
                on_command_ended(code);
            } else if (child == router_) {
                on_router_ended(code);
            } else if (child == check_) {
                check_ = 0;
                on_verdict(code);
            } else if (child == guard_) {
                guard_ = 0;
            }
        }
    }

    void on_command_ended(int status) {
        board_.command = 0;
        stop_.on_command_ended(status, now_);
        if (phase() == AgentPhase::restarting) {
            complain("the command has ended with the status " + std::to_string(status) +
                     ", and starts again in " + base::format_duration(stop_.restart_delay()));
        }
    }

    void on_verdict(int code) {
        if (code == agent_exit_renewed) {
            signal_child(router_, SIGHUP);
        } else if (code == agent_exit_revoked) {
            is_revoked_ = true;
            stop_.on_failure(exit_not_permitted, now_);
        } else if (code != exit_yes && code < exit_by_signal) {
            stop_.on_failure(code, now_);  // the child has said why
        }
    }

    void on_router_ended(int code) {
        router_ = 0;
        const bool has_run = board_.heartbeats.exchange(0) > 0;
        const bool is_cut_short = has_run && !board_.has_left && phase() >= AgentPhase::draining;
        if (is_cut_short) {
            complain("the router has died or hung, so what it had not delivered is dropped");
        }
        if (is_cut_short || board_.has_dropped) {
            stop_.on_dropped();
        }
        on_verdict(code);
        if (phase() < AgentPhase::delivering && !stop_.has_failed()) {
            restart_dead_router(code);
        }
    }

    void restart_dead_router(int code) {
        std::erase_if(restarts_,
                      [this](base::Instant at) { return at + std::chrono::minutes(1) < now_; });
        const std::string ended = "the router has ended with the status " + std::to_string(code);
        if (restarts_.size() >= restarts_per_minute_max) {
            complain(ended + ". It keeps ending, so the agent stops");
            stop_.on_failure(exit_no_router, now_);
            return;
        }
        if (board_.is_clone) {
            signal_child(check_, SIGKILL);
        } else {
            complain(ended + ", and starts again");
        }
        restarts_.push_back(now_);
        start_router();
    }

    const AgentPlan& plan_;
    AgentBoard& board_;
    AgentStop stop_;
    ProcessTree tree_;
    std::optional<TreeStop> tree_stop_;
    base::Instant now_ = supervisor_time();
    sigset_t signals_{};
    pid_t router_ = 0;  // each is 0 unless that process runs
    pid_t check_ = 0;
    pid_t guard_ = 0;
    std::uint32_t heartbeats_ = 0;
    int silent_ticks_ = 0;  // unlike a clock, they stand still while all processes are frozen
    bool has_started_command_ = false;
    bool has_killed_ = false;
    bool is_revoked_ = false;
    std::vector<base::Instant> restarts_;
};

}  // namespace

int check_agent_command(const std::string& program) {
    const char* variable = std::getenv("PATH");
    const std::string search = variable != nullptr ? variable : "/bin:/usr/bin";
    std::istringstream folders(program.find('/') == std::string::npos ? search + ":" : ":");
    int error_number = ENOENT;
    for (std::string folder; std::getline(folders, folder, ':');) {
        const std::filesystem::path path = std::filesystem::path(folder) / program;
        std::error_code ignored;
        if (std::filesystem::is_regular_file(path, ignored) && ::access(path.c_str(), X_OK) == 0) {
            return exit_yes;
        }
        error_number =
            !program.empty() && std::filesystem::exists(path, ignored) ? EACCES : error_number;
    }
    return fail_to_execute(program, error_number);
}

AgentEnd supervise_agent(const AgentPlan& plan, AgentBoard& board) {
    return AgentSupervisor(plan, board).run();
}

}  // namespace jetway::cli
