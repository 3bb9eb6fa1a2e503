// SIGTERM and SIGINT, while Client::run() runs.
#pragma once

#include <signal.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <thread>

#include "jetway/detail/fork.h"
#include "jetway/detail/signal_count.h"

namespace jetway::detail {

// While one of these lives, SIGTERM and SIGINT don't end the program, but are counted. A signal that the program
// handles itself, or ignores, stays as it is. The third signal ends the program as usual.
// In a child of fork(), both signals have their usual effect.
class StopSignals {
public:
    // Writes a byte to `waker` at each signal.
    explicit StopSignals(int waker) : waker_(waker) {
        [[maybe_unused]] static const int registered = ::pthread_atfork(nullptr, nullptr, reset);
        const ForkGuard guard;
        initial_count_ = users_ == 0 ? 0 : count();
        if (users_++ == 0) {
            process_ = ::getpid();
            count_.clear();
            for (std::size_t i = 0; i < numbers.size(); ++i) {
                ::sigaction(numbers[i], nullptr, &before_[i]);
                if (is_default(before_[i])) {
                    struct sigaction action {};
                    action.sa_handler = handle;
                    action.sa_flags = SA_RESTART;
                    sigfillset(&action.sa_mask);
                    ::sigaction(numbers[i], &action, nullptr);
                }
            }
        }
        for (std::atomic<int>& place : wakers_) {
            int free = 0;
            if (place.compare_exchange_strong(free, waker + 1)) {
                break;
            }
        }
    }
    StopSignals(const StopSignals&) = delete;
    StopSignals& operator=(const StopSignals&) = delete;

    ~StopSignals() {
        // A duplicate of the last signal must not kill the program while it cleans up.
        std::this_thread::sleep_until(count_.debounce_end());
        const ForkGuard guard;
        for (std::atomic<int>& place : wakers_) {
            int ours = waker_ + 1;
            if (place.compare_exchange_strong(ours, 0)) {
                break;
            }
        }
        if (--users_ == 0) {
            reset();
        }
    }

    static int count() { return count_.count(); }
    int initial_count() const { return initial_count_; }

private:
    static constexpr std::array<int, 2> numbers{SIGTERM, SIGINT};

    static bool is_default(const struct sigaction& action) {
        return (action.sa_flags & SA_SIGINFO) == 0 && action.sa_handler == SIG_DFL;
    }

    // Removes our handlers. One that the program has set meanwhile stays.
    static void reset() {
        for (std::size_t i = 0; i < numbers.size(); ++i) {
            struct sigaction current {};
            ::sigaction(numbers[i], nullptr, &current);
            if (current.sa_handler == handle) {
                ::sigaction(numbers[i], &before_[i], nullptr);
            }
        }
        for (std::atomic<int>& place : wakers_) {
            place = 0;
        }
        users_ = 0;
    }

    static void handle(int number) {
        if (process_ != ::getpid()) {  // a child that has not come to reset() yet
            ::signal(number, SIG_DFL);
            ::kill(::getpid(), number);
            return;
        }
        const int error = errno;
        const bool is_fatal = count() >= 2 && number == count_.last();
        if (count_.add(number, std::chrono::steady_clock::now()) && is_fatal) {
            ::signal(number, SIG_DFL);
            ::kill(::getpid(), number);
        }
        for (const std::atomic<int>& place : wakers_) {
            if (const int waker = place; waker > 0) {
                static_cast<void>(!::write(waker - 1, "", 1));
            }
        }
        errno = error;
    }

    inline static std::atomic<pid_t> process_{0};
    inline static int users_ = 0;
    inline static std::array<struct sigaction, 2> before_{};
    inline static SignalCount count_;
    inline static std::array<std::atomic<int>, 64> wakers_{};  // each is a descriptor + 1, or 0

    const int waker_;
    int initial_count_ = 0;
};

}  // namespace jetway::detail
