#include "router/services/breaker.h"

#include <algorithm>
#include <functional>

#include "base/in_quotes.h"
#include "base/units.h"
#include "router/services/candidate.h"
#include "router/services/words.h"

namespace jetway::services {

namespace {

constexpr std::uint32_t usual_errors = 5;
constexpr std::uint32_t most_times = 10;
// A trial whose result nobody has seen.
constexpr base::Duration trial_time = std::chrono::seconds(30);

}  // namespace

std::string BreakerRules::text() const {
    return on() ? "errors:" + std::to_string(errors) +
                      ",interval:" + base::format_duration(interval) +
                      ",eject:" + base::format_duration(eject) +
                      ",max_ejected:" + std::to_string(max_ejected) + "%" +
                      (connections > 0 ? ",connections:" + std::to_string(connections) : "") +
                      (requests > 0 ? ",requests:" + std::to_string(requests) : "") +
                      (pending > 0 ? ",pending:" + std::to_string(pending) : "")
                : "";
}

base::Result<BreakerRules> parse_breaker(std::string_view text) {
    BreakerRules rules;
    std::string_view rest = text;
    for (std::string_view part = next_part(rest, ", "); !part.empty();
         part = next_part(rest, ", ")) {
        rules.errors = rules.on() ? rules.errors : usual_errors;
        auto [name, value] = pair_of(part, ':');
        const bool percent = name == "max_ejected" && value.ends_with('%');
        const auto count = base::parse_count(value.substr(0, value.size() - (percent ? 1U : 0U)));
        const auto time = base::parse_duration(value);
        const bool good_time =
            time && *time >= std::chrono::milliseconds(10) && *time <= std::chrono::hours(1);
        if (name == "errors" && count && *count >= 1 && *count <= 1'000) {
            rules.errors = static_cast<std::uint32_t>(*count);
        } else if (percent && count && *count <= 100) {
            rules.max_ejected = static_cast<std::uint32_t>(*count);
        } else if ((name == "connections" || name == "requests" || name == "pending") && count &&
                   *count >= 1 && *count <= 1'000'000) {
            (name == "requests"  ? rules.requests
             : name == "pending" ? rules.pending
                                 : rules.connections) = static_cast<std::uint32_t>(*count);
        } else if (name == "interval" && good_time) {
            rules.interval = *time;
        } else if (name == "eject" && good_time) {
            rules.eject = *time;
        } else {
            return base::Error{"EINVAL",
                               "a breaker is `errors:5,interval:10s,eject:30s,max_ejected:50%,"
                               "connections:100,requests:100,pending:10`, or a part of it, not " +
                                   base::in_quotes(text)};
        }
    }
    return rules;
}

std::uint64_t caller_number(std::string_view caller) {
    return std::hash<std::string_view>{}(caller) | 1U;
}

Breakers::State Breakers::state(std::uint64_t instance, base::Instant now) const {
    const auto found = instances_.find(instance);
    return found == instances_.end() || found->second.times == 0 ? State::closed
           : now < found->second.until                           ? State::open
                                                                 : State::half_open;
}

bool Breakers::blocks(std::uint64_t instance, base::Instant now) const {
    const State is = state(instance, now);
    return is == State::open ||
           (is == State::half_open && now < instances_.at(instance).trial_until);
}

bool Breakers::blocks_any(base::Instant now) const {
    return std::ranges::any_of(instances_, [&](const auto& one) { return blocks(one.first, now); });
}

void Breakers::took(std::uint64_t instance, base::Instant now) {
    if (state(instance, now) == State::half_open) {
        instances_.at(instance).trial_until = now + trial_time;
    }
}

bool Breakers::serves_another(std::uint64_t instance, std::uint64_t caller,
                              base::Instant since) const {
    const auto found = served_.find(instance);
    return found != served_.end() && std::ranges::any_of(found->second, [&](const Served& one) {
               return one.caller != 0 && one.caller != caller && one.at >= since;
           });
}

void Breakers::succeeded(std::uint64_t instance, base::Instant now, std::uint64_t caller) {
    constexpr std::size_t served_max = 4'096;
    if (caller != 0) {
        if (served_.size() >= served_max && !served_.contains(instance)) {
            served_.clear();  // instances come and go
        }
        auto& [latest, before] = served_[instance];
        before = latest.caller != caller ? latest : before;
        latest = {caller, now};
    }
    if (!empty() && state(instance, now) != State::open) {
        instances_.erase(instance);
    }
}

bool Breakers::failed(std::uint64_t instance, std::uint64_t caller, const BreakerRules& rules,
                      std::size_t known, base::Instant now) {
    if (!rules.on()) {
        instances_.clear();
        return false;
    }
    std::erase_if(instances_, [&](const auto& old) {  // nobody uses it any more
        return now > std::max(old.second.until, old.second.last) + rules.interval + rules.eject;
    });
    const State was = state(instance, now);
    Instance& one = instances_[instance];
    if (one.errors == 0 || now > one.last + rules.interval) {
        one.errors = 0;
        one.caller = caller;
        one.by_two = false;
    }
    one.last = now;
    one.errors = std::min(one.errors + 1, rules.errors);
    one.by_two = one.by_two || one.caller != caller;
    const bool trial_failed = was == State::half_open;
    const bool is_proved = one.errors >= rules.errors &&
                           (one.by_two || !serves_another(instance, caller, now - rules.interval));
    if (was == State::open || (!trial_failed && !is_proved)) {
        return false;
    }
    const auto open = static_cast<std::size_t>(std::count_if(
        instances_.begin(), instances_.end(),
        [&](const auto& other) { return other.first != instance && now < other.second.until; }));
    if (!trial_failed && (open + 1 >= known || (open + 1) * 100 > known * rules.max_ejected)) {
        return false;
    }
    one.times = std::min(one.times + 1, most_times);
    one.until = now + one.times * rules.eject;
#ifdef JETWAY_WITHOUT_CLOSING_BREAKERS  // a test build with this bug: the simulator must find it
    one.until = now + std::chrono::days(365);
#endif
    one.trial_until = {};
    ++openings_;
    return true;
}

}  // namespace jetway::services
