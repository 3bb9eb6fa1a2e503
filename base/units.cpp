#include "base/units.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <limits>
#include <optional>
#include <span>

#include "base/in_quotes.h"
#include "base/spelling.h"

namespace jetway::base {
namespace {

struct Unit {
    std::string_view name;
    std::uint64_t factor;
};

// Sorted by size.
constexpr std::array<Unit, 6> duration_units{{{"ns", 1},
                                              {"us", 1'000},
                                              {"ms", 1'000'000},
                                              {"s", 1'000'000'000},
                                              {"m", 60'000'000'000},
                                              {"h", 3'600'000'000'000}}};
constexpr std::array<Unit, 4> size_units{
    {{"B", 1}, {"KiB", 1U << 10U}, {"MiB", 1U << 20U}, {"GiB", 1U << 30U}}};

// Units that are read, but never written.
constexpr std::array<Unit, 16> duration_aliases{{{"usec", 1'000},
                                                 {"µs", 1'000},
                                                 {"msec", 1'000'000},
                                                 {"sec", 1'000'000'000},
                                                 {"secs", 1'000'000'000},
                                                 {"second", 1'000'000'000},
                                                 {"seconds", 1'000'000'000},
                                                 {"min", 60'000'000'000},
                                                 {"mins", 60'000'000'000},
                                                 {"minute", 60'000'000'000},
                                                 {"minutes", 60'000'000'000},
                                                 {"hour", 3'600'000'000'000},
                                                 {"hours", 3'600'000'000'000},
                                                 {"d", 86'400'000'000'000},
                                                 {"day", 86'400'000'000'000},
                                                 {"days", 86'400'000'000'000}}};
constexpr std::array<Unit, 6> size_aliases{{{"kB", 1'000},
                                            {"MB", 1'000'000},
                                            {"GB", 1'000'000'000},
                                            {"Ki", 1U << 10U},
                                            {"Mi", 1U << 20U},
                                            {"Gi", 1U << 30U}}};

struct Family {
    std::string_view expected;
    std::span<const Unit> units;
    std::span<const Unit> aliases;
    std::uint64_t max;
};

const Family durations{"a duration such as `5s` or `20ms`", duration_units, duration_aliases,
                       std::numeric_limits<std::int64_t>::max()};
const Family sizes{"a size such as `16MiB`, `8KiB` or `512B`", size_units, size_aliases,
                   std::numeric_limits<std::uint64_t>::max()};

Error bad(std::string detail) {
    return {"bad-config", std::move(detail)};
}

const Unit* find_unit(const Family& family, std::string_view written) {
    const std::string name = lower_case(written);
    for (const std::span<const Unit> units : {family.units, family.aliases}) {
        for (const Unit& unit : units) {
            if (lower_case(unit.name) == name) {
                return &unit;
            }
        }
    }
    return nullptr;
}

// One number with its unit. `1m30s` has two terms.
struct Term {
    std::string_view whole;
    std::string_view fraction;  // the digits after the point
    std::string_view unit;
};

// Removes the first term of `text`, and the blanks between it and the next one.
Term take_term(std::string_view& text) {
    const auto take = [&text](std::size_t length) {
        const std::string_view taken = text.substr(0, length);
        text.remove_prefix(taken.size());
        return taken;
    };
    Term term;
    term.whole = take(text.find_first_not_of("0123456789"));
    if (text.starts_with('.')) {
        take(1);
        term.fraction = take(text.find_first_not_of("0123456789"));
    }
    take(text.find_first_not_of(' '));
    term.unit = take(text.find_first_of("0123456789 "));
    if (const std::size_t next = text.find_first_not_of(' '); next != std::string_view::npos) {
        take(next);
    }
    return term;
}

// Nothing if the value is above `max`. It uses integers only, so that `0.3s` is exactly 300ms.
std::optional<std::uint64_t> term_value(const Term& term, const Unit& unit, std::uint64_t max) {
    std::uint64_t fraction = 0;
    for (auto digit = term.fraction.rbegin(); digit != term.fraction.rend(); ++digit) {
        fraction = (fraction + static_cast<std::uint64_t>(*digit - '0') * unit.factor) / 10;
    }
    const auto whole = parse_count(term.whole.empty() ? "0" : term.whole);
    if (!whole || fraction > max || *whole > (max - fraction) / unit.factor) {
        return std::nullopt;
    }
    return *whole * unit.factor + fraction;
}

// Completes "expected …" for a text whose term has no known unit.
std::string unit_hint(const Family& family, std::string_view text, const Term& term) {
    if (term.unit.empty()) {
        return ": " + in_quotes(text) + " has no unit";
    }
    if (term.unit == ",") {
        return ": " + in_quotes(text) + " has a comma; write a fraction with a point";
    }
    if (const std::string unit = lower_case(term.unit);
        &family == &durations &&
        (unit.starts_with('w') || unit.starts_with('y') || unit.starts_with("mo"))) {
        return ", not " + in_quotes(text) + ": the largest unit is `d`, as in `14d`";
    }
    // Programs disagree on whether `16M` is decimal or binary.
    const Unit* binary = find_unit(family, std::string(term.unit) + "iB");
    if (binary != nullptr && text.ends_with(term.unit)) {
        const std::string number(text.substr(0, text.size() - term.unit.size()));
        return ": did you mean " + in_quotes(number + std::string(binary->name)) + "?";
    }
    return ", not " + in_quotes(text);
}

// The sum of the terms. Each must have a smaller unit than the one before.
Result<std::uint64_t> parse(const Family& family, std::string_view text) {
    const std::string expected = "expected " + std::string(family.expected);
    std::uint64_t sum = 0;
    const Unit* previous = nullptr;
    for (std::string_view rest = text; previous == nullptr || !rest.empty();) {
        const Term term = take_term(rest);
        if (term.whole.empty() && term.fraction.empty()) {
            return bad(expected + ", not " + in_quotes(text));
        }
        const Unit* unit = find_unit(family, term.unit);
        if (unit == nullptr) {
            return bad(expected + unit_hint(family, text, term));
        }
        if (previous != nullptr && unit->factor >= previous->factor) {
            return bad(expected + ", with larger units first, not " + in_quotes(text));
        }
        const std::optional<std::uint64_t> value = term_value(term, *unit, family.max - sum);
        if (!value) {
            return bad(expected + ": " + in_quotes(text) + " is too large");
        }
        sum += *value;
        previous = unit;
    }
    return sum;
}

std::string shortest(const Family& family, std::uint64_t value) {
    const Unit* best = &family.units.front();
    for (const Unit& unit : family.units) {
        if (value != 0 && value % unit.factor == 0) {
            best = &unit;
        }
    }
    return std::to_string(value / best->factor) + std::string(best->name);
}

}  // namespace

Result<std::uint64_t> parse_count(std::string_view text) {
    std::uint64_t value = 0;
    const char* end = text.data() + text.size();
    const auto [stopped, error] = std::from_chars(text.data(), end, value);
    if (error == std::errc::result_out_of_range) {
        return bad("expected a whole number: " + in_quotes(text) + " is too large");
    }
    if (error != std::errc{} || stopped != end) {
        return bad("expected a whole number, not " + in_quotes(text));
    }
    return value;
}

Result<Duration> parse_duration(std::string_view text) {
    const auto value = parse(durations, text);
    if (!value) {
        return value.error();
    }
    return Duration(static_cast<std::int64_t>(*value));
}

std::string doubt_about_duration(std::string_view text) {
    std::string_view rest = text;
    return take_term(rest).unit == "M"
               ? in_quotes(text) + " means minutes. For months, write days, such as `90d`"
               : "";
}

Result<std::uint64_t> parse_size(std::string_view text) {
    return parse(sizes, text);
}

std::string format_duration(Duration duration) {
    if (duration == Duration::zero()) {
        return "0s";
    }
    return shortest(durations, static_cast<std::uint64_t>(duration.count()));
}

std::string format_size(std::uint64_t bytes) {
    return shortest(sizes, bytes);
}

}  // namespace jetway::base
