// Counts how often SIGTERM and SIGINT have asked a program to stop.
#pragma once

#include <atomic>
#include <chrono>
#include <csignal>

namespace jetway::detail {

// One Ctrl-C can arrive twice: from the terminal, and from a parent such as npm or timeout(1). Some
// parents forward it as SIGTERM. Such duplicates don't count. A signal handler may call add().
class SignalCount {
public:
    using TimePoint = std::chrono::steady_clock::time_point;

    static constexpr std::chrono::milliseconds debounce_time{250};

    // Returns false for a duplicate.
    bool add(int number, TimePoint now) {
        if (is_adding_.exchange(true)) {  // two threads got a signal at the same moment
            return false;
        }
        const bool is_duplicate =
            now < debounce_end() && (number == last_ || (count_ == 1 && last_ == SIGINT));
        if (!is_duplicate) {
            last_ = number;
            debounce_end_ = (now + debounce_time).time_since_epoch().count();
            ++count_;
        }
        is_adding_ = false;
        return !is_duplicate;
    }

    void clear() {
        count_ = 0;
        last_ = 0;
        debounce_end_ = 0;
        is_adding_ = false;
    }

    int count() const { return count_; }
    int last() const { return last_; }
    TimePoint debounce_end() const { return TimePoint(TimePoint::duration(debounce_end_.load())); }

private:
    std::atomic<bool> is_adding_{false};
    std::atomic<int> count_{0};
    std::atomic<int> last_{0};
    std::atomic<TimePoint::rep> debounce_end_{0};
};

}  // namespace jetway::detail
