// Refuser: refuses envelopes. It counts and logs each refusal, and sends the error envelope. It also
// sends trace reports, which go to the same addresses under the same limit.
//
// Promises: no error answers another error, goes where the access rules forbid, or exceeds
// limits.errors. No error says that an envelope hasn't arrived if it may have.
// Left to Forwarder: deciding what is refused, and finding the way of the error envelope.
#pragma once

#include <functional>
#include <string_view>

#include "router/calls/calls.h"
#include "router/forwarding/access_check.h"
#include "router/forwarding/refusals.h"
#include "router/table/reachability.h"

namespace jetway::router {

class Refuser {
public:
    // All of these must outlive this object.
    Refuser(const Options& options, ConnectionTable& connections, AccessCheck& access, Calls& calls,
            const Reachability& machines, Counters& counters, Calls::Outlet& outlet)
        : options_(options),
          connections_(connections),
          access_(access),
          calls_(calls),
          machines_(machines),
          counters_(counters),
          outlet_(outlet) {}

    // True for the codes that must become `link-lost` if the envelope may have arrived.
    static bool says_not_arrived(std::string_view code);

    void refuse(Transit transit, Refusal refusal, std::string_view message, base::Instant now);
    // Refuses a frame that isn't an ENVELOPE: sends an error envelope to the connection itself.
    // `service` is the one that it is about; empty if there are several.
    void refuse_to(Connection& connection, Refusal refusal, std::string_view message,
                   base::Instant now, std::string_view service = {});

    void report_trace(const Transit& transit, std::string_view to, std::string_view reason,
                      base::Instant now);
    // Trace reports say how long an envelope was here. For that they need a clock; without one they
    // say 0.
    void set_clock(std::function<base::Instant()> clock) { clock_ = std::move(clock); }

    RefusalRecord& record() { return record_; }
    const RefusalRecord& record() const { return record_; }

private:
    std::string_view error_address(const Transit& transit, Refusal refusal, base::Instant now);
    bool may_answer(const Transit& transit, base::Instant now);

    const Options& options_;
    ConnectionTable& connections_;
    AccessCheck& access_;
    Calls& calls_;
    const Reachability& machines_;
    Counters& counters_;
    Calls::Outlet& outlet_;
    RefusalRecord record_;
    std::function<base::Instant()> clock_;
};

}  // namespace jetway::router
