// OutboxDisk: does the outbox's jobs (router/outbox/disk.h) in a thread of its own, so that a disk that
// hangs delays nothing else. A router that has never stored a message has neither a file nor that thread.
#pragma once

#include <memory>

#include "config/deployment.h"
#include "runtime/daemon/carriers.h"
#include "runtime/io/loop/readable.h"

namespace jetway::daemon {

class OutboxDisk {
public:
    // `carriers` is borrowed.
    explicit OutboxDisk(Carriers& carriers);
    // It waits a moment for the file to be closed.
    ~OutboxDisk();
    OutboxDisk(const OutboxDisk&) = delete;
    OutboxDisk& operator=(const OutboxDisk&) = delete;

    // A file that an earlier router has left is used where it is, so that its messages are not forgotten.
    // Unless `own_folder` is empty, it takes the place of the default of `state`.
    void open(const config::MachineConfig& machine, const std::string& folder,
              const std::string& own_folder);
    void start(router::outbox::DiskJob job);

private:
    class Worker;

    base::Result<void> start_thread();
    void finish_soon(router::outbox::DiskResult result);
    void finish();

    Carriers& carriers_;
    std::string path_;
    std::shared_ptr<Worker> worker_;
    std::unique_ptr<io::Readable> watch_;
    std::optional<router::outbox::DiskResult> own_result_;  // of a job that needs no thread
    io::Timer timer_;
};

}  // namespace jetway::daemon
