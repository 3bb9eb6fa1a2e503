#include "router/backpressure/backlogs.h"

#include <algorithm>

#include "envelope/packer.h"

namespace jetway::router {

namespace {

// A short backlog matters only to the views. A long one sets the pace of its senders.
constexpr base::Duration short_backlog_interval = std::chrono::seconds(1);
constexpr base::Duration long_backlog_interval_min = std::chrono::milliseconds(2);
constexpr base::Duration long_backlog_interval_max = std::chrono::milliseconds(100);
constexpr std::uint64_t reported_amount_max = std::uint64_t{1} << 40U;

}  // namespace

bool Backlogs::has_room(const Connection& client, std::string_view name, std::size_t bytes) const {
    using terminal::Options;
    const ClientBacklog& backlog = client.forwarding.backlog;
    const std::uint64_t excess = backlog.excess(name, options_);
    if (excess <= std::max(3 * options_.queue, options_.large_frame_room(bytes))) {
        return true;
    }
    // Small envelopes keep some room behind all that large ones may take.
    const std::size_t largest = backlog.of(name).largest;
    return !Options::is_large(bytes) && Options::is_large(largest) &&
           excess <= options_.large_frame_room(largest) + largest + options_.queue;
}

void Backlogs::on_delivered(Connection& client, const std::string& name, std::size_t bytes,
                            base::Instant now) {
    ClientBacklog& backlog = client.forwarding.backlog;
    ClientBacklog::Name& one = backlog.names[name];
    one.add(bytes);
    one.largest = std::max(one.largest, bytes);
    if (is_long(one.pending.bytes) && !backlog.is_long) {
        ask(client, now);
    } else if (!backlog.is_asked && backlog.ask_at == base::never) {
        schedule(client, now + short_backlog_interval);
    }
}

[[gnu::noinline]] bool Backlogs::count_quickly(ClientBacklog& backlog, const std::string& name,
                                               std::size_t bytes) const {
    const auto found = backlog.names.find(name);
    if (found == backlog.names.end() || (!backlog.is_asked && backlog.ask_at == base::never)) {
        return false;
    }
    const std::uint64_t sum = found->second.pending.bytes + bytes;
    if (backlog.is_asked || backlog.is_long ? sum > options_.backlog : is_long(sum)) {
        return false;
    }
    found->second.add(bytes);
    return true;
}

void Backlogs::schedule(Connection& client, base::Instant at) {
    due_.erase({std::exchange(client.forwarding.backlog.ask_at, at), client.terminal.id()});
    if (at != base::never) {
        due_.emplace(at, client.terminal.id());
    }
}

void Backlogs::ask(Connection& client, base::Instant now) {
    ClientBacklog& backlog = client.forwarding.backlog;
    schedule(client, base::never);
    if (!backlog.is_reported || client.is_handed_over || std::exchange(backlog.is_asked, true)) {
        return;
    }
    backlog.asked_at = now;
    for (auto& [name, one] : backlog.names) {
        one.when_asked = one.pending;
    }
    base::Bytes nil;
    envelope::Packer(nil).nil();
    client.terminal.send_control(envelope::Kind::backlog, nil, now);
    connections_.list_for_write(client);
}

void Backlogs::on_report(Connection& client, const envelope::BacklogReport& report,
                         base::Instant now) {
    ClientBacklog& backlog = client.forwarding.backlog;
    if (!std::exchange(backlog.is_asked, false)) {
        return;
    }
    std::map<std::string_view, ClientBacklog::Amount> reported;
    for (const envelope::WorkReport::Service& service : report.services) {
        // The name is new if its envelopes have come from the previous router.
        backlog.names[service.name].waits_since =
            now - std::chrono::milliseconds(service.oldest_ms);
        reported[service.name] = {std::min(service.bytes, reported_amount_max),
                                  std::min(service.count, reported_amount_max)};
    }
    backlog.is_deep = report.is_deep;
    backlog.is_long = false;
    std::uint64_t progress = 0;
    for (auto& [name, one] : backlog.names) {
        const ClientBacklog::Amount left = reported[name];
        const ClientBacklog::Amount before = std::exchange(one.when_asked, {});
        const std::uint64_t begun = before.bytes - std::min(before.bytes, left.bytes);
        one.pending = {one.pending.bytes - before.bytes + left.bytes,
                       one.pending.count - before.count + left.count};
        one.begun_bytes += begun;
        one.reported_bytes = left.bytes;
        one.reported_count = left.count;
        progress += begun;
        backlog.is_long = backlog.is_long || is_long(one.pending.bytes);
    }
    std::erase_if(backlog.names, [](const auto& one) { return one.second.pending.count == 0; });
    backlog.interval =
        std::clamp(progress > options_.low_mark() / 2 ? backlog.interval / 4 : backlog.interval * 2,
                   long_backlog_interval_min, long_backlog_interval_max);
    if (!backlog.names.empty()) {
        schedule(client, now + (backlog.is_long ? backlog.interval : short_backlog_interval));
    }
}

// A client that says GOODBYE has reported its discards. Without that, only a backlog that it has
// confirmed is a sign of loss, since a quick handler is always ahead of the last report.
std::vector<envelope::Discard> Backlogs::on_ended(Connection& client) {
    std::vector<envelope::Discard> lost;
    schedule(client, base::never);
    for (const auto& [name, one] : std::exchange(client.forwarding.backlog.names, {})) {
        if (client.terminal.closing_code() != "shutdown" && one.reported_bytes > 0) {
            lost.push_back({.service = name,
                            .source = {},
                            .answer_to = {},
                            .code = "link-lost",
                            .message = "the program's connection broke with this backlog",
                            .count = one.pending.count});
        }
    }
    return lost;
}

void Backlogs::on_deadline(base::Instant now) {
    while (next_deadline() <= now) {
        if (Connection* client = connections_.find(due_.extract(due_.begin()).value().second)) {
            ask(*client, now);
        }
    }
}

}  // namespace jetway::router
