#include "sim/job_ledger.h"

namespace jetway::sim {

std::uint64_t JobLedger::add(Entry entry) {
    entries_.push_back(std::move(entry));
    return entries_.size();
}

std::string JobLedger::name_of(std::uint64_t number) const {
    return "job " + std::to_string(number) + " to " + entries_.at(number - 1).destination;
}

void JobLedger::note_violation(const std::string& what) {
    if (violation_.empty()) {
        violation_ = what;
    }
}

base::Duration JobLedger::on_run(const Program::Job& job, std::uint64_t taker) {
    Entry& entry = entries_.at(job.number - 1);
    std::uint32_t& unmarked = entry.unmarked_runs[entry.destination.ends_with('*') ? taker : 0];
    ++entry.runs;
    if (!job.is_duplicate && ++unmarked > 1) {
        note_violation(name_of(job.number) + " runs twice, and is not marked");
    }
    return entry.length;
}

void JobLedger::on_outcome(std::uint64_t number, const std::string& error, bool is_duplicate) {
    Entry& entry = entries_.at(number - 1);
    ++entry.outcomes;
    if (!error.empty()) {
        note_violation(name_of(number) + " fails: " + error);
    } else if (!is_duplicate && ++entry.unmarked_outcomes > 1) {
        note_violation(name_of(number) + " has two outcomes");
    }
}

std::string JobLedger::first_unfinished() const {
    for (std::uint64_t number = 1; number <= entries_.size(); ++number) {
        const Entry& entry = entries_[number - 1];
        if (entry.unmarked_runs.size() < entry.takers) {
            return name_of(number) + " has reached " + std::to_string(entry.unmarked_runs.size()) +
                   " of " + std::to_string(entry.takers) + " handlers, and nobody was told";
        }
        if (entry.has_outcome && entry.outcomes == 0) {
            return name_of(number) + " has run, and has no outcome";
        }
    }
    return {};
}

}  // namespace jetway::sim
