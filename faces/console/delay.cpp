#include "faces/console/delay.h"

#include <nlohmann/json.hpp>

#include "faces/console/fields.h"
#include "faces/console/text.h"

namespace jetway::console {

envelope::Json delay_json(std::uint64_t network_microseconds, const Account& account) {
    constexpr std::uint64_t slow_microseconds = 20'000;
    const Account::Outcomes& recent = account.recent;
    std::optional<std::uint64_t> queue = recent.mean_queue();
    if (account.waiting > account.durable) {  // the mean lags behind a queue that grows
        queue = std::max(queue.value_or(0), 1'000 * account.oldest_waiting_ms);
    }
    const std::optional<std::uint64_t> handler = recent.mean_handler();
    const std::optional<std::uint64_t> service = handler ? std::nullopt : recent.mean_response();
    const std::uint64_t longest = std::max(
        {network_microseconds, queue.value_or(0), handler.value_or(0), service.value_or(0)});
    std::string cause;
    std::string advice;
    if (longest < slow_microseconds) {
        advice = "nothing is slow";
    } else if (longest == queue) {
        cause = "queue";
        advice = queue_advice(account);
    } else if (longest == handler) {
        cause = "handler";
        advice = "make the handler faster; more instances would not shorten a call";
    } else if (longest == service) {
        cause = "service";
        advice = "look at its program, which doesn't say how much of that is its queue";
    } else {
        cause = "network";
        advice = "run an instance nearer to the caller, or check the slowest hop above";
    }
    const auto or_null = [](std::optional<std::uint64_t> time) {
        return time ? envelope::Json(*time) : envelope::Json();
    };
    return {{"networkMicroseconds", network_microseconds},
            {"queueMicroseconds", or_null(queue)},
            {"handlerMicroseconds", or_null(handler)},
            {"serviceMicroseconds", or_null(service)},
            {"calls", std::max(recent.timed, recent.answers)},
            {"waiting", account.waiting},
            {"running", account.running},
            {"cause", cause},
            {"advice", advice}};
}

std::string delay_text(const envelope::Json& delay) {
    const auto part_text = [&delay](const std::string& part) {
        const std::string key = part + "Microseconds";
        return part + " " +
               (delay[key].is_number() ? format_time(number_at(delay, key)) : "unknown");
    };
    const std::uint64_t calls = number_at(delay, "calls");
    std::string text = "a call's time: " + part_text("network") + ", " +
                       (delay["serviceMicroseconds"].is_number()
                            ? part_text("service")
                            : part_text("queue") + ", " + part_text("handler"));
    text += calls > 0 ? " (from " + format_plural(calls, "call") + " of the last minute)\n"
                      : " (no call was timed in the last minute)\n";
    if (number_at(delay, "waiting") + number_at(delay, "running") > 0) {
        text += "now: " + format_count(number_at(delay, "waiting")) + " waiting, " +
                format_count(number_at(delay, "running")) + " running\n";
    }
    if (const std::string cause = text_at(delay, "cause"); !cause.empty()) {
        text += "the " + cause + " takes longest: " + text_at(delay, "advice") + "\n";
    }
    return text;
}

}  // namespace jetway::console
