// EndpointResolver: finds and follows the addresses of endpoints, as other programs of this machine
// would. HAProxy's own resolver knows only DNS, and doesn't fall back from IPv6 to IPv4.
//
//     a name ──► the C library ──► of several addresses, the first that takes a connection
//     https:// with an IP address ──► a TLS handshake ──► a name of its certificate
//
// An address that works is kept. If a name can't be looked up any more, its last address stays.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "faces/ingress/haproxy.h"
#include "runtime/ingress/output.h"
#include "runtime/io/loop/background.h"
#include "runtime/io/sockets/dialler.h"
#include "runtime/io/tls/tls_context.h"

namespace jetway::ingress {

class EndpointResolver {
public:
    // `on_change` is called when resolved() has changed, or is_ready() has become true.
    EndpointResolver(io::Loop& loop, const Output& output, std::function<void()> on_change);

    // Follows these endpoints, too. After keep_only(), it follows no others.
    void follow(const Routing& routing);
    void keep_only(const Routing& routing);

    const ResolvedEndpoints& resolved() const { return resolved_; }
    // True if it has tried each endpoint once, or has waited long enough.
    bool is_ready() const;

private:
    struct Followed {
        envelope::InstanceAddress endpoint;
        base::Instant due{};  // never while it is being looked up
        bool is_tried = false;
        std::string complaint{};
        std::vector<io::Endpoint> found{};
        std::unique_ptr<io::Background<std::vector<io::Endpoint>>> lookup{};
        std::unique_ptr<io::Dialler> dialler{};
        std::unique_ptr<io::Stream> handshake{};
        std::unique_ptr<io::Timer> handshake_deadline{};
    };

    void tend();
    void look_up(Followed& one);
    void try_address(Followed& one, std::size_t index);
    void read_certificate(Followed& one);
    void finish(Followed& one, const base::Result<Resolved>& result);

    io::Loop& loop_;
    const Output& output_;
    const std::function<void()> on_change_;
    std::map<std::string, Followed> followed_;
    ResolvedEndpoints resolved_;
    std::shared_ptr<const io::TlsContext> system_trust_;
    base::Instant ready_at_{};
    bool has_news_ = false;
    bool was_ready_ = true;
    io::Timer timer_;
};

}  // namespace jetway::ingress
