#include "runtime/daemon/dns/resolv_watcher.h"

#include <utility>

namespace jetway::daemon {

namespace {

bool needs_repair(const ResolvFile& file, const names::Takeover& takeover) {
    return !file.record() || file.is_outdated() || file.needs_domain(takeover.domain);
}

// Returns whether /etc/resolv.conf has got new settings.
base::Result<bool> repair_resolv_file(const ResolvFile& seen, const names::Takeover& takeover,
                                      bool is_router_up) {
    const SetupLock lock;
    if (!lock.try_lock()) {
        return false;
    }
    if (const base::Result<ResolvFile> latest = ResolvFile::read(); !latest || *latest != seen) {
        return false;
    }
    const std::optional<names::Takeover>& record = seen.record();
    const bool is_due = needs_repair(seen, takeover);
    base::Result<void> done = !is_due ? base::Result<void>()
                              : seen.needs_domain(takeover.domain)
                                  ? seen.set_domain(takeover.domain)
                              : record ? seen.take_over(*record)
                                       : seen.write_record(takeover);
    if (const base::Result<ResolvFile> next = done ? ResolvFile::read() : done.error();
        next && next->needs_fallback_change(is_router_up)) {
        done = next->set_fallback(is_router_up);
    }
    return done ? base::Result<bool>(is_due && record.has_value()) : done.error();
}

}  // namespace

ResolvWatcher::ResolvWatcher(io::Loop& loop, OnReport on_report)
    : loop_(loop), on_report_(std::move(on_report)) {}

void ResolvWatcher::release() {
    if (repair_) {
        repair_->wait(std::chrono::seconds(1));
    }
    if (const base::Result<ResolvFile> file = guard_ ? ResolvFile::read() : base::Error{};
        file && file->record() && file->needs_fallback_change(false)) {
        static_cast<void>(repair_resolv_file(*file, *file->record(), false));
    }
}

// When its input ends, the guard turns the first blank of each long line into a newline. That keeps the
// file's size, so one write does it in place.
bool ResolvWatcher::guard() {
    if (guard_ && guard_->running()) {
        return true;
    }
    base::Result<io::ChildPipe> pipe = io::ChildPipe::open(loop_, io::ChildPipe::Use::input);
    if (!pipe) {
        return false;
    }
    lifeline_ = std::move(*pipe);
    io::SpawnOptions spawn;
    spawn.args = {"/bin/sh", "-c",
                  R"(trap '' HUP INT TERM; read -r _; [ -s "$0" ] && sed "$1" "$0" 1<>"$0")",
                  resolv_conf_path,
                  R"(s/^\(nameserver [^ ]*\) \( \{)" + std::to_string(names::hiding_blanks - 1) +
                      R"(\}\)$/\1\n\2/)"};
    spawn.stdio = io::SpawnOptions::Stdio::sockets;
    spawn.input_socket = spawn.output_socket = spawn.error_socket = lifeline_.child_side->get();
    spawn.own_group = true;
    auto process = io::Process::spawn(loop_, std::move(spawn), [](int, int) {});
    guard_ = process ? std::move(*process) : nullptr;
    return guard_ != nullptr;
}

void ResolvWatcher::on_poll(const ResolvFile& file, const names::Takeover& takeover,
                            bool is_router_up) {
    const bool is_settled = std::exchange(previous_, file) == file;
    if (repair_ || loop_.now() < retry_at_ ||
        !(needs_repair(file, takeover) ? is_settled : file.needs_fallback_change(is_router_up))) {
        return;
    }
    repair_ = std::make_unique<io::Background<bool>>(
        loop_, std::bind_front(repair_resolv_file, file, takeover, is_router_up),
        std::bind_front(&ResolvWatcher::on_repaired, this));
}

void ResolvWatcher::on_repaired(const base::Result<bool>& rewritten) {
    constexpr base::Duration retry_interval = std::chrono::seconds(30);
    repair_ = nullptr;
    if (rewritten && *rewritten) {
        on_report_({base::Report::Level::info,
                    "resolv.conf updated",
                    {{"why", "the machine's own DNS settings or `names.domain` have changed"}}});
    } else if (!rewritten && rewritten.error().code != "EAGAIN") {
        retry_at_ = loop_.now() + retry_interval;
        on_report_({base::Report::Level::warning,
                    "can't update resolv.conf",
                    {{"why", rewritten.error().detail}}});
    }
}

}  // namespace jetway::daemon
