// ByteStreams: the sockets of this router's byte streams. router::StreamEnds decides about them.
//
//     a client's HELLO has `connect` ──┐
//     a forward, or LocalProxy ────────┼─► StreamEnds::connect() ─► a StreamSocket is joined
//     HAProxy, or HttpServices ────────┘
//
//     StreamEnds::Effects::incoming ─► the instance is dialled ─► a StreamSocket is joined
//
// Promises: a program that could not be served, or whose stream has broken, sees a broken connection.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "runtime/daemon/carriers.h"
#include "runtime/daemon/streams/mesh_sockets.h"
#include "runtime/daemon/streams/network_guard.h"
#include "runtime/daemon/streams/queued_connections.h"
#include "runtime/daemon/streams/server_workers.h"
#include "runtime/daemon/streams/service_proxy.h"
#include "runtime/daemon/streams/stream_socket.h"
#include "runtime/daemon/streams/waiting_callers.h"
#include "runtime/io/sockets/dialler.h"

namespace jetway::daemon {

class ByteStreams final : private StreamSocket::Owner {
public:
    // `carriers` is borrowed. `proxy_folder`: see ServiceProxy.
    explicit ByteStreams(Carriers& carriers, std::string proxy_folder = {});
    ~ByteStreams() override;
    ByteStreams(const ByteStreams&) = delete;
    ByteStreams& operator=(const ByteStreams&) = delete;

    // Joins a connection of this machine with `service`, which is `service` or `service@machine`,
    // and may end in `:port`.
    void forward(std::unique_ptr<io::Stream> program, const std::string& service,
                 router::Arrival who, std::function<void()> on_opened = {},
                 base::Bytes first_bytes = {});
    // The same for a program that may connect to `service`. Returns where its stream leads.
    base::Result<router::StreamUse> join(std::unique_ptr<io::Stream> program,
                                         const std::string& service,
                                         const router::StreamCaller& caller);
    // Joins a server with the caller that has this ticket. The socket lasts as long as it keeps `lifetime`.
    base::Result<StreamSocket*> join_caller(std::unique_ptr<io::Stream> server,
                                            const std::string& ticket, const std::string& owner,
                                            std::shared_ptr<const void> lifetime);
    void carry_out(const router::StreamEnds::Effects& effects);

    NetworkGuard& guard() { return guard_; }
    // Breaks the connections from networks that are no longer trusted.
    void set_trusted_networks(const std::vector<std::string>& networks);

    // For streams between routers themselves: see EndToEnd.
    MeshSockets& mesh_sockets() { return mesh_sockets_; }
    using OnRouterStream = std::function<void(const std::shared_ptr<router::StreamEnd>&)>;
    void on_router_stream(OnRouterStream callback) { on_router_stream_ = std::move(callback); }
    // For the PROXY protocol: a tunnel with this machine has this version of TLS.
    void set_tls_version(const std::string& machine, const std::string& version) {
        if (version == "TLSv1.3") {  // the default of the PROXY header
            tls_versions_.erase(machine);
        } else {
            tls_versions_[machine] = version;
        }
    }

    const QueuedConnections& queue() const { return queue_; }
    const ServiceProxy& proxy() const { return proxy_; }

private:
    using Incoming = router::StreamEnds::Incoming;
    using Dialled = base::Result<std::unique_ptr<io::Stream>>;

    struct Program {
        std::unique_ptr<StreamSocket> socket{};
        std::unique_ptr<io::Dialler> dialler{};  // until the socket is there
        std::shared_ptr<const void> admitted{};  // see ServiceProxy::Admitted
        bool is_forwarded = false;
    };

    router::StreamEnds& ends() { return carriers_.router().stream_ends(carriers_.loop().now()); }
    std::unique_ptr<StreamSocket> socket_for(std::unique_ptr<io::Stream> program,
                                             std::function<void()> on_opened = {});
    // `destination`: see StreamEnds::connect().
    template <typename Destination>
    router::StreamCaller with_watch(StreamSocket& socket, const Destination& destination,
                                    router::StreamCaller caller);
    template <typename Destination>
    base::Result<StreamSocket*> connect(std::unique_ptr<StreamSocket> socket,
                                        const Destination& destination,
                                        const router::StreamCaller& caller);
    void on_client(const router::Router::Connect& asked, std::unique_ptr<io::Stream> client);
    void on_haproxy(std::unique_ptr<io::Stream> haproxy, base::Bytes first_bytes,
                    router::StreamTarget target, const router::StreamCaller& caller);
    void enqueue(QueuedConnections::Program program);
    void dequeue(QueuedConnections::Program program,
                 const std::shared_ptr<router::StreamEnd>& from_worker);
    base::Result<void> check_spare_files();
    void dial(const Incoming& incoming, const io::Endpoint& endpoint);
    void on_dialled(const Incoming& incoming, Dialled socket);
    base::Bytes proxy_header_for(const router::StreamUse& use, const io::Stream& server) const;
    void accept(const Incoming& incoming, std::unique_ptr<io::Stream> socket);
    void remove(const router::StreamEnd& end);
    void turn();

    void flush_later(StreamSocket& socket) override { to_flush_.push_back(&socket); }
    void on_gone(const router::StreamEnd& end) override { remove(end); }

    Carriers& carriers_;
    NetworkGuard guard_{carriers_};
    std::unordered_map<const router::StreamEnd*, Program> programs_;
    std::vector<StreamSocket*> to_flush_;
    std::vector<Program> ended_;  // until the next turn
    WaitingCallers waiting_callers_;
    OnRouterStream on_router_stream_;
    std::map<std::string, std::string> tls_versions_;  // by certified machine
    MeshSockets mesh_sockets_;
    ServiceProxy proxy_;
    QueuedConnections queue_{carriers_, [this](QueuedConnections::Program program) {
                                 dequeue(std::move(program), nullptr);
                             }};
    ServerWorkers workers_{carriers_, *this};
};

}  // namespace jetway::daemon
