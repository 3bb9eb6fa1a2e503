#include "faces/console/account.h"

#include <nlohmann/json.hpp>

#include "faces/console/fields.h"
#include "faces/console/text.h"

namespace jetway::console {

namespace {

std::optional<std::uint64_t> mean_of(std::uint64_t sum, std::uint64_t count) {
    return count > 0 ? std::optional(sum / count) : std::nullopt;
}

}  // namespace

void Account::Outcomes::add(const envelope::Json& figures) {
    const envelope::Json& causes = object_at(figures, "errors");
    for (const auto& [cause, count] : causes.items()) {
        errors += number_at(causes, cause);
    }
    lost += number_at(causes, "lost");
    refused += number_at(causes, "refused");
    handled += number_at(figures, "handled");
    connections += number_at(figures, "connections");
    answers += number_at(figures, "answers");
    response_microseconds += number_at(figures, "responseMicroseconds");
    timed += number_at(figures, "timed");
    queue_microseconds += number_at(figures, "queueMicroseconds");
    handler_microseconds += number_at(figures, "handlerMicroseconds");
}

std::optional<std::uint64_t> Account::Outcomes::mean_queue() const {
    return mean_of(queue_microseconds, timed);
}

std::optional<std::uint64_t> Account::Outcomes::mean_handler() const {
    return mean_of(handler_microseconds, timed);
}

std::optional<std::uint64_t> Account::Outcomes::mean_response() const {
    return mean_of(response_microseconds, answers);
}

void Account::add(const envelope::Json& row) {
    total.add(row);
    recent.add(object_at(row, "recent"));
    waiting += number_at(row, "waiting");
    durable += number_at(row, "durable");
    running += number_at(row, "running");
    oldest_waiting_ms = std::max(oldest_waiting_ms, number_at(row, "oldestWaitingMs"));
    up = std::max(up, number_at(row, "up"));
    is_pool = is_pool || flag_at(row, "pool");
}

std::string format_time(std::optional<std::uint64_t> microseconds) {
    if (!microseconds) {
        return {};
    }
    const std::uint64_t tenths = (*microseconds + 50'000) / 100'000;
    if (*microseconds < 100'000) {
        return format_milliseconds(std::chrono::microseconds(*microseconds));
    }
    return *microseconds < 1'000'000 || tenths >= 600
               ? format_age(*microseconds / 1'000)
               : std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
}

std::string queue_advice(const Account& account) {
    return account.up == 0   ? account.is_pool ? "start a worker" : "start an instance"
           : account.is_pool ? "start more workers, or raise their `concurrency`"
                             : "raise the service's `concurrency`, or start more instances";
}

}  // namespace jetway::console
