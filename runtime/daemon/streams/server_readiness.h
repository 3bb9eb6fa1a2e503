// ServerReadiness: asks an HTTP server with slots whether it is ready for a request.
//
// A server can restart between two of its checks, and listen while it loads. But its 503 may also
// mean "busy". So it is asked only after it has lost a request, or if its check allows no failure.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "envelope/instance_address.h"
#include "router/services/check.h"
#include "runtime/daemon/http_call.h"

namespace jetway::daemon {

class ServerReadiness {
public:
    using OnReady = std::function<void(const base::Result<void>&)>;

    // `on_probed` gets the result of each probe before those who wait for it.
    ServerReadiness(io::Loop& loop, envelope::InstanceAddress address, OnReady on_probed)
        : loop_(loop), address_(std::move(address)), on_probed_(std::move(on_probed)) {}

    void set_check(const services::Check& check) { check_ = check; }
    // The result of the last probe no longer counts.
    void on_failure() { trusted_until_ = {}; }
    // The server has answered 503, or has broken off an answer.
    void on_lost_request() { has_lost_request_ = true; }

    // A probe begins with `preface`. Without a probe, this calls `then` at once.
    void when_ready(base::Bytes preface, OnReady then);
    bool is_probing() const { return probe_ != nullptr; }

private:
    bool needs_probe() const;
    std::string health_path() const { return check_.asks_http() ? check_.what : "/health"; }
    void on_status(const base::Result<unsigned>& status);

    io::Loop& loop_;
    envelope::InstanceAddress address_;
    OnReady on_probed_;
    services::Check check_;
    std::unique_ptr<HttpCall> probe_;
    std::vector<OnReady> waiting_;
    base::Instant probed_at_{};
    base::Instant trusted_until_{};
    bool has_lost_request_ = false;
};

}  // namespace jetway::daemon
