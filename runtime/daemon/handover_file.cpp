#include "runtime/daemon/handover_file.h"

#include <cerrno>
#include <csignal>

#include "runtime/io/files/file.h"
#include "runtime/io/loop/loop.h"

namespace jetway::daemon {

namespace {

// A process that has ended still exists until its parent has waited for it. /proc may be hidden.
bool is_running(std::int64_t pid) {
    constexpr std::size_t stat_size_max = 4'096;
    const auto stat = io::read_file("/proc/" + std::to_string(pid) + "/stat", stat_size_max);
    const bool is_zombie = stat && stat->substr(stat->rfind(')') + 1).starts_with(" Z");
    return !is_zombie && (::kill(static_cast<pid_t>(pid), 0) == 0 || errno == EPERM);
}

}  // namespace

base::Result<void> save_handover(const std::string& path, router::Handover& handover) {
    constexpr unsigned owner_only = 0600;
    handover.made_unix_ms = io::wall_clock_ms();
    return io::write_file(path, router::write_handover(handover), owner_only, io::Durable::no);
}

base::Result<void> load_handover(const std::string& path, router::Router& router,
                                 base::Instant now) {
    // The copies of unsettled messages, and the parked ones, come on top of jobs and sessions.
    const std::size_t size_max = (std::size_t{384} << 20U) + 4 * router.options().terminal.held;
    if (io::is_missing(path)) {
        return {};
    }
    const base::Result<std::string> bytes = io::read_regular_file(path, size_max);
    const base::Result<void> removed = io::remove_file(path);
    if (!bytes || !removed) {
        return bytes ? removed : bytes.error();
    }
    std::optional<router::Handover> handover = router::read_handover(*bytes);
    if (!handover) {
        return base::Error{"damaged", path + " is damaged, or from a later version"};
    }
    const std::uint64_t unix_ms = io::wall_clock_ms();
    const std::chrono::milliseconds age(unix_ms - std::min(unix_ms, handover->made_unix_ms));
    router.set_process_check(is_running);
    router.take_over(std::move(*handover), age, now);
    return {};
}

}  // namespace jetway::daemon
