// Dialler: one attempt to reach a Target. It connects and does the handshakes of the target's
// layers, all within one timeout. Trying again is left to the caller.
//
// There are three fallbacks, each with a timeout of its own. If proxy.h gives two routes, the second
// starts when the first has failed or doesn't connect soon. If a wss:// link doesn't find the
// machine's certificate, it is dialled again as a web site, with the routers' TLS inside. And if the
// handshakes fail with the host's name in SNI, the machine's name is tried: before 0.2.0, routers
// sent only that, so a proxy may route by it.
//
// As with io::Dialler, `on_done` is called exactly once, never from the constructor, and may
// destroy the Dialler. The destructor cancels: `on_done` isn't called any more.
//
// Errors: those of runtime/io/sockets/dialler.h and of the layers; and ETIMEDOUT, whose detail says what
// was too slow.
#pragma once

#include <memory>

#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/dialler.h"
#include "runtime/transport/layers.h"
#include "runtime/transport/proxy.h"

namespace jetway::transport {

class Dialler {
public:
    using Done = Layer::Done;

    Dialler(io::Loop& loop, Target to, const Security& security, base::Duration timeout,
            Done on_done, const ProxySettings& proxy = {});
    ~Dialler();
    Dialler(const Dialler&) = delete;
    Dialler& operator=(const Dialler&) = delete;

    // True while the handshakes go on, and after they have timed out.
    bool has_connected() const;

private:
    class Attempt;

    void start(const DialRoute& route, const Security& security);
    void note_failure(const Attempt& attempt, const base::Error& why);
    bool may_need_machine_as_sni(const Attempt& attempt, const base::Error& why) const;
    void on_failed(const Attempt& attempt, const base::Error& why);
    void finish(base::Result<std::unique_ptr<io::Stream>> result);

    io::Loop& loop_;
    Target to_;
    Security security_;
    base::Duration timeout_;
    Done on_done_;
    std::vector<DialRoute> routes_;
    std::size_t next_route_ = 0;
    std::vector<std::unique_ptr<Attempt>> attempts_;  // those that are running
    base::Error why_;                                 // of all that have failed
    bool has_timed_out_connected_ = false;
    io::Timer head_start_;
};

}  // namespace jetway::transport
