// ResolvWatcher: puts the router back into /etc/resolv.conf after another program, such as a DHCP
// client, has rewritten that file. It runs in a router that may write to /etc, and in
// `jetway names --watch` for one that may not.
//
// It also shows the machine's other servers to musl only while the router is down (see
// names::Takeover::with_fallback()).
//
// It acts only on files that two polls in a row have found the same, because some programs write
// line by line. It writes in a thread, so a slow disk delays no traffic.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "base/report.h"
#include "runtime/daemon/dns/resolv_file.h"
#include "runtime/io/loop/background.h"
#include "runtime/io/processes/child_pipe.h"
#include "runtime/io/processes/process.h"

namespace jetway::daemon {

class ResolvWatcher {
public:
    static constexpr base::Duration poll_interval = std::chrono::milliseconds(500);
    using OnReport = std::function<void(const base::Report&)>;

    ResolvWatcher(io::Loop& loop, OnReport on_report);
    ~ResolvWatcher() { release(); }
    ResolvWatcher(const ResolvWatcher&) = delete;
    ResolvWatcher& operator=(const ResolvWatcher&) = delete;

    // For the router's own watcher: musl gets its fallback when this process ends, also by a kill.
    // Returns false if that can't be ensured.
    bool guard();
    // Gives musl that fallback now.
    void release();

    // Call it each `poll_interval`. A takeover without a record gets `takeover` as its record.
    // One with a record takes only the domain from it.
    void on_poll(const ResolvFile& file, const names::Takeover& takeover, bool is_router_up);

private:
    void on_repaired(const base::Result<bool>& rewritten);

    io::Loop& loop_;
    OnReport on_report_;
    std::optional<ResolvFile> previous_;
    base::Instant retry_at_{};
    std::unique_ptr<io::Background<bool>> repair_;
    io::ChildPipe lifeline_;
    std::unique_ptr<io::Process> guard_;
};

}  // namespace jetway::daemon
