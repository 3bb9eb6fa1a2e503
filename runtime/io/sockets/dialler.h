// Dialler: one attempt to connect to an endpoint. Trying again is left to the caller.
//
// It looks up the host name and tries its addresses, all within one timeout. An address has a head
// start of 250 ms before the next one is tried too, and the first that connects is used.
//
// `on_done` is called exactly once, never from the constructor, and may destroy the Dialler. The
// destructor cancels: `on_done` isn't called any more.
//
// Errors: errno names ("ECONNREFUSED", "ETIMEDOUT"), and those of lookup.h. The detail names the
// endpoint.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "base/result.h"
#include "base/time.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/sockets/endpoint.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::io {

class Dialler {
public:
    using Done = std::function<void(base::Result<std::unique_ptr<Stream>>)>;

    // With `from_port`, the connection has that local port, or with 0 any free one. Other dials can
    // have the same port afterwards.
    Dialler(Loop& loop, const Endpoint& to, base::Duration timeout, Done on_done,
            std::optional<std::uint16_t> from_port = std::nullopt);
    // A dial that only finds out whether somebody listens. The last ACK of the TCP handshake is
    // held back for 200 ms. If `on_done` resets the stream, the server's program never sees it.
    struct HalfOpen {};
    Dialler(Loop& loop, const Endpoint& to, base::Duration timeout, HalfOpen, Done on_done);
    ~Dialler();
    Dialler(const Dialler&) = delete;
    Dialler& operator=(const Dialler&) = delete;

private:
    class Attempt;
    std::unique_ptr<Attempt> attempt_;
};

}  // namespace jetway::io
