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
#include <utility>

#include "base/units.h"
#include "cli/output.h"
#include "runtime/io/processes/service_manager.h"

namespace jetway::cli {

namespace {

constexpr int exit_by_signal = 128;  // plus its number, as in a shell

int signal_of_notice(AgentNotice notice) {
    return SIGRTMIN + static_cast<int>(notice);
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
    explicit AgentSupervisor(const AgentPlan& plan) : plan_(plan) {
        sigemptyset(&signals_);
        for (const int number :
             {SIGTERM, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH, SIGALRM, SIGPIPE, SIGCHLD,
              signal_of_notice(AgentNotice::ready), signal_of_notice(AgentNotice::needs_check),
              signal_of_notice(AgentNotice::drained)}) {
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
        if (plan_.start_timeout > base::Duration()) {
            deadline_ = Clock::now() + plan_.start_timeout;
        }
        start_router();
        while (router_ != 0 || check_ != 0 || command_ != 0) {
            const timespec tick{.tv_sec = 0, .tv_nsec = 250'000'000};
            siginfo_t signal{};
            if (::sigtimedwait(&signals_, &signal, deadline_ ? &tick : nullptr) > 0) {
                on_signal(signal);
            }
            if (deadline_ && Clock::now() >= *deadline_) {
                on_deadline();
            }
        }
        return end_.value_or(AgentEnd());
    }

private:
    using Clock = std::chrono::steady_clock;
    static constexpr std::chrono::seconds stop_timeout{10};
    static constexpr std::size_t restarts_per_minute_max = 5;

    static void send(pid_t child, int number) {
        if (child != 0) {
            ::kill(child, number);
        }
    }

    // The child gets `last_signal` if the supervisor is killed. Returns 0 after a failure.
    pid_t fork_child(int last_signal, const std::function<int()>& work) {
        const pid_t parent = ::getpid();
        const pid_t child = ::fork();
        if (child == 0) {
            ::prctl(PR_SET_PDEATHSIG, last_signal);
            ::_exit(::getppid() == parent ? work() : exit_negative);
        }
        if (child < 0) {
            complain(std::string("can't start a process: ") + std::strerror(errno));
            end({exit_negative});
        }
        return std::max(child, 0);
    }

    // In a session of its own, the router outlasts a Ctrl-C, so the command can finish its jobs.
    pid_t fork_detached(const std::function<int()>& work) {
        return fork_child(SIGKILL, [&] {
            ::setsid();
            ::dup2(STDERR_FILENO, STDOUT_FILENO);
            ::unsetenv("NOTIFY_SOCKET");
            std::signal(SIGHUP, SIG_IGN);
            std::signal(SIGTERM, SIG_DFL);
            ::sigprocmask(SIG_UNBLOCK, &signals_, nullptr);
            return work();
        });
    }

    void start_router() {
        router_ = fork_detached([this] { return plan_.router(is_ready_); });
    }

    void on_ready() {
        deadline_.reset();
        io::notify_manager("READY=1");
        if (!plan_.command.empty()) {
            command_ = fork_child(SIGTERM, [this] {
                ::sigprocmask(SIG_UNBLOCK, &signals_, nullptr);
                return execute_agent_command(plan_.command);
            });
        }
    }

    void on_notice(int number) {
        if (number == signal_of_notice(AgentNotice::needs_check)) {
            check_ = check_ != 0 ? check_ : fork_detached(plan_.check);
        } else if (number == signal_of_notice(AgentNotice::drained)) {
            end_drain();
        } else if (!std::exchange(is_ready_, true)) {
            on_ready();
        }
    }

    void on_signal(const siginfo_t& signal) {
        const int number = signal.si_signo;
        const bool is_stop =
            number == SIGTERM || number == SIGINT || number == SIGHUP || number == SIGQUIT;
        if (number == SIGCHLD) {
            reap();
        } else if (number >= SIGRTMIN) {
            if (signal.si_pid == router_ && !end_) {
                on_notice(number);
            }
        } else if (number == SIGTERM && is_draining_) {
            end_drain();
        } else if (number == SIGTERM && can_drain()) {
            begin_drain();
        } else if (command_ != 0) {
            is_stop_wanted_ = is_stop_wanted_ || (is_stop && number != SIGHUP);
            pass_on(signal);
        } else if (is_stop && is_finishing_) {
            stop_next();
        } else if (is_stop) {
            end({plan_.command.empty() ? exit_yes : exit_by_signal + number});
        }
    }

    bool can_drain() const {
        return plan_.drain_time_max > base::Duration() && is_ready_ && !is_stop_wanted_ && !end_;
    }

    void begin_drain() {
        is_draining_ = true;
        is_stop_wanted_ = true;
        deadline_ = Clock::now() + plan_.drain_time_max;
        send(router_, SIGUSR2);
    }

    void end_drain() {
        if (std::exchange(is_draining_, false)) {
            deadline_.reset();
            command_ != 0 ? send(command_, SIGTERM) : end({exit_yes});
        }
    }

    // A terminal signals the whole process group, except that a hangup goes to the session's leader.
    void pass_on(const siginfo_t& signal) const {
        const bool is_own_hangup = signal.si_signo == SIGHUP && ::getsid(0) == ::getpid();
        const bool has_it =
            signal.si_code == SI_KERNEL && !is_own_hangup && ::getpgid(command_) == ::getpgrp();
        if (!has_it && signal.si_signo != SIGPIPE) {
            send(command_, signal.si_signo);
        }
    }

    void reap() {
        int status = 0;
        for (pid_t child = 0; (child = ::waitpid(-1, &status, WNOHANG)) > 0;) {
            const int code =
                WIFEXITED(status) ? WEXITSTATUS(status) : exit_by_signal + WTERMSIG(status);
            if (child == command_) {
                command_ = 0;
                is_finishing_ = !end_;
                end_ = end_.value_or(AgentEnd{code});
                send(check_, SIGKILL);
                is_finishing_ ? send(router_, is_stop_wanted_ ? SIGALRM : SIGUSR1) : stop_next();
            } else if (child == router_ || child == check_) {
                const bool is_router = child == router_;
                (is_router ? router_ : check_) = 0;
                on_own_child_ended(is_router, code);
            }
        }
    }

    void on_own_child_ended(bool is_router, int code) {
        if (is_router) {
            end_drain();
        }
        if (code == agent_exit_renewed) {
            send(router_, SIGHUP);
        } else if (code == agent_exit_revoked) {
            end({exit_not_permitted, true});
        } else if (code != exit_yes && code < exit_by_signal) {
            end({code});  // the child has said why
        } else if (is_router && !end_) {
            restart_dead_router(code);
        }
    }

    void restart_dead_router(int code) {
        const Clock::time_point now = Clock::now();
        std::erase_if(restarts_,
                      [now](Clock::time_point at) { return at + std::chrono::minutes(1) < now; });
        const std::string ended = "the router has ended with the status " + std::to_string(code);
        if (restarts_.size() >= restarts_per_minute_max) {
            complain(ended + ". It keeps ending, so the agent stops");
            end({exit_no_router});
            return;
        }
        complain(ended + ", and starts again");
        restarts_.push_back(now);
        start_router();
    }

    void end(AgentEnd how) {
        if (!end_) {
            end_ = how;
            stop_next();
        }
    }

    // The command ends first, so that the router can deliver its last messages.
    void stop_next() {
        is_finishing_ = false;
        is_draining_ = false;
        send(check_, SIGKILL);
        send(command_ != 0 ? command_ : router_, SIGTERM);
        deadline_ = Clock::now() + stop_timeout;
    }

    void on_deadline() {
        deadline_.reset();
        if (is_draining_) {
            end_drain();
        } else if (end_) {
            complain(std::string(command_ != 0 ? "the command" : "the router") +
                     " doesn't stop, so it is killed");
            send(command_ != 0 ? command_ : router_, SIGKILL);
        } else {
            complain("the mesh was not reached within " +
                     base::format_duration(plan_.start_timeout));
            end({exit_timeout});
        }
    }

    const AgentPlan& plan_;
    sigset_t signals_{};
    pid_t router_ = 0;  // each is 0 unless that process runs
    pid_t check_ = 0;
    pid_t command_ = 0;
    bool is_ready_ = false;
    bool is_stop_wanted_ = false;
    bool is_draining_ = false;   // a SIGTERM waits for the router's drain
    bool is_finishing_ = false;  // the command has ended, and the router follows its jobs
    std::optional<AgentEnd> end_;
    std::optional<Clock::time_point> deadline_;
    std::vector<Clock::time_point> restarts_;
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

AgentEnd supervise_agent(const AgentPlan& plan) {
    return AgentSupervisor(plan).run();
}

void notify_supervisor(pid_t supervisor, AgentNotice notice) {
    static_cast<void>(::kill(supervisor, signal_of_notice(notice)));
}

}  // namespace jetway::cli
