// RouterGroup: runs the routers of a deployment as processes of this host, for `jetway up`. Their
// logs go to stderr, each line with its machine. A process that ends by itself is reported by
// take_ended(). The others go on, and it can be started again.
//
//     start ──► running ──stop──► stopping ──exited──► ended ──start──► running
//                  │                 └──after `grace`──► SIGKILL          ▲
//                  └────────exits by itself──► ended, reported────────────┘
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"
#include "runtime/client/runtime.h"
#include "runtime/io/processes/orphan_reaper.h"
#include "runtime/io/processes/process.h"

namespace jetway::cli {

class RouterGroup {
public:
    struct Member {
        std::string machine;
        std::string socket;
        std::vector<std::string> args;  // the command line
        std::string part = "router";    // or `ingress`, which has no socket
    };

    // A process that nobody told to stop.
    struct Ended {
        std::string machine;
        std::string what;  // "the router of machine-a ended by itself, with exit code 3"
    };

    // `json`: the logs are JSON, which contains the machine already.
    RouterGroup(client::Runtime& runtime, bool json, bool colour);
    ~RouterGroup();
    RouterGroup(const RouterGroup&) = delete;
    RouterGroup& operator=(const RouterGroup&) = delete;

    // The member must not run.
    base::Result<void> start(const Member& member);
    bool runs(const Member& member) const;

    // The processes of this machine, or of all machines.
    std::size_t running(const std::string& machine = {}) const;
    // Stops them. Blocking.
    void stop(base::Duration grace, const std::string& machine = {});

    bool any_ended() const { return !ended_.empty(); }
    // Those that have ended since the last call.
    std::vector<Ended> take_ended() { return std::exchange(ended_, {}); }

private:
    using Key = std::pair<std::string, std::string>;  // machine and part

    struct Running {
        std::unique_ptr<io::Process> process;
        bool stopping = false;
    };

    void on_line(const std::string& machine, std::string_view line) const;
    void on_exit(const Key& which, int status, int signal);
    void signal_all(int number, const std::string& machine);

    client::Runtime& runtime_;
    io::OrphanReaper orphans_{runtime_.loop()};
    bool json_;
    bool colour_;
    std::size_t longest_name_ = 0;
    std::map<Key, Running> processes_;
    std::vector<Ended> ended_;
};

// "machine-a | ...". JSON lines stay as they are.
std::string name_line(std::string_view machine, std::string_view line, std::size_t name_width,
                      bool json);

}  // namespace jetway::cli
