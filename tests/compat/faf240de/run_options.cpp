// Runs a router with the hooks of 0.3.0, and stops it through them.
#include <csignal>
#include <cstdio>

#include "runtime/daemon/run.h"

int main(int /*argc*/, char** argv) {
    jetway::daemon::RunOptions options;
    options.file = argv[1];
    options.machine = argv[2];
    options.socket = argv[3];
    options.log_level = "error";
    options.drains_on_signal = true;
    options.watch = [](const auto& /*router*/, auto /*now*/) {
        std::puts("watched");
        std::raise(SIGUSR2);
        std::raise(SIGUSR1);
        return std::chrono::hours(1);
    };
    options.is_needed = [](const auto& /*router*/, auto /*now*/) {
        std::puts("not needed");
        return false;
    };
    return jetway::daemon::run(options);
}
