// Decides what a router does with a request to a pool. Farm gathers the facts, and acts.
#pragma once

#include <cstdint>

namespace jetway::router {

struct JobFacts {
    enum class Access : std::uint8_t {
        allowed,
        forbidden,
        no_hairpin,    // all workers are confined, and may not answer to its `replyTo`
        lacks_tunnel,  // its pool is protected, and it has come over an open link
    };
    enum class Workers : std::uint8_t {
        present,    // or awaited
        elsewhere,  // not at the machine, or of the kind, that it asks for
        none,       // no machine lists the pool
    };

    Access access = Access::allowed;
    Workers workers = Workers::present;
    bool has_grant = false;
};

enum class JobVerdict : std::uint8_t {
    queue,
    leave_to_core,  // which refuses it, or treats it as any other request
    decline_grant,  // and leave it to the core
    refuse_hairpin,
    refuse_without_worker,
};

constexpr JobVerdict verdict_on(const JobFacts& job) {
    using enum JobVerdict;
    switch (job.access) {
        case JobFacts::Access::forbidden:
            return leave_to_core;
        case JobFacts::Access::no_hairpin:
            return refuse_hairpin;
        case JobFacts::Access::lacks_tunnel:
            return job.has_grant ? decline_grant : leave_to_core;
        case JobFacts::Access::allowed:
            break;
    }
    if (job.has_grant || job.workers == JobFacts::Workers::present) {
        return queue;
    }
    return job.workers == JobFacts::Workers::none ? refuse_without_worker : leave_to_core;
}

}  // namespace jetway::router
