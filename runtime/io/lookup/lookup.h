// Lookup: asks for the addresses of a host name. It finds every name that the C library finds.
//
// It asks c-ares first, which reads /etc/hosts and then asks DNS from the event loop. So a name
// that no server answers for delays nobody else, and a changed file counts at once. If c-ares fails
// or is slow, the C library is asked too (system_lookup.h), and the first answer wins. After a third
// of the timeout, a recent answer for the same name is good enough.
//
// If nsswitch.conf doesn't begin with those two sources, an answer of c-ares counts only after the
// C library has failed, or has used that third.
//
// `on_done` is called exactly once, never from the constructor, and may destroy the Lookup. The
// destructor cancels: `on_done` isn't called any more.
//
// Errors: EAI_NONAME if there is no such name, and EAI_AGAIN if no DNS server answers in time.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "runtime/io/lookup/dns_channel.h"
#include "runtime/io/lookup/system_lookup.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/endpoint.h"

struct ares_addrinfo;

namespace jetway::io {

class Lookup {
public:
    using Found = base::Result<std::vector<SocketAddress>>;  // never empty
    using Done = std::function<void(Found)>;

    Lookup(Loop& loop, const Endpoint& tcp, Done on_done,
           base::Duration timeout = std::chrono::seconds(10));
    Lookup(const Lookup&) = delete;
    Lookup& operator=(const Lookup&) = delete;

private:
    static void answered(void* self, int status, int timeouts, ares_addrinfo* answer);
    void advance();
    std::optional<Found> outcome(base::Instant now);

    Loop& loop_;
    Endpoint wanted_;
    Done on_done_;
    base::Instant started_;
    base::Duration timeout_;
    std::optional<Found> found_;   // by c-ares
    bool may_be_partial_ = false;  // c-ares may have given up on IPv4 or on IPv6
    SystemLookup system_;
    bool asks_system_ = false;
    bool prefers_system_;
    Timer timer_;  // calls on_done, because c-ares must not be destroyed while it calls back
    DnsChannel dns_;
};

// The words after `hosts:` in /etc/nsswitch.conf. Blocking.
std::vector<std::string> host_sources();

// The endpoint with its host written as a number: one for each address of a name, and the endpoint
// itself if there is nothing to look up. Blocking, for at most `patience`.
base::Result<std::vector<Endpoint>> look_up_now(const Endpoint& at, base::Duration patience);

}  // namespace jetway::io
