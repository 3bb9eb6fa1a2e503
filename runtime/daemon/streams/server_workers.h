// ServerWorkers: attaches a worker for each healthy server with slots whose service is a pool
// (docs/jobs.md). A job is a connection of QueuedConnections, or a message that becomes an HTTP request.
#pragma once

#include <map>

#include "runtime/daemon/carriers.h"

namespace jetway::daemon {

class ByteStreams;

class ServerWorkers {
public:
    // Both are borrowed.
    ServerWorkers(Carriers& carriers, ByteStreams& streams);
    ~ServerWorkers();
    ServerWorkers(const ServerWorkers&) = delete;
    ServerWorkers& operator=(const ServerWorkers&) = delete;

    // Call it in each turn.
    void follow_table() {
        if (std::exchange(computed_, carriers_.router().table().computed()) !=
                carriers_.router().table().computed() &&
            (!workers_.empty() || carriers_.router().services().registrations().size() > 0)) {
            timer_.set(carriers_.loop().now());
        }
    }

    // Asks the server whether it is healthy, unless it has just said so. It may call `then` at once.
    using OnReady = std::function<void(const base::Result<void>&)>;
    void when_ready(const services::InstanceKey& server, OnReady then);
    // Applies the server's options to the connection of a query.
    std::unique_ptr<io::Stream> for_query(const services::InstanceKey& server,
                                          std::unique_ptr<io::Stream> socket);

private:
    class Worker;

    void review();

    Carriers& carriers_;
    ByteStreams& streams_;
    std::uint64_t computed_ = 0;
    io::Timer timer_;
    std::map<services::InstanceKey, std::unique_ptr<Worker>> workers_;
};

}  // namespace jetway::daemon
