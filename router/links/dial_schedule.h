// DialSchedule: when each configured link is dialled, and why it is down. A link that is up may need
// a second connection, which is dialled in the same way (stream_connections.cpp).
// judge(): which of two connections to the same neighbour is kept.
//
// Two routers that dial each other come to the same decision: they keep the connection that was
// dialled by the router with the smaller machineId (docs/protocol.md, "HELLO"). Sometimes the new
// connection may come from a restarted router, or from one that lost its old connection before we
// noticed. Then we send a PING on the old connection, and keep it only if something comes back
// within `gossip.hello`.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/result.h"
#include "base/time.h"
#include "router/connections/options.h"
#include "terminal/backoff.h"
#include "terminal/terminal.h"

namespace jetway::router {

using terminal::TerminalId;

// What judge() needs to know about a connection to a neighbour.
struct NeighbourEnd {
    bool dialled_by_us = false;
    std::uint64_t incarnation = 0;
};

enum class Verdict {
    accept,     // there is no other connection
    replace,    // the newcomer stays, the incumbent gets `duplicate`
    duplicate,  // the incumbent stays, the newcomer gets `duplicate`
    contest,    // send the incumbent a PING first
};

// Decides between `newcomer`, whose HELLO has come, and `incumbent`, which is up. `incumbent` is
// nullptr if no connection is up. `dialling` is true if we have dialled the same neighbour, too,
// and wait for its HELLO on that connection.
Verdict judge(const std::string& ours, const std::string& theirs, const NeighbourEnd& newcomer,
              const NeighbourEnd* incumbent, bool dialling);

class DialSchedule {
public:
    explicit DialSchedule(std::vector<ConfiguredLink> configured);

    const std::vector<ConfiguredLink>& configured() const { return configured_; }
    // The index of the configured link to `peer`, if there is one.
    std::optional<std::size_t> to(std::string_view peer) const;

    // Call it when the neighbour is connected. Its link isn't dialled any more, but its second
    // connection is at `second`. If the link was `resumed`, the next redial is immediate.
    void set_up(const std::string& peer, bool resumed, base::Instant second);
    // Call it when the link is down, or has lost its second connection. What is lost was up since
    // `since`, and is now dialled again.
    void set_down(const std::string& peer, base::Instant since, base::Instant now,
                  base::Random& random);
    // Call it before set_down() if the peer has stopped gracefully. It is dialled often until then.
    void expect_restart(const std::string& peer, base::Instant until);
    // Brings a planned dial forward.
    void hurry(const std::string& peer, base::Instant now);
    // Call it when the link is suspended. It is dialled at `when`, to resume it.
    void resume_at(const std::string& peer, base::Instant when);

    // Links to dial now. They count as being dialled until set_up() or failed().
    std::vector<std::size_t> take_due(base::Instant now);
    // Call it when dialling led to no neighbour. With `again`, the link is dialled again, after
    // `most` at the latest.
    void failed(std::size_t link, bool again, base::Duration most, base::Instant now,
                base::Random& random);
    // Call it after failed() if the peer has said that this machine is revoked.
    void pause_as_revoked(std::size_t link, base::Instant now);
    void end_revoked_pauses();
    // The connection that was dialled and has no HELLO from the peer yet, or 0.
    void set_dialled(std::size_t link, TerminalId terminal) {
        states_[link].dialled = terminal;
        states_[link].dial_at = base::never;
    }
    TerminalId dialled(std::size_t link) const { return states_[link].dialled; }
    base::Instant next_dial() const;

    // Why a link is not up.
    struct Failure {
        base::Error why;  // from the system or from a GOODBYE; no code if the connection broke
        base::Instant at{};
        std::uint64_t times = 0;  // since it was last up
    };
    void note_failure(std::string_view peer, base::Error why, base::Instant now);
    // The last failure since the link was up, or nullptr.
    const Failure* failure(std::size_t link) const {
        return states_[link].failure.times > 0 ? &states_[link].failure : nullptr;
    }

    // Applies a new configuration. Links that stay keep their state. New ones are dialled, unless
    // connected(peer) is true.
    void reconfigure(std::vector<ConfiguredLink> configured,
                     const std::function<bool(const std::string& peer)>& connected,
                     base::Instant now);

    // Stops all dialling.
    void stop() { stopped_ = true; }
    bool stopped() const { return stopped_; }

private:
    struct LinkState {
        base::Instant dial_at{};  // `never` while the link is being dialled, or is complete
        TerminalId dialled = 0;
        terminal::Backoff backoff;
        base::Duration revoked_pause{};
        Failure failure;
        base::Instant expected_until{};  // its router has stopped, and may be back until then
        bool is_resuming = false;

        base::Duration next_pause(base::Instant now, base::Random& random);
    };
    bool may_dial(const LinkState& state) const { return !stopped_ || state.is_resuming; }
    void index_peers();

    std::vector<ConfiguredLink> configured_;
    std::map<std::string, std::size_t, std::less<>> by_peer_;
    std::vector<LinkState> states_;
    bool stopped_ = false;
};

}  // namespace jetway::router
