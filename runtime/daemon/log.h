// Log: writes reports to stderr, one a line: the event, then key=value pairs; or a JSON object.
// It never waits for the reader.
#pragma once

#include <memory>
#include <string>

#include "base/report.h"
#include "base/time.h"
#include "runtime/io/processes/output.h"

namespace spdlog {
class formatter;
}

namespace jetway::daemon {

class Log {
public:
    enum class Format { text, json };

    // `level`: debug, info, warn or error; anything else means info.
    Log(io::Loop& loop, Format format, const std::string& level, std::string machine);
    ~Log();
    Log(const Log&) = delete;
    Log& operator=(const Log&) = delete;

    // Writes at most 100 lines a second, and all errors. The next line has the number of those that
    // were left out.
    void write(const base::Report& report, base::Instant now);
    // Lines that came too fast, or that the reader did not take.
    std::uint64_t dropped() const { return rate_limited_ + output_.dropped(); }

private:
    void write_line(base::Report::Level level, std::string_view message);

    Format format_;
    std::string machine_;
    int lowest_level_;  // of spdlog
    bool colour_;
    std::unique_ptr<spdlog::formatter> formatter_;
    io::Output output_;
    std::uint64_t rate_limited_ = 0;
    base::Instant window_{};
    std::size_t in_window_ = 0;
    std::size_t held_back_ = 0;
};

}  // namespace jetway::daemon
