#include "router/pools/sent_wants.h"

#include <algorithm>
#include <utility>

namespace jetway::router {

namespace {

// A job first asks a few machines, and more of them while it waits.
constexpr std::size_t first_fan_out = 4;
constexpr base::Duration fan_out_interval = std::chrono::milliseconds(20);
constexpr base::Duration want_interval = std::chrono::seconds(1);
// Each want is repeated within so many intervals, so it outlives the loss of one repetition.
constexpr std::size_t want_intervals_max = 25;
constexpr base::Duration starvation_timeout = std::chrono::seconds(2);
// New ages cost at most one notice in this time, however large the pool is.
constexpr base::Duration age_notice_interval = std::chrono::milliseconds(10);
// A grant that comes this long after the want may have expired, and the want with it.
constexpr base::Duration late_grant_age = std::chrono::seconds(4);

}  // namespace

void SentWants::on_grant_used(const std::string& machine, base::Instant now) {
    served_at_ = now;
    if (const auto found = sent_.find(machine); found != sent_.end()) {
        found->second.jobs -= std::min<std::uint64_t>(found->second.jobs, 1);
        granters_.push_back(machine);
    }
}

void SentWants::set_full(const std::string& machine, bool is_full) {
    if (const auto found = sent_.find(machine); found != sent_.end()) {
        found->second.is_full = is_full;
    }
}

void SentWants::forget(const std::string& machine) {
    sent_.erase(machine);
    asked_ = 0;
}

void SentWants::on_machines_changed(const Machines& machines) {
    std::map<std::string, Sent> before = std::exchange(sent_, {});
    for (const MachineEntry* machine : machines) {
        auto node = before.extract(machine->name);
        if (node && node.mapped().incarnation == machine->incarnation()) {
            sent_.insert(std::move(node));
        }
    }
    asked_ = 0;
}

void SentWants::send(const std::string& machine, Sent& sent, std::uint64_t jobs,
                     base::Instant now) {
    sent.jobs = jobs;
    sent.at = now;
    sent.oldest = oldest_;
    due_.push_back({machine, jobs});
}

void SentWants::fan_out(const Machines& machines, std::uint64_t jobs, base::Instant now) {
    if (fan_out_ == 0 || now >= ask_more_at_) {
        fan_out_ = std::max(first_fan_out, 4 * fan_out_);
        ask_more_at_ = base::never;
    }
    if (fan_out_ < machines.size()) {
        ask_more_at_ = std::min(ask_more_at_, now + fan_out_interval);
    }
    for (; asked_ < std::min(fan_out_, machines.size()); ++asked_) {
        const MachineEntry& machine = *machines[asked_];
        if (!machine.self && !sent_.contains(machine.name)) {
            Sent& sent = sent_[machine.name];
            sent = {.incarnation = machine.incarnation()};
            send(machine.name, sent, jobs, now);
        }
    }
}

// Repeats the oldest wants.
void SentWants::repeat(std::uint64_t jobs, base::Instant now) {
    std::vector<std::pair<base::Instant, std::string>> by_age;
    by_age.reserve(sent_.size());
    for (const auto& [machine, sent] : sent_) {
        by_age.emplace_back(sent.at, machine);
    }
    std::ranges::sort(by_age);
    const std::size_t count = std::max(first_fan_out, by_age.size() / want_intervals_max + 1);
    for (std::size_t i = 0; i < std::min(count, by_age.size()); ++i) {
        const std::string& machine = by_age[i].second;
        send(machine, sent_.at(machine), jobs, now);
        due_.back().is_urgent = i < first_fan_out && now - served_at_ >= starvation_timeout;
    }
}

void SentWants::update_ages(std::uint64_t jobs, base::Instant now) {
    if (updated_oldest_ == oldest_ || now < update_ages_at_) {
        return;
    }
    updated_oldest_ = oldest_;
    update_ages_at_ = now;
    for (auto& [machine, sent] : sent_) {
        if (sent.oldest != oldest_) {
            send(machine, sent, jobs, now);
            update_ages_at_ += age_notice_interval;
        }
    }
}

std::vector<SentWants::Notice> SentWants::turn(const Machines& machines, std::uint64_t jobs,
                                               base::Instant now) {
    for (const std::string& machine : std::exchange(granters_, {})) {
        const auto found = sent_.find(machine);
        if (found == sent_.end()) {
            continue;
        }
        // Saying it again at each doubling lets a machine with many free slots fill them at once.
        Sent& sent = found->second;
        if (jobs > 0 && (2 * sent.jobs <= jobs || now - sent.at >= late_grant_age)) {
            send(machine, sent, jobs, now);
        } else if (sent.jobs == 0) {
            sent_.erase(found);
        }
    }
    // The wants stay for a moment, because a busy caller's queue often runs empty.
    if (jobs == 0) {
        fan_out_ = asked_ = 0;
        withdraw_at_ = std::min(withdraw_at_, now + want_interval);
        return now >= withdraw_at_ || sent_.empty() ? withdraw() : std::vector<Notice>{};
    }
    withdraw_at_ = base::never;
    served_at_ = fan_out_ == 0 ? now : served_at_;
    if (now >= repeat_at_) {
        repeat(jobs, now);
        repeat_at_ = base::never;
    }
    repeat_at_ = std::min(repeat_at_, now + want_interval);
    fan_out(machines, jobs, now);
    update_ages(jobs, now);
    return std::exchange(due_, {});
}

std::vector<SentWants::Notice> SentWants::withdraw() {
    std::vector<Notice> notices;
    notices.reserve(sent_.size());
    for (const auto& [machine, sent] : sent_) {
        notices.push_back({machine, 0});
    }
    *this = {};
    return notices;
}

base::Instant SentWants::next_deadline() const {
    const base::Instant update_at = updated_oldest_ == oldest_ ? base::never : update_ages_at_;
    return fan_out_ == 0 ? withdraw_at_ : std::min({ask_more_at_, repeat_at_, update_at});
}

}  // namespace jetway::router
