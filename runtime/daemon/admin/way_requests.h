// WayRequests: runs `ping` and `trace` for the HTTP listener. The routers on the way to the
// destination answer these requests. WayRequests sends them from an in-process terminal, and puts
// the reports together.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "faces/console/ping.h"
#include "faces/console/trace.h"
#include "router/control/control_requests.h"
#include "runtime/daemon/in_process.h"
#include "runtime/io/timer.h"

namespace jetway::daemon {

class WayRequests {
public:
    // Called once, in a turn of its own.
    using Done = std::function<void(const base::Result<envelope::Json>& answer)>;

    // `carriers` is borrowed and outlives it.
    explicit WayRequests(Carriers& carriers);

    // `machine`: where the way begins. `owner` is for forget().
    void ask(const void* owner, const router::ControlRequest& request, const std::string& machine,
             Done done);
    // Ends the owner's requests without an answer.
    void forget(const void* owner);

private:
    struct Asked {
        const void* owner;
        std::string destination;
        std::string machine;
        Done done;
        std::optional<console::Trace> trace;  // none: a ping
        console::Pong pong{};
        base::Instant sent = base::never;  // the ping
        std::optional<base::Result<envelope::Json>> answer{};
    };

    void on_envelope(const envelope::EnvelopeView& view);
    void on_timer();
    void advance(std::uint64_t number, Asked& asked);
    void send(std::uint64_t id, const std::string& to, const envelope::Json& data);

    Carriers& carriers_;
    std::unique_ptr<InProcessClient> terminal_;
    std::uint64_t last_ = 0;
    std::map<std::uint64_t, Asked> asked_;
    io::Timer timer_;
};

}  // namespace jetway::daemon
