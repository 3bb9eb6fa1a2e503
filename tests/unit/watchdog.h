// Ends a test program when one of its tests hangs, and names that test. It uses SIGALRM and no
// thread, because tests fork. Time spent waiting for a processor is not counted: see
// tests/runner/cpu_wait.py.
#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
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

inline std::string test_name;
inline std::string message;
inline const char* const cpu_wait_file = std::getenv("JETWAY_CPU_WAIT_FILE");
inline std::atomic<unsigned> cpu_wait_at_alarm{0};

// This is safe in a signal handler.
inline unsigned cpu_wait_seconds() {
    const int saved_errno = errno;
    double seconds = 0;
    const int file = cpu_wait_file == nullptr ? -1 : ::open(cpu_wait_file, O_RDONLY | O_CLOEXEC);
    if (file >= 0) {
        [[maybe_unused]] const auto count = ::read(file, &seconds, sizeof seconds);
        ::close(file);
    }
    errno = saved_errno;
    return static_cast<unsigned>(seconds);
}

inline void expire(int /*signal*/) {
    const unsigned waited = cpu_wait_seconds();
    if (const unsigned before = cpu_wait_at_alarm.exchange(waited); waited > before) {
        ::alarm(waited - before);
        return;
    }
    [[maybe_unused]] const auto written = ::write(STDERR_FILENO, message.data(), message.size());
    ::_exit(1);
}

inline void stop() {
    ::alarm(0);
}

inline void start(const std::string& test, unsigned seconds = default_timeout_seconds()) {
    stop();
    static_cast<void>(std::fflush(stdout));  // or a hang would lose what earlier tests printed
    test_name = test;
    cpu_wait_at_alarm = cpu_wait_seconds();
    message = "TIMEOUT after " + std::to_string(seconds) + " s: " + test + "\n";
    static_cast<void>(std::signal(SIGALRM, expire));
    ::alarm(seconds);
}

// For a test that is long by design. doctest::timeout() would measure by the clock.
inline void raise_limit(unsigned seconds) {
    if (const unsigned usual = default_timeout_seconds(); usual != 0 && usual < seconds) {
        start(test_name, seconds);
    }
}

}  // namespace jetway::watchdog
