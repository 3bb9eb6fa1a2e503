// HeldSenders: the senders that have a HOLD, and the reasons for each (docs/protocol.md, "Flow
// control"). It writes HOLD and RESUME, and divides a queue's progress among the queue's senders.
//
// Promises: a sender gets one RESUME when all reasons for its HOLD are gone. Until then, it is
// allowed no more bytes than the slowest of these reasons has made room for.
// Left to Backpressure and HeldDestinations: deciding when a reason begins, makes progress, and ends.
#pragma once

#include <compare>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "router/connections/connection.h"
#include "router/connections/counters.h"
#include "router/links/neighbour.h"
#include "router/table/route_table.h"
#include "router/transit/transit.h"

namespace jetway::router {

class Paths;
class Transmitter;

// A sender is a service's connection or a neighbour's link. The other member is 0.
struct Sender {
    TerminalId service = 0;
    LinkId link = 0;

    friend auto operator<=>(const Sender&, const Sender&) = default;
};

// The number of a reason to hold: one congested queue, or one held destination.
using HoldReason = std::uint64_t;

// Error envelopes, envelopes to a router itself, and those of `ping` and `trace` are never held.
bool can_be_held(Transit& transit);

// The classes of this folder borrow these parts, which must outlive them.
struct BackpressureParts {
    const terminal::Options& options;
    ConnectionTable& connections;
    const NeighbourTable& neighbours;
    const Paths& paths;
    Transmitter& transmitter;
    const Destinations& destinations;
    Counters& counters;
};

class HeldSenders {
public:
    static constexpr std::size_t addresses_max = 4096;  // for which one sender has a HOLD

    // The value is the room that this reason has made, and that the sender has not been told of.
    using Reasons = std::map<HoldReason, std::size_t>;
    // Tells the daemon to stop reading from a service, or to read from it again.
    struct Pause {
        TerminalId service = 0;
        bool pause = false;
    };
    // How many envelopes a queue takes from a held client before they count against that client.
    enum class Tolerance : std::uint8_t { none, few, any };

    explicit HeldSenders(const BackpressureParts& parts) : of_(parts) {}

    HoldReason new_reason() { return ++last_reason_; }
    // Call it for each envelope that meets the reason.
    void hold(Transit& transit, HoldReason reason, base::Instant now,
              Tolerance tolerance = Tolerance::none);
    void allow(HoldReason reason, std::size_t bytes, base::Instant now);
    // A router ends a hold after limits.hold_timeout, unless it gets the HOLD again.
    void repeat(HoldReason reason, base::Instant now);
    void repeat_to(Sender sender, base::Instant now);
    // True if end() was called since the last call of this function.
    bool take_has_reason_ended() { return std::exchange(has_reason_ended_, false); }
    // Senders that were held only for this reason get a RESUME.
    void end(HoldReason reason, base::Instant now);
    // The same for the senders that seem to ignore allowances, and so wait for RESUME.
    void end_for_older(HoldReason reason, base::Instant now);
    void resume_if(const std::function<bool(const std::string& address, Reasons&)>& is_over,
                   base::Instant now);
    void read_again(HoldReason reason);
    void forget(Sender sender) { senders_.erase(sender); }
    void send(Sender to, envelope::Kind kind, std::string_view address, base::Instant now,
              std::size_t allowance = 0);

    std::vector<Pause> take_pauses() { return std::exchange(pauses_, {}); }
    bool has_pauses() const { return !pauses_.empty(); }
    bool is_paused(TerminalId service) const;
    std::size_t size() const;  // HOLDs that were sent and not yet followed by a RESUME

private:
    struct Hold {
        Reasons reasons;
        std::size_t last_size = 0;  // of its latest envelope
        std::size_t unused = 0;     // bytes that it was allowed since then

        bool is_idle() const { return unused > 2 * last_size + 512; }
    };
    struct Held {
        std::map<std::string, Hold> addresses;
        std::int64_t bytes = 0;  // how much the service has sent in spite of the HOLDs
        std::size_t frames = 0;
        bool is_paused = false;  // the service isn't read, because it ignores the HOLDs
        bool takes_allowances = false;
    };

    void hold_address(const Connection& from, const std::string& address, HoldReason reason,
                      std::size_t bytes, Tolerance tolerance, base::Instant now);
    void set_paused(Sender sender, Held& held, bool is_paused);
    void pass_allowance(Sender sender, Held& held, const std::string& address, Hold& hold,
                        base::Instant now);

    BackpressureParts of_;
    HoldReason last_reason_ = 0;
    bool has_reason_ended_ = false;
    std::map<Sender, Held> senders_;
    std::vector<Pause> pauses_;
};

}  // namespace jetway::router
