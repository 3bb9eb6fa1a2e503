#include "cli/agent/process_tree.h"

#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <random>
#include <sstream>

#include "base/units.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

constexpr const char* tree_mark_variable = "JETWAY_AGENT_ID";
constexpr std::size_t proc_file_bytes_max = std::size_t{4} << 20U;
constexpr base::Duration signal_forward_timeout = std::chrono::seconds(2);
constexpr base::Duration worker_exit_timeout = std::chrono::seconds(5);

struct HostProcess {
    pid_t parent = 0;
    pid_t session = 0;
};

std::string proc_link(const std::string& path) {
    std::error_code ignored;
    return std::filesystem::read_symlink("/proc/" + path, ignored);
}

// It leaves out zombies. It is empty if /proc belongs to another PID namespace.
std::map<pid_t, HostProcess> host_processes() {
    std::map<pid_t, HostProcess> all;
    if (proc_link("self") != std::to_string(::getpid())) {
        return all;
    }
    std::error_code error;
    for (std::filesystem::directory_iterator at("/proc", error), end; !error && at != end;
         at.increment(error)) {
        const auto pid = base::parse_count(at->path().filename().string());
        const auto stat =
            pid ? io::read_file(at->path() / "stat", proc_file_bytes_max) : pid.error();
        std::istringstream fields(stat ? stat->substr(stat->rfind(')') + 1) : "");
        char state = 0;
        pid_t group = 0;
        if (HostProcess one;
            fields >> state >> one.parent >> group >> one.session && state != 'Z') {
            all.emplace(static_cast<pid_t>(*pid), one);
        }
    }
    return all;
}

// From the process itself up to the one whose parent is gone.
std::vector<pid_t> lineage_of(pid_t pid, const TreeProcesses& tree) {
    std::vector<pid_t> line;
    for (; tree.contains(pid) && line.size() < tree.size(); pid = tree.at(pid).parent) {
        line.push_back(pid);
    }
    return line;
}

}  // namespace

std::set<pid_t> TreeStop::targets(const TreeProcesses& tree, pid_t command,
                                  base::Instant now) const {
    std::set<pid_t> first;
    if (command != 0) {
        first.insert(command);
    }
    for (const pid_t worker : workers_) {
        const std::vector<pid_t> line = lineage_of(worker, tree);
        first.insert(line.back());
        if (now - began_at_ >= signal_forward_timeout &&
            std::ranges::count_if(line, [this](pid_t one) { return workers_.contains(one); }) ==
                1) {
            first.insert(worker);
        }
    }
    for (const bool takes_readers : {false, true}) {
        if (!first.empty()) {
            break;
        }
        for (const auto& [pid, process] : tree) {
            if (!tree.contains(process.parent) && (takes_readers || !process.reads_pipe)) {
                first.insert(pid);
            }
        }
    }
    return first;
}

std::vector<pid_t> TreeStop::step(const TreeProcesses& tree, pid_t command,
                                  const std::vector<WorkerProcess>& workers, base::Instant now) {
    for (const WorkerProcess& worker : workers) {
        workers_.insert(worker.pid);
        // Its ancestors could pass a signal on to it.
        for (const pid_t pid :
             worker.is_finishing ? lineage_of(worker.pid, tree) : std::vector<pid_t>()) {
            finishing_at_[pid] = now;
        }
    }
    const auto has_ended = [&tree](pid_t pid) { return !tree.contains(pid); };
    std::erase_if(workers_, has_ended);
    std::erase_if(signalled_, has_ended);
    std::erase_if(finishing_at_, [&](const auto& one) {
        return has_ended(one.first) || now - one.second >= worker_exit_timeout;
    });
    std::vector<pid_t> due;
    for (const pid_t pid : targets(tree, command, now)) {
        if (!finishing_at_.contains(pid) && signalled_.insert(pid).second) {
            due.push_back(pid);
        }
    }
    return due;
}

std::set<pid_t> TreeStop::stopping() const {
    std::set<pid_t> all = signalled_;
    for (const auto& [pid, at] : finishing_at_) {
        all.insert(pid);
    }
    return all;
}

ProcessTree::ProcessTree()
    : supervisor_(::getpid()),
      mark_(std::to_string(supervisor_) + "-" + std::to_string(std::random_device()())),
      own_input_(proc_link("self/fd/0")) {
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);
    for (const auto& [pid, process] : host_processes()) {
        earlier_.insert(pid);
    }
}

void ProcessTree::mark_environment() const {
    ::setenv(tree_mark_variable, mark_.c_str(), 1);
}

bool ProcessTree::has_mark(pid_t pid) const {
    const auto variables =
        io::read_file("/proc/" + std::to_string(pid) + "/environ", proc_file_bytes_max);
    return variables && variables->find(std::string(tree_mark_variable) + "=" + mark_ + '\0') !=
                            std::string::npos;
}

TreeProcesses ProcessTree::list(pid_t command, const std::set<pid_t>& others) {
    const bool is_supervisor = ::getpid() == supervisor_;
    std::map<pid_t, HostProcess> all = host_processes();
    std::multimap<pid_t, pid_t> children;
    std::vector<pid_t> found(command != 0 ? 1 : 0, command);
    for (const auto& [pid, process] : all) {
        children.emplace(process.parent, pid);
        // As PID 1, the agent also adopts orphans of `docker exec`, and the router's own keep its session.
        const bool is_adopted =
            process.parent == supervisor_ && !others.contains(pid) &&
            (process.session == 0 || !others.contains(process.session)) &&
            ((!earlier_.contains(pid) && (supervisor_ != 1 || process.session == ::getsid(0))) ||
             known_.contains(pid) || has_mark(pid));
        if (is_supervisor ? is_adopted : has_mark(pid)) {
            found.push_back(pid);
        }
    }
    known_.clear();
    while (!found.empty()) {
        const pid_t pid = found.back();
        found.pop_back();
        const std::string input = proc_link(std::to_string(pid) + "/fd/0");
        if (known_
                .emplace(pid, TreeProcess{all[pid].parent,
                                          input.starts_with("pipe:") && input != own_input_})
                .second) {
            for (auto [child, end] = children.equal_range(pid); child != end; ++child) {
                found.push_back(child->second);
            }
        }
    }
    return known_;
}

}  // namespace jetway::cli
