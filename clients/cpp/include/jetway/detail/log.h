// What the client has to say to the people who run the program.
#pragma once

#include <cstdio>
#include <deque>
#include <map>
#include <string>
#include <utility>

#include "jetway/detail/calls.h"

namespace jetway::detail {

// Writes messages to stderr, or keeps them for the program's own log function. Messages that begin alike are
// of one kind. Each kind comes at most once a second, with the number of those in between.
class Log {
public:
    using Line = std::pair<int, std::string>;

    explicit Log(bool keep) : keep_(keep) {}

    // Returns true if flush() has got a new deadline.
    bool write(int level, const std::string& message) {
        const Time now = Clock::now();
        Kind& kind = kinds_[message.substr(0, 16)];
        kind.last = {level, message};
        ++kind.count;
        if (now >= kind.next) {
            write_last(kind, now);
            return false;
        }
        return std::exchange(flush_at_, std::min(flush_at_, kind.next)) > kind.next;
    }

    // Writes what was left out and is due by `until`. Returns when to call it again.
    Time flush(Time until) {
        if (flush_at_ <= until) {
            flush_at_ = Time::max();
            for (auto& [name, kind] : kinds_) {
                if (kind.count > 0 && kind.next <= until) {
                    write_last(kind, Clock::now());
                } else if (kind.count > 0) {
                    flush_at_ = std::min(flush_at_, kind.next);
                }
            }
        }
        return flush_at_;
    }

    bool has_lines() const { return !lines_.empty(); }
    std::deque<Line> take() { return std::exchange(lines_, {}); }

private:
    static constexpr std::size_t most_lines = 1000;

    struct Kind {
        Time next{};
        Line last;
        int count = 0;  // that are not written yet
    };

    void write_last(Kind& kind, Time now) {
        auto [level, text] = std::exchange(kind.last, {});
        kind.next = now + std::chrono::seconds(1);
        if (const int others = std::exchange(kind.count, 0) - 1; others > 0) {
            text += " (and " + std::to_string(others) + " like this before)";
        }
        if (!keep_) {
            if (level <= 4) {
                std::fprintf(stderr, "jetway: %s\n", text.c_str());
            }
        } else if (lines_.size() < most_lines) {
            lines_.emplace_back(level, std::move(text));
        }
    }

    const bool keep_;
    Time flush_at_ = Time::max();
    std::map<std::string, Kind> kinds_;
    std::deque<Line> lines_;
};

}  // namespace jetway::detail
