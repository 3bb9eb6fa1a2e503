#include "router/services/check.h"

#include <algorithm>
#include <array>

#include "base/in_quotes.h"
#include "base/spelling.h"
#include "base/units.h"
#include "router/services/words.h"

namespace jetway::services {

namespace {

using base::Error;
using base::Result;

constexpr std::array<std::string_view, 5> kinds = {"tcp", "http", "https", "command", "off"};
constexpr std::string_view usual_path = "/health";
constexpr std::size_t max_path = 256;
constexpr std::size_t max_command = 4'096;
constexpr base::Duration least_time = std::chrono::milliseconds(10);
constexpr base::Duration greatest_time = std::chrono::hours(1);
constexpr std::uint64_t greatest_count = 1'000;

Error expected(std::string_view name, std::string_view what, std::string_view value) {
    return {"EINVAL", std::string(name) + ": expected " + std::string(what) + ", not " +
                          base::in_quotes(value.substr(0, max_path))};
}

Result<void> set_time(std::string_view name, std::string_view value, base::Duration& to) {
    const Result<base::Duration> time = base::parse_duration(value);
    if (!time || *time < least_time || *time > greatest_time) {
        return expected(name, "a duration from 10ms to 1h, such as `5s`", value);
    }
    to = *time;
    return {};
}

Result<void> set_count(std::string_view name, std::string_view value, std::uint32_t& to) {
    const Result<std::uint64_t> count = base::parse_count(value);
    if (!count || *count < 1 || *count > greatest_count) {
        return expected(name, "a whole number from 1 to 1000", value);
    }
    to = static_cast<std::uint32_t>(*count);
    return {};
}

bool is_path(std::string_view text) {
    return text.starts_with('/') && text.size() <= max_path &&
           std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c <= '~'; });
}

}  // namespace

Result<void> Check::set(std::string_view name, std::string_view value) {
    if (name == "interval" || name == "timeout") {
        return set_time(name, value, name == "interval" ? interval : timeout);
    }
    if (name == "healthy" || name == "unhealthy") {
        return set_count(name, value, name == "healthy" ? healthy : unhealthy);
    }
    const auto* const found = std::find(kinds.begin(), kinds.end(), name);
    if (found == kinds.end()) {
        return Error{"EINVAL",
                     "a check has tcp, http, https, command, off, interval, timeout, healthy and "
                     "unhealthy, not " +
                         base::in_quotes(name)};
    }
    const Kind wanted = static_cast<Kind>(found - kinds.begin());
    const bool is_flag = wanted == Kind::tcp || wanted == Kind::off;
    if (is_flag && !value.empty() && !base::parse_bool(value).value_or(false)) {
        return expected(name, "no value", value);
    }
    if (wanted == Kind::command && (value.empty() || value.size() > max_command)) {
        return expected(name, "a command for /bin/sh", value);
    }
    const bool asks_http = wanted == Kind::http || wanted == Kind::https;
    if (asks_http && value.empty()) {
        value = usual_path;
    }
    if (asks_http && !is_path(value)) {
        return expected(name, "a path such as `/health`", value);
    }
    kind = wanted;
    what = is_flag ? "" : value;
    return {};
}

std::string Check::text() const {
    std::string text(kinds[static_cast<std::size_t>(kind)]);
    return text + (what.empty() ? "" : "=" + what) +
           " interval=" + base::format_duration(interval) +
           " timeout=" + base::format_duration(timeout) + " healthy=" + std::to_string(healthy) +
           " unhealthy=" + std::to_string(unhealthy);
}

Result<Check> parse_check(std::string_view text, Check otherwise) {
    for (std::string_view word = next_part(text, " "); !word.empty(); word = next_part(text, " ")) {
        const auto [name, value] = pair_of(word, '=');
        if (name == "command") {
            return Error{"EINVAL",
                         "a command can't be set by request: write it into the deployment file"};
        }
        if (const Result<void> done = otherwise.set(name, value); !done) {
            return done.error();
        }
    }
    return otherwise;
}

}  // namespace jetway::services
