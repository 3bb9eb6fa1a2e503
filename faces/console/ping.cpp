#include "faces/console/ping.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "envelope/address.h"
#include "faces/console/checks.h"
#include "faces/console/commands.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"

namespace jetway::console {

bool Pong::add(const envelope::Json& report) {
    constexpr std::size_t longest_way = 256;  // a frame counts its hops in a byte
    if (way.size() < longest_way) {
        way.push_back(report);
    }
    // Hops are counted down on the way, so the first router reports the highest number.
    const std::uint64_t left = number_at(report, "hopsLeft");
    if (via.empty() || left > most_hops_left) {
        via = text_at(report, "to");
        most_hops_left = left;
    }
    const std::string reason = text_at(report, "reason");
    if (reason == "delivered") {
        machine = text_at(report, "machineId");
        // A relay's report comes later than this one if the relay must first open a tunnel.
        hops = std::max(hops, most_hops_left - left);
        return true;
    }
    hops += reason == "forwarded" ? 1U : 0U;
    return false;
}

std::string Pong::text(const std::string& destination) const {
    const std::string_view service = envelope::split_address(destination).service;
    return printable("pong from " + envelope::make_address(service, machine) + " via " + via +
                     " (" + format_plural(hops, "hop") + ") " + format_milliseconds(round_trip));
}

std::string PingSummary::text() const {
    std::string line = std::to_string(sent) + " sent, " + std::to_string(answered) + " answered";
    if (answered > 0) {
        const auto bare = [](base::Duration duration) {
            const std::string with_unit = format_milliseconds(duration);
            return with_unit.substr(0, with_unit.find(' '));
        };
        line += ", min/avg/max " + bare(min) + "/" + bare(mean) + "/" + bare(max) + " ms";
    }
    return line;
}

envelope::Json PingSummary::json(const std::string& destination) const {
    envelope::Json object{{"schema", "jetway.ping/1"},
                          {"destination", destination},
                          {"sent", sent},
                          {"answered", answered}};
    if (answered > 0) {
        object["machineId"] = last.machine;
        object["via"] = last.via;
        object["hops"] = last.hops;
        object["minMicroseconds"] = base::to_microseconds(min);
        object["avgMicroseconds"] = base::to_microseconds(mean);
        object["maxMicroseconds"] = base::to_microseconds(max);
        object["way"] = last.way;
    }
    return object;
}

PingSummary summarize(const std::vector<Pong>& pongs, std::uint64_t sent) {
    PingSummary summary;
    summary.sent = sent;
    summary.answered = pongs.size();
    if (pongs.empty()) {
        return summary;
    }
    summary.last = pongs.back();
    summary.min = base::Duration::max();
    base::Duration sum{};
    for (const Pong& pong : pongs) {
        summary.min = std::min(summary.min, pong.round_trip);
        summary.max = std::max(summary.max, pong.round_trip);
        sum += pong.round_trip;
    }
    summary.mean = sum / static_cast<std::int64_t>(pongs.size());
    return summary;
}

namespace {

constexpr std::uint64_t most_pings = 1'000'000;
struct PingOptions {
    std::string destination;
    std::uint64_t count = 4;
    base::Duration interval = std::chrono::milliseconds(200);  // from an answer to the next ping
    bool json = false;
};

class PingCommand final : public Command {
public:
    explicit PingCommand(PingOptions options) : options_(std::move(options)) {}

    void start(Host& host) override {
        if (host.machine() != host.home()) {
            host.fail("ping " + options_.destination,
                      {"usage", "a ping starts at " + host.home() +
                                    ", where this terminal is: type `at` first"});
            return;
        }
        send(host);
    }

    void on_answer(Host& host, std::uint64_t id,
                   const base::Result<envelope::Json>& answer) override {
        if (!answer) {
            last_error_ = answer.error().code;
            if (!options_.json) {
                host.complain("no pong from " + options_.destination, answer.error());
            }
        } else {
            const bool last = pong_.add(*answer);
            pong_.round_trip = host.now() - sent_at_;
            if (!last) {
                return;
            }
            if (!options_.json) {
                host.print(pong_.text(options_.destination) + "\n");
            }
            pongs_.push_back(std::move(pong_));
        }
        host.forget(id);
        if (sent_ < options_.count) {
            next_ = host.now() + options_.interval;
            return;
        }
        const PingSummary summary = summarize(pongs_, options_.count);
        host.print(
            (options_.json ? json_line(summary.json(options_.destination)) : summary.text()) +
            "\n");
        host.finish(pongs_.empty()                   ? std::string_view(last_error_)
                    : pongs_.size() < options_.count ? "incomplete"
                                                     : "");
    }

    void on_time(Host& host) override { send(host); }
    base::Instant wake_at() const override { return next_; }

private:
    void send(Host& host) {
        next_ = base::never;
        pong_ = {};
        ++sent_;
        sent_at_ = host.now();
        host.ask({.name = "ping",
                  .args = {{"destination", options_.destination}},
                  .machine = host.home(),
                  .many = true});
    }

    PingOptions options_;
    std::uint64_t sent_ = 0;
    base::Instant sent_at_{};
    base::Instant next_ = base::never;
    Pong pong_;
    std::vector<Pong> pongs_;
    std::string last_error_;
};

}  // namespace

CommandPtr make_json_ping(std::string destination) {
    return std::make_unique<PingCommand>(
        PingOptions{.destination = std::move(destination), .count = 1, .json = true});
}

Made make_ping(const Words& words) {
    PingOptions options{.destination = words.word(0), .json = words.has("--json")};
    const std::string count = words.has("--count") ? words.value("--count") : words.word(1);
    for (const base::Result<void>& read :
         {check_one_machine(options.destination, "ping"),
          read_number(count, "pings", 1, most_pings, options.count),
          read_duration(words.value("--interval"), options.interval)}) {
        if (!read) {
            return read.error();
        }
    }
    return CommandPtr(std::make_unique<PingCommand>(std::move(options)));
}

}  // namespace jetway::console
