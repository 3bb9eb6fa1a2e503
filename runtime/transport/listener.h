// Listener: listens at a Target and hands out streams of frames. It accepts connections and does
// the handshakes of the target's layers.
//
//     accepted ── no layers ────────────────────────────────► on_ready(stream)
//        │
//        ├─ admitted ──► handshakes ── done ────────────────► on_ready(stream)
//        │                    └─ failed, or too slow ───────► closed, counted, reported
//        └─ too many unfinished handshakes ─────────────────► closed, counted, reported
//
// About sockets see runtime/io/sockets/listener.h. All listeners of a program share one Admission, which
// limits and counts their handshakes.
#pragma once

#include <functional>
#include <memory>
#include <unordered_map>

#include "base/failure_log.h"
#include "base/report.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/listener.h"
#include "runtime/transport/admission.h"
#include "runtime/transport/layers.h"

namespace jetway::transport {

class Listener {
public:
    using OnReady = std::function<void(std::unique_ptr<io::Stream>)>;
    using OnReport = std::function<void(const base::Report&)>;

    // The parts that all listeners of a program share.
    struct Shared {
        Admission& admission;  // borrowed, and outlives the listeners
        OnReport on_report;
    };
    using GetSecurity = std::function<Security()>;  // called for each connection

    // Errors: those of runtime/io/sockets/listener.h and layers_of.
    static base::Result<std::unique_ptr<Listener>> open(io::Loop& loop, Target at, Shared shared,
                                                        GetSecurity security, OnReady on_ready);
    ~Listener();
    Listener(const Listener&) = delete;
    Listener& operator=(const Listener&) = delete;

    // Where it listens. If port 0 was asked for, this has the real one.
    const Target& bound() const { return at_; }
    // Applies another scheme, path or other option of a Target to new connections. The endpoint
    // must be the same.
    base::Result<void> set_target(const Target& at);

private:
    struct Handshake;

    Listener(io::Loop& loop, Target at, Shared shared, GetSecurity security, OnReady on_ready);
    void accept(std::unique_ptr<io::Stream> socket);
    void finish(Handshake& handshake, base::Result<std::unique_ptr<io::Stream>> result);
    void refuse(const std::string& peer, const base::Error& why);

    io::Loop& loop_;
    Target at_;
    Shared shared_;
    GetSecurity security_;
    OnReady on_ready_;
    base::FailureLog failures_;
    std::unordered_map<Handshake*, std::unique_ptr<Handshake>> unfinished_;
    std::unique_ptr<io::Listener> socket_;
};

}  // namespace jetway::transport
