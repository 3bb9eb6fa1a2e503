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

constexpr std::array<std::string_view, 7> kinds = {"tcp", "http",     "https", "command",
                                                   "off", "postgres", "redis"};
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

// `none` clears a value that the check has inherited.
Result<void> set_port_or_status(std::string_view name, std::string_view value, std::uint16_t& to) {
    const Result<std::uint64_t> parsed = base::parse_count(value);
    const std::uint64_t number = parsed ? *parsed : 0;
    if (base::lower_case(value) != "none" && (number == 0 || number > UINT16_MAX)) {
        return expected(name,
                        name == "port" ? "a port from 1 to 65535"
                                       : "an HTTP status or an exit status other than 0",
                        value);
    }
    to = static_cast<std::uint16_t>(number);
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
    if (name == "port" || name == "standby") {
        return set_port_or_status(name, value, name == "port" ? port : standby);
    }
    if (name == "on_demotion") {
        const std::string choice = base::lower_case(value);
        if (choice != "keep" && choice != "close") {
            return expected(name, "`keep` or `close`", value);
        }
        closes_on_demotion = choice == "close";
        return {};
    }
    const auto* const found = std::find(kinds.begin(), kinds.end(), name);
    if (found == kinds.end()) {
        return Error{"EINVAL",
                     "a check has tcp, http, https, command, postgres, redis, off, port, standby, "
                     "on_demotion, interval, timeout, healthy and unhealthy, not " +
                         base::in_quotes(name)};
    }
    const Kind wanted = static_cast<Kind>(found - kinds.begin());
    const bool is_flag = wanted == Kind::tcp || wanted == Kind::off || wanted == Kind::redis ||
                         (wanted == Kind::postgres && !is_path(value));
    if (is_flag && !value.empty() && !base::parse_bool(value).value_or(false)) {
        return expected(name,
                        wanted == Kind::postgres ? "no value, or a folder such as `/run/postgresql`"
                                                 : "no value",
                        value);
    }
    if (wanted == Kind::command && (value.empty() || value.size() > max_command)) {
        return expected(name, "a command for /bin/sh", value);
    }
    const bool takes_path = wanted == Kind::http || wanted == Kind::https;
    if (takes_path && value.empty()) {
        value = usual_path;
    }
    if (takes_path && !is_path(value)) {
        return expected(name, "a path such as `/health`", value);
    }
    kind = wanted;
    what = is_flag ? "" : value;
    return {};
}

Result<void> Check::validate() const {
    const bool is_possible_status =
        asks_http() ? standby >= 200 && standby <= 599 : kind == Kind::command && standby <= 255;
    if (standby != 0 && !is_possible_status) {
        return expected("standby", "200 to 599 with `http` or `https`, or 1 to 255 with `command`",
                        std::to_string(standby));
    }
    if (port != 0 && !asks_http() && kind != Kind::postgres && kind != Kind::redis) {
        return Error{"EINVAL", "`port` needs `http`, `https`, `postgres` or `redis`"};
    }
    if (closes_on_demotion && !asks_role()) {
        return Error{"EINVAL", "`on_demotion` needs `postgres`, `redis` or `standby`"};
    }
    return {};
}

std::string Check::text() const {
    std::string text(kinds[static_cast<std::size_t>(kind)]);
    return text + (what.empty() ? "" : "=" + what) +
           (port == 0 ? "" : " port=" + std::to_string(port)) +
           (standby == 0 ? "" : " standby=" + std::to_string(standby)) +
           (closes_on_demotion ? " on_demotion=close" : "") +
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
    if (const Result<void> valid = otherwise.validate(); !valid) {
        return valid.error();
    }
    return otherwise;
}

}  // namespace jetway::services
