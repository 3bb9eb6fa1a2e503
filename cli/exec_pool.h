// ExecPool: runs a shell command for each job. Its owner limits how many run at once.
//
// A command that exceeds its time limit is killed. ~ExecPool kills all commands without calling
// on_done.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "runtime/io/process.h"
#include "runtime/io/timer.h"

namespace jetway::cli {

struct ExecOptions {
    std::string command;  // for /bin/sh -c
    base::Duration time_limit = std::chrono::seconds(30);
    std::size_t output_limit = std::size_t{15} << 20U;  // bytes; a frame is 16 MiB
};

class ExecPool {
public:
    // Gets the output, or the error `failed` or `timeout`.
    using OnDone = std::function<void(base::Result<base::Bytes>)>;

    struct Job {
        base::Bytes input;
        std::vector<std::pair<std::string, std::string>> environment;
        OnDone on_done;
    };

    ExecPool(io::Loop& loop, ExecOptions options);
    ~ExecPool();
    ExecPool(const ExecPool&) = delete;
    ExecPool& operator=(const ExecPool&) = delete;

    void start(Job job);

private:
    struct Running {
        OnDone on_done;
        bool timed_out = false;
        std::unique_ptr<io::Process> process;
        std::unique_ptr<io::Timer> limit;
    };

    void finished(std::uint64_t number, int status, int signal);
    base::Result<base::Bytes> outcome(const Running& job, int status, int signal) const;

    io::Loop& loop_;
    ExecOptions options_;
    std::uint64_t next_ = 1;
    std::map<std::uint64_t, Running> running_;
};

}  // namespace jetway::cli
