// AgentDeparture: carries out the supervisor's orders in the router's process. It drains the router,
// waits for what is under way, stops the router, and says what was dropped.
#pragma once

#include <optional>

#include "cli/agent/agent_member.h"
#include "runtime/daemon/server.h"
#include "runtime/io/loop/signals.h"

namespace jetway::cli {

class AgentDeparture {
public:
    // All of these must outlive this object.
    AgentDeparture(const AgentMember& member, io::Loop& loop, daemon::Server& server);

private:
    void step();
    void publish_work() const;
    bool runs_jobs() const;
    bool has_connections(bool only_incoming) const;
    bool is_drained(const RouterOrder& order) const;
    void drain();
    void note_incoming();
    void add_small_envelopes(router::Outbound& outbound) const;
    void deliver(const RouterOrder& order);
    void leave(const std::string& reason);
    void report_dropped() const;

    const AgentMember& member_;
    io::Loop& loop_;
    daemon::Server& server_;
    base::Instant draining_since_ = base::never;
    base::Instant delivering_since_ = base::never;
    router::Dropped dropped_before_;  // the programs have heard of that themselves
    std::optional<FinalDelivery> delivery_;
    struct Incoming {
        std::uint64_t received = 0;
        base::Instant moved_at = base::Instant::min();
    };
    std::map<streams::StreamId, Incoming> incoming_;  // the connections to a sidecar's servers
    std::size_t active_requests_ = 0;  // those with an upload, or before their first HTTP response
    FinalDelivery::Verdict announced_ = FinalDelivery::Verdict::settles;
    bool is_finishing_ = false;
    bool has_worked_in_stop_ = false;
    bool is_leaving_ = false;
    io::Timer timer_{loop_, [this] { step(); }};
    io::Signals signals_{
        loop_, {AgentBoard::signal_to_router}, [this](int) { timer_.set(loop_.now()); }};
};

}  // namespace jetway::cli
