#include "router/delivery/sender_reports.h"

#include <algorithm>

namespace jetway::router {

namespace {
constexpr base::Duration handled_report_interval = std::chrono::milliseconds(5);
constexpr base::Duration sender_silence = std::chrono::seconds(1);
constexpr std::size_t fates_in_report_max = 512;
constexpr std::size_t unconfirmed_report_bytes_max = std::size_t{4} << 20U;
}  // namespace

bool SenderReports::on_connected(const Connection& client) {
    const bool is_known = clients_.contains(client.client_number);
    Client& known = clients_[client.client_number];
    known.terminal = client.terminal.id();
    known.until = base::never;
    known.written = known.confirmed = 0;
    known.reads = is_known;
    known.has_outcomes = client.forwarding.flows.has_outcomes;
    if (!known.reports.empty()) {
        with_news_.insert(client.client_number);
        write_at_ = {};
    }
    return is_known;
}

void SenderReports::on_ended(std::uint64_t client, base::Instant until) {
    if (const auto found = clients_.find(client); found != clients_.end()) {
        found->second.terminal = 0;
        found->second.until = until;
        if (until == base::Instant::min()) {
            clients_.erase(found);
        }
    }
}

void SenderReports::drop_oldest(Client& client) {
    client.bytes -= client.reports.front().size();
    client.reports.pop_front();
    client.written -= client.written > 0 ? 1U : 0U;
    ++client.confirmed;
}

void SenderReports::on_confirmed(std::uint64_t client, std::uint64_t reports_read) {
    const auto found = clients_.find(client);
    if (found != clients_.end() && !std::exchange(found->second.reads, true) &&
        with_news_.contains(client)) {
        write_at_ = {};
    }
    while (found != clients_.end() && found->second.confirmed < reports_read &&
           found->second.written > 0) {
        drop_oldest(found->second);
    }
}

void SenderReports::add(std::uint64_t client, const envelope::Fate& fate, base::Instant now) {
    const auto found = clients_.find(client);
    if (found == clients_.end() ||
        (fate.kind == envelope::Fate::Kind::queued && !found->second.has_outcomes)) {
        return;
    }
    std::vector<envelope::Fate>& news = found->second.news;
    if (news.empty()) {
        with_news_.insert(client);
    }
    found->second.reads = found->second.reads || fate.has_error();
    if (news.empty() || !news.back().extend(fate)) {
        news.push_back(fate);
    }
    const base::Instant spaced = std::max(now, found->second.written_at + handled_report_interval);
    write_at_ = std::min(write_at_, fate.is_urgent() ? now : spaced);
}

void SenderReports::hurry(std::uint64_t client, base::Instant now) {
    if (const auto found = clients_.find(client); found != clients_.end()) {
        found->second.reads = true;
        write_at_ = now;
    }
}

// A TCP port can be forwarded to the Unix socket. Only a cut frame then shows that more is on its way.
base::Instant SenderReports::earliest_report(const Client& client) const {
    Connection* connection = client.reads ? nullptr : connections_.find(client.terminal);
    if (connection == nullptr || connection->terminal.counters().pings > 0) {
        return base::Instant::min();
    }
    const bool is_local = connection->arrival.user || connection->arrival.in_process;
    return is_local && connection->terminal.unfinished() == 0
               ? base::Instant::min()
               : connection->forwarding.last_envelope + sender_silence;
}

void SenderReports::write_to(Client& client, base::Instant now) {
    client.reads = true;
    client.written_at = now;
    const std::span<const envelope::Fate> news = client.news;
    for (std::size_t at = 0; at < news.size(); at += fates_in_report_max) {
        base::Bytes& report = client.reports.emplace_back();
        envelope::append_fates(report,
                               news.subspan(at, std::min(fates_in_report_max, news.size() - at)));
        client.bytes += report.size();
    }
    client.news = {};
    Connection* connection = connections_.find(client.terminal);
    for (; connection != nullptr && connection->terminal.up() &&
           client.written < client.reports.size();
         ++client.written) {
        connection->terminal.send_control(envelope::Kind::settled, client.reports[client.written],
                                          now);
        connections_.list_for_write(*connection);
    }
    // Nothing new comes from a client that is away, so its unwritten reports have a bound, too.
    while (client.bytes > unconfirmed_report_bytes_max && client.written > 0) {
        drop_oldest(client);
    }
}

void SenderReports::write_all(base::Instant now) {
    for (auto& [number, client] : clients_) {
        client.reads = true;
    }
    write(now);
}

void SenderReports::write(base::Instant now) {
    write_at_ = base::never;
    for (const std::uint64_t number : std::exchange(with_news_, {})) {
        const auto found = clients_.find(number);
        if (found == clients_.end()) {
            continue;
        }
        if (const base::Instant at = earliest_report(found->second); at > now) {
            with_news_.insert(number);
            write_at_ = std::min(write_at_, at);
        } else {
            write_to(found->second, now);
        }
    }
}

base::Instant SenderReports::expire(base::Instant now) {
    std::erase_if(clients_, [now](const auto& one) { return one.second.until <= now; });
    base::Instant next = base::never;
    for (const auto& [number, client] : clients_) {
        next = std::min(next, client.until);
    }
    return std::max(next, now + std::chrono::seconds(1));
}

SenderReports::Stored SenderReports::store(base::Instant now) {
    write_all(now);
    Stored all;
    for (const auto& [number, client] : clients_) {
        all[number].assign(client.reports.begin(), client.reports.end());
    }
    return all;
}

void SenderReports::restore(std::uint64_t client, std::vector<base::Bytes> reports,
                            base::Instant until) {
    Client& known = clients_[client];
    known.until = until;
    for (base::Bytes& report : reports) {
        known.bytes += report.size();
        known.reports.push_back(std::move(report));
    }
}

}  // namespace jetway::router
