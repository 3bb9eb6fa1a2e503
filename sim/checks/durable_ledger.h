// DurableLedger: what has become of each durable message, as the programs have seen it. It keeps the
// first breach of docs/durable.md's guarantees.
#pragma once

#include <string>
#include <vector>

#include "sim/world/disk.h"
#include "sim/world/program.h"

namespace jetway::sim {

class DurableLedger {
public:
    static constexpr int always = 1'000;

    explicit DurableLedger(bool keeps_order) : keeps_order_(keeps_order) {}

    // Its handler fails so often. Returns its number.
    std::uint64_t add(int failures, bool expires);
    void on_sent(std::uint64_t number, const base::Error& error);
    void on_not_run(std::uint64_t number);
    void on_begun(const Program::Job& job, base::Instant now);
    // Returns true if this run fails.
    bool on_ended(std::uint64_t number);
    void on_handled(std::uint64_t number) { all_.at(number - 1).is_handled = true; }
    // What has begun until then may run again. With `is_failure`, that counts against the message.
    void allow_repetitions(base::Instant until, bool is_failure);
    void damage(router::outbox::Row& row);
    // Call it when no message waits.
    void check_end(const Disk& disk);

    void note(const std::string& what) { wrong_ = wrong_.empty() ? what : wrong_; }
    const std::string& wrong() const { return wrong_; }

private:
    struct Message {
        int failures = 0;
        bool expires = false;
        bool is_confirmed = false;
        bool is_denied = false;
        bool is_handled = false;
        bool is_damaged = false;
        bool is_dead = false;
        bool has_plain_run = false;
        int runs = 0;
        int failed_runs = 0;
        int excused_runs = 0;
        base::Instant begun_at{};
        std::string call_id{};
    };

    void note(std::uint64_t number, const std::string& what) {
        note("message " + std::to_string(number) + " " + what);
    }
    void check_dead_letter(router::outbox::Row row);

    bool keeps_order_;
    std::vector<Message> all_;
    std::uint64_t latest_ = 0;
    base::Instant repeats_until_{};
    int crashes_ = 0;
    std::string wrong_;
};

}  // namespace jetway::sim
