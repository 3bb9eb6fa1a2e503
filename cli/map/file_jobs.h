// FileJobs: runs the command of `jetway serve` on temporary files, for `--files` and for the items of a map.
//
//     receiving ──► ready ──► running ──► sending
//
// With `--files`, a job gives its slot back to the pool when its command starts. So the next input
// arrives meanwhile, but only after idle workers have had their turn.
#pragma once

#include <map>

#include "cli/calls/exec_pool.h"
#include "cli/map/map_channel.h"
#include "cli/map/scratch_folder.h"
#include "runtime/client/service_dialler.h"

namespace jetway::cli {

class FileJobs {
public:
    struct Options {
        envelope::ServiceEntry service;
        int jobs = 1;
        bool has_paths = false;  // otherwise the files are the command's stdin and stdout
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
    enum class Phase : std::uint8_t { empty, receiving, ready, running, sending, over };
    struct Job {
        std::uint64_t number = 0;
        ExecPool::Job command{};
        bool is_streamed = false;
        bool is_item = false;  // of a map
        Phase phase = Phase::empty;
        base::Instant since{};
        std::unique_ptr<client::ServiceDialler> dialler{};
        std::unique_ptr<MapChannel> channel{};
        std::string folder{};
        std::string input_path{};
        std::string output_path{};
        std::unique_ptr<io::Descriptor> input{};
        std::optional<base::Bytes> value{};  // an item that is msgpack
        std::optional<base::Error> failure{};
        bool is_broken = false;
        bool has_said_idle = false;
    };

    void on_dialled(Job& job, base::Result<std::unique_ptr<io::Stream>> stream);
    void open_input(Job& job, const MapMessage& item);
    void on_content(Job& job, base::ByteView bytes, bool is_last);
    void on_end(Job& job);
    void break_off(Job& job, const base::Error& why);
    void start(Job& job);
    void on_exit(Job& job, const base::Result<base::Bytes>& result);
    void fail(Job& job, const base::Error& why);
    void enter(Job& job, Phase phase);
    int count(Phase first, Phase last) const;
    int wanted_slots() const;
    void review();

    client::Client& client_;
    io::Loop& loop_;
    ExecPool& pool_;
    Options options_;
    ScratchFolder scratch_;
    std::map<std::uint64_t, Job> jobs_;
    int slots_;
    base::Duration run_time_{};  // of recent commands; zero after a failure
    base::Duration receive_time_{};
    bool is_stopping_ = false;
    io::Timer timer_;
};

}  // namespace jetway::cli
