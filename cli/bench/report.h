// The results of `jetway bench`, as text and as JSON (`jetway.bench/1`), with the CPU time that
// routers and processes used.
#pragma once

#include <sys/types.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "cli/bench/load.h"
#include "cli/bench/socket.h"
#include "envelope/json.h"
#include "runtime/client/client.h"

namespace jetway::cli {

struct CpuUse {
    std::string who;  // a machine, or "pid 123"
    std::uint64_t microseconds = 0;
};

// Measures the CPU time that routers and processes use during a load.
class CpuMeter {
public:
    // Adds a router, which is asked for its status. The same machine is added only once.
    base::Result<void> add_router(const io::Endpoint& at, base::Duration timeout);

    // Adds a process of this host.
    base::Result<void> add_process(pid_t pid);

    base::Result<void> start(base::Duration timeout);
    // Returns what each has used since start().
    base::Result<std::vector<CpuUse>> stop(base::Duration timeout);

private:
    base::Result<std::vector<CpuUse>> read(base::Duration timeout);

    client::Runtime runtime_;
    std::vector<std::unique_ptr<client::Client>> routers_;
    std::vector<pid_t> processes_;
    std::vector<CpuUse> before_;
};

struct ThroughputResult {
    Throughput load;
    std::vector<CpuUse> cpu;
};

struct RequestsResult {
    RoundTrips load;
    std::vector<CpuUse> cpu;
    std::uint64_t outstanding = 1;
};

struct BenchReport {
    std::string from;         // the sender's address
    std::string to;           // the receiver's address
    std::string destination;  // where the sender sent to
    std::size_t size = 0;     // bytes of data in each message
    std::optional<ThroughputResult> throughput;
    std::optional<RequestsResult> requests;

    envelope::Json json() const;
    std::string text() const;

    // Every message has arrived once.
    bool complete() const;
    bool any_lost() const;
};

}  // namespace jetway::cli
