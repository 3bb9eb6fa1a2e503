// FileJobs: shares the slots of `jetway serve` among its FileJobs, for `--files` and for the items of a map.
//
// With `--files`, a job gives its slot back to the pool when its command starts. So the next input
// arrives meanwhile, but only after idle workers have had their turn, and only if $TMPDIR has room.
#pragma once

#include <list>

#include "cli/map/file_job.h"

namespace jetway::cli {

class FileJobs {
public:
    struct Options {
        envelope::ServiceEntry service;
        int jobs = 1;
        bool has_paths = false;
    };

    // The references are borrowed.
    FileJobs(client::Client& client, ExecPool& pool, Options options);

    // `command.on_done` answers a request that isn't streamed.
    void add(std::uint64_t number, const envelope::EnvelopeView& request, ExecPool::Job command);
    // Returns false for a job of somebody else.
    bool cancel(std::uint64_t number);
    // Gives the items back whose command hasn't begun.
    void stop();

private:
    using Phase = FileJob::Phase;

    bool on_direct_call(const envelope::EnvelopeView& request);
    int count(Phase first, Phase last) const;
    DiskBudget::State disk_state() const;
    bool has_room_for(std::uint64_t input) const;
    int wanted_slots() const;
    int affordable_slots() const;
    void start_jobs();
    void limit_kept_jobs();
    void review();

    Options options_;
    FileWorker worker_;
    std::list<FileJob> jobs_;  // the oldest first
    int slots_;
    io::Timer timer_;
};

}  // namespace jetway::cli
