// ServiceProxy: lets a HAProxy apply the HTTP rules of services (docs/ingress.md).
//
//     program ──► router ──► HAProxy ──► router ──► a byte stream to the chosen instance
//
// HAProxy is a child of the router. It starts with the first connection to a service with rules, and
// learns of each further service then. Each instance is a Unix socket of the router. A line of the
// PROXY protocol carries a number for the caller through HAProxy, so the stream is that caller's.
//
// HAProxy's files are in MACHINE/http beside the router's socket. After a change, an open
// connection follows the old rules for one more request. A split is exact to about 0.5 %.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "base/failure_log.h"
#include "faces/ingress/service_proxy.h"
#include "protocols/http/request_watch.h"
#include "runtime/daemon/carriers.h"
#include "runtime/haproxy/control.h"
#include "runtime/io/sockets/listener.h"

namespace jetway::daemon {

using router::StreamCaller;
using router::StreamTarget;

class ServiceProxy {
public:
    // `first_bytes` have been read from `haproxy` already.
    using OnConnection =
        std::function<void(std::unique_ptr<io::Stream> haproxy, base::Bytes first_bytes,
                           const StreamTarget& target, const StreamCaller& caller)>;
    using OnReady = std::function<void(const base::Result<io::Endpoint>& frontend)>;
    struct Admitted {
        std::string line;                    // of the PROXY protocol; send it first
        std::shared_ptr<const void> caller;  // keep it as long as the connection
    };

    // `carriers` is borrowed. `folder` is for HAProxy's files and sockets. If it is empty or doesn't
    // suit them, a temporary one is made.
    ServiceProxy(Carriers& carriers, std::string folder, OnConnection on_connection);
    ~ServiceProxy();
    ServiceProxy(const ServiceProxy&) = delete;
    ServiceProxy& operator=(const ServiceProxy&) = delete;

    // Calls `on_ready` once, as soon as HAProxy has the service's present rules and instances.
    void when_ready(const std::string& service, OnReady on_ready);
    Admitted admit(StreamCaller caller);
    // If HAProxy can't apply the destination's `rules`, the test refuses each request that one of them
    // matches. Otherwise it is empty.
    http::RequestWatch::Test test_of_rules(const std::string& destination) const;

    // Call it in each turn.
    void follow_table() {
        if (!active_.empty() && carriers_.router().table().computed() != computed_) {
            update_soon();
        }
    }
    void update_soon() { timer_.set(carriers_.loop().now()); }

    // For a router that stops: see haproxy::Control::has_requests().
    bool has_requests() const { return applied_ && haproxy_->has_requests(); }

    // Says which HTTP rules have no effect here, and why. Empty if all have.
    std::string problem() const;

private:
    // A socket that stands for one instance.
    struct Way {
        StreamTarget target;
        base::Instant needed_at{};
        std::unique_ptr<io::Listener> listener{};
    };
    class LineReader;

    void update();
    base::Result<void> prepare();
    base::Result<ingress::Service> describe(const std::string& name);
    base::Result<std::string> open_way(const std::string& instance, StreamTarget target);
    bool has_substitute_left(const std::set<std::uint64_t>& usable_before);
    bool is_applied(const std::string& service) const;
    void on_applied(const base::Result<haproxy::Control::Change>& done, ingress::Services services);
    void give_up(const base::Error& why);
    void on_line(LineReader& reader);

    Carriers& carriers_;
    OnConnection on_connection_;
    ingress::Folder folder_;
    std::set<std::string> active_;  // services that callers have asked for
    ingress::Services wanted_;
    std::set<std::uint64_t> usable_instances_;  // the IDs of those in `wanted_` that aren't ejected
    std::uint64_t generation_ = 0;              // see ingress::service_proxy_config()
    std::optional<ingress::Services> applied_;
    std::uint64_t computed_ = 0;  // of the route table, as `wanted_` has it
    bool is_applying_ = false;
    std::vector<std::pair<std::string, OnReady>> waiting_;
    std::map<std::string, Way> ways_;  // by path
    std::map<std::uint32_t, std::weak_ptr<const StreamCaller>> callers_;
    std::size_t callers_swept_ = 0;  // how many were left after the last sweep
    std::list<LineReader> readers_;
    std::string failure_;
    base::FailureLog failures_;
    std::unique_ptr<haproxy::Control> haproxy_;
    io::Timer timer_;
    io::Timer readers_timer_;
};

}  // namespace jetway::daemon
