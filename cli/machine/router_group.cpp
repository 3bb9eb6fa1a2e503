#include "cli/machine/router_group.h"

#include <algorithm>
#include <csignal>
#include <cstdio>

#include "cli/output.h"
#include "cli/queued_output.h"
#include "faces/console/table.h"
#include "faces/console/text.h"

namespace jetway::cli {

std::string name_line(std::string_view machine, std::string_view line, std::size_t name_width,
                      bool json) {
    if (json && line.starts_with('{')) {
        return std::string(line);
    }
    std::string prefix(machine);
    prefix.resize(std::max(name_width, prefix.size()), ' ');
    return prefix + " | " + std::string(line);
}

RouterGroup::RouterGroup(client::Runtime& runtime, bool json, bool colour)
    : runtime_(runtime), json_(json), colour_(colour) {}

RouterGroup::~RouterGroup() = default;

base::Result<void> RouterGroup::start(const Member& member) {
    longest_name_ = std::max(longest_name_, member.machine.size());
    const Key key(member.machine, member.part);
    io::SpawnOptions options;
    options.args = member.args;
    options.stdio = io::SpawnOptions::Stdio::lines;
    options.on_line = [this, machine = member.machine](std::string_view line,
                                                       io::SpawnOptions::From) {
        on_line(machine, line);
    };
    auto process =
        io::Process::spawn(runtime_.loop(), std::move(options),
                           [this, key](int status, int signal) { on_exit(key, status, signal); });
    if (!process) {
        return process.error();
    }
    processes_.insert_or_assign(key, Running{std::move(process.value())});
    return {};
}

bool RouterGroup::runs(const Member& member) const {
    const auto found = processes_.find({member.machine, member.part});
    return found != processes_.end() && found->second.process->running();
}

std::size_t RouterGroup::running(const std::string& machine) const {
    return static_cast<std::size_t>(
        std::count_if(processes_.begin(), processes_.end(), [&machine](const auto& one) {
            return (machine.empty() || one.first.first == machine) && one.second.process->running();
        }));
}

void RouterGroup::stop(base::Duration grace, const std::string& machine) {
    const auto all_ended = [&] { return running(machine) == 0; };
    signal_all(SIGTERM, machine);
    if (runtime_.wait_until(all_ended, runtime_.now() + grace)) {
        return;
    }
    complain("some routers did not stop in time, and were killed");
    signal_all(SIGKILL, machine);
    runtime_.wait_until(all_ended, runtime_.now() + grace);
}

void RouterGroup::on_line(const std::string& machine, std::string_view line) const {
    const std::string named = name_line(machine, console::printable(line), longest_name_, json_);
    const std::size_t bar = named.starts_with('{') ? 0 : longest_name_ + 2;
    const std::string whole =
        console::paint(named.substr(0, bar), console::Tone::faint, colour_ && bar > 0) +
        named.substr(bar) + "\n";
    QueuedOutput::write(stderr, whole);
}

void RouterGroup::on_exit(const Key& which, int status, int signal) {
    if (!processes_.at(which).stopping) {
        ended_.push_back(
            {which.first,
             "the " + which.second + " of " + which.first +
                 (signal != 0 ? " was ended by signal " + std::to_string(signal)
                              : " ended by itself, with exit code " + std::to_string(status))});
    }
}

void RouterGroup::signal_all(int number, const std::string& machine) {
    for (auto& [key, one] : processes_) {
        if (machine.empty() || key.first == machine) {
            one.stopping = true;
            one.process->kill(number);
        }
    }
}

}  // namespace jetway::cli
