// Ends a test program when one of its tests hangs, and names that test. It uses SIGALRM and no
// thread, because tests fork.
#pragma once

#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string>

namespace jetway::watchdog {

// JETWAY_TEST_TIMEOUT is for slow builds and emulators. 0 is no limit, for a debugger.
inline unsigned default_timeout_seconds() {
    const char* seconds = std::getenv("JETWAY_TEST_TIMEOUT");
    return seconds == nullptr ? 60 : static_cast<unsigned>(std::stoul(seconds));
}

inline std::string& message() {
    static std::string text;
    return text;
}

inline void expire(int /*signal*/) {
    [[maybe_unused]] const auto written =
        ::write(STDERR_FILENO, message().data(), message().size());
    ::_exit(1);
}

inline void stop() {
    ::alarm(0);
}

inline void start(const std::string& test, unsigned seconds = default_timeout_seconds()) {
    stop();
    static_cast<void>(std::fflush(stdout));  // or a hang would lose what earlier tests printed
    message() = "TIMEOUT after " + std::to_string(seconds) + " s: " + test + "\n";
    static_cast<void>(std::signal(SIGALRM, expire));
    ::alarm(seconds);
}

}  // namespace jetway::watchdog
