#include "runtime/daemon/streams/server_readiness.h"

#include <algorithm>
#include <chrono>

#include "runtime/daemon/instance_probes.h"

namespace jetway::daemon {

bool ServerReadiness::needs_probe() const {
    using Kind = services::Check::Kind;
    const bool is_strict = check_.kind == Kind::http && check_.unhealthy == 1;
    return (is_strict || has_lost_request_) &&
           address_.scheme == envelope::InstanceAddress::Scheme::http &&
           (check_.kind == Kind::tcp || check_.kind == Kind::http) && check_.port == 0 &&
           !check_.asks_role() && loop_.now() >= trusted_until_;
}

void ServerReadiness::when_ready(base::Bytes preface, OnReady then) {
    if (!needs_probe()) {
        return then({});
    }
    waiting_.push_back(std::move(then));
    if (!probe_) {
        probed_at_ = loop_.now();
        probe_ = std::make_unique<HttpCall>(
            loop_,
            HttpCall::Request{.server = endpoint_of(address_),
                              .message = {.host = http_host(address_), .path = health_path()},
                              .preface = std::move(preface)},
            std::chrono::milliseconds(500), std::bind_front(&ServerReadiness::on_status, this));
    }
}

void ServerReadiness::on_status(const base::Result<unsigned>& status) {
    const std::unique_ptr<HttpCall> ended = std::move(probe_);
    const std::vector<OnReady> waiting = std::exchange(waiting_, {});
    has_lost_request_ = false;
    // A server that is slow, silent, or speaks only HTTP/2, is asked less often.
    const base::Instant now = loop_.now();
    trusted_until_ =
        now + std::max<base::Duration>(10 * (now - probed_at_),
                                       std::chrono::milliseconds(status ? 100 : 10'000));
    base::Result<void> ready;
    if (status && *status == 503) {
        ready = base::Error{"no-instance", "HTTP status 503 for " + health_path()};
    }
    on_probed_(ready);
    for (const OnReady& then : waiting) {
        then(ready);
    }
}

}  // namespace jetway::daemon
