// JobLedger: what has become of every job of a run in which nothing may fail.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/program.h"

namespace jetway::sim {

class JobLedger {
public:
    struct Entry {
        std::string destination;
        base::Duration length{};
        std::size_t takers = 1;  // how many handlers, or for `@*` machines, must get it
        bool has_outcome = false;

        std::map<std::uint64_t, std::uint32_t> unmarked_runs{};  // by taker
        std::uint32_t runs = 0;
        std::uint32_t outcomes = 0;
        std::uint32_t unmarked_outcomes = 0;
    };

    // Returns the job's number.
    std::uint64_t add(Entry entry);
    // Returns how long the job takes. `taker` matters only for events.
    base::Duration on_run(const Program::Job& job, std::uint64_t taker);
    void on_outcome(std::uint64_t number, const std::string& error, bool is_duplicate);
    void note_violation(const std::string& what);

    // Both are empty if all is well.
    const std::string& violation() const { return violation_; }
    std::string first_unfinished() const;

    std::size_t size() const { return entries_.size(); }

private:
    std::string name_of(std::uint64_t number) const;

    std::vector<Entry> entries_;
    std::string violation_;
};

}  // namespace jetway::sim
