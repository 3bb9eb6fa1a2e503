// HandlerSlots: says whether a hairpin's receiver has a free handler. A program that crashes loses what
// it has read, so it gets an outcome only when it can begin with it. Its reports in WORK tell.
#pragma once

#include <map>
#include <string>

#include "router/jobs/job_peers.h"

namespace jetway::router {

class HandlerSlots {
public:
    // `peers` must outlive this object.
    explicit HandlerSlots(JobPeers& peers) : peers_(peers) {}

    // If it returns true, the client must get the outcome. Otherwise it lowers `retry_at`, or the
    // client's next report is the time to try again.
    bool take(const Connection& client, const ServiceEntry& service, base::Instant& retry_at,
              base::Instant now);
    void forget(TerminalId client) { clients_.erase(client); }

private:
    struct Use {
        std::uint64_t outcomes = 0;   // that may be in progress
        std::uint64_t delivered = 0;  // the client's count of jobs with the last of them
        std::uint64_t finished = 0;   // by its last report
        std::uint32_t questions = 0;
        base::Instant delivered_at{};
        base::Instant ask_at{};
    };

    JobPeers& peers_;
    std::map<TerminalId, std::map<std::string, Use>> clients_;
};

}  // namespace jetway::router
