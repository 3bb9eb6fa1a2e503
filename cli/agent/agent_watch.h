// AgentWatch: looks at an agent's running router. It tells the supervisor when the mesh is known, when
// the issuer must be asked, and when the agent is a clone. It also decides what /readyz says.
#pragma once

#include <string>

#include "cli/agent/agent_departure.h"

namespace jetway::cli {

class AgentWatch final : public daemon::Companion {
public:
    // All of these must outlive this object.
    AgentWatch(const AgentMember& member, io::Loop& loop, daemon::Server& server);
    ~AgentWatch() override;

    // Nobody signals only the router, so this signal has gone to all processes. It may only
    // store a time, because a signal handler calls it.
    void on_stop_signal() override { server_.router().on_all_signalled(loop_.fresh_now()); }
    void on_report(const base::Report& report);
    // Empty if the agent can carry calls.
    std::string why_not_ready();

private:
    void look();
    void ask_for_check() const;
    void note_issuer_addresses();
    bool is_ephemeral() const;
    bool knows_mesh();
    void on_ready();
    void on_name_taken();
    bool has_expired() const;
    std::vector<std::string> forbidden_uses() const;
    bool serves() const;

    const AgentMember& member_;
    io::Loop& loop_;
    daemon::Server& server_;
    const router::Router& router_ = server_.router();
    AgentDeparture departure_;
    bool is_ready_ = false;
    bool has_checked_servers_ = false;
    std::map<std::string, std::vector<std::string>> issuer_addresses_;  // by machine
    bool has_warned_of_name_ = false;
    unsigned name_refusals_ = 0;  // since it last had a link
    base::Instant started_at_ = loop_.now();
    base::Instant heard_at_ = base::never;
    base::Instant check_at_ = base::never;
    base::Duration check_delay_{};
    io::Timer timer_{loop_, [this] { look(); }};
};

}  // namespace jetway::cli
