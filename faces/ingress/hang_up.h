// HangUpDetector: decides whether an HTTP client that waits for its response has gone.
//
// A client that hangs up and one that only half-closes both send a FIN. For a client on this machine,
// the kernel knows which it was. Any other client needs a probe: a closed socket answers an interim
// response with a reset. Scripts that half-close do so right after the request, and may not expect
// an interim response. So after such an early FIN, the probe waits for the default timeout of a call.
#pragma once

#include <cstdint>

#include "base/time.h"

namespace jetway::ingress {

class HangUpDetector {
public:
    enum class Client : std::uint8_t { present, sent_fin, gone };
    enum class Action : std::uint8_t { wait, probe, cancel };

    static constexpr base::Duration check_interval = std::chrono::milliseconds(200);
    static constexpr base::Duration probe_interval = std::chrono::seconds(6);

    // HTTP/1.0 has no interim responses. There, a FIN that isn't early counts as a hang-up.
    explicit HangUpDetector(bool can_probe) : can_probe_(can_probe) {}

    // Call it every `check_interval` after the request.
    Action on_check(Client client, base::Instant now);

private:
    bool can_probe_;
    bool is_fin_early_ = true;
    base::Instant next_probe_ = base::never;
};

}  // namespace jetway::ingress
