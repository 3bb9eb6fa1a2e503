#include "runtime/daemon/handover_file.h"

#include <cerrno>
#include <csignal>
#include <cstdio>

#include "runtime/io/file.h"
#include "runtime/io/loop.h"

namespace jetway::daemon {

base::Result<void> save_handover(const std::string& path, router::Handover& handover) {
    constexpr unsigned owner_only = 0600;
    handover.made_unix_ms = io::wall_clock_ms();
    return io::write_file(path, router::write_handover(handover), owner_only, io::Durable::no);
}

void load_handover(const std::string& path, router::Router& router, base::Instant now) {
    constexpr std::size_t size_max = std::size_t{256} << 20U;
    const base::Result<std::string> bytes = io::read_regular_file(path, size_max);
    if (!bytes || std::remove(path.c_str()) != 0) {
        return;
    }
    std::optional<router::Handover> handover = router::read_handover(*bytes);
    if (!handover) {
        return router.note({base::Report::Level::warning,
                            "can't take the clients over",
                            {{"why", path + " is damaged, or from a later version"}}},
                           now);
    }
    const std::uint64_t unix_ms = io::wall_clock_ms();
    const std::chrono::milliseconds age(unix_ms - std::min(unix_ms, handover->made_unix_ms));
    router.set_process_check(
        [](std::int64_t pid) { return ::kill(static_cast<pid_t>(pid), 0) == 0 || errno == EPERM; });
    router.take_over(std::move(*handover), age, now);
}

}  // namespace jetway::daemon
