// ByteStreams: the byte streams of this router, and the sockets of their programs.
//
//     a client's HELLO has `connect` ──► connect() ─┐
//     a port of `forwards` ────────────► forward() ─┼─► an instance is chosen ─► a stream to its
//     a 9P client ─────────────────────► open() ────┘                            machine
//
//     another machine opens a stream ──► its address is dialled ──► joined
//
// The streams of protected services have a Streams of their own, whose messages travel only through
// tunnels. So nothing that a relay sends can reach them.
//
// Promises: a program that could not be served, or whose stream has broken, sees a broken
// connection. Each user and each address gets at most half of the free places.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/failure_log.h"
#include "envelope/call.h"
#include "envelope/stream_request.h"
#include "router/services/http_watch.h"
#include "runtime/daemon/carriers.h"
#include "runtime/daemon/streams/mesh_sockets.h"
#include "runtime/daemon/streams/service_proxy.h"
#include "runtime/daemon/streams/stream_socket.h"
#include "runtime/daemon/streams/waiting_callers.h"
#include "runtime/io/dialler.h"
#include "runtime/io/local_peers.h"
#include "runtime/transport/data_stream.h"

namespace jetway::daemon {

class ByteStreams final : public StreamSocket::Owner, private streams::Carrier {
public:
    // `carriers` is borrowed. `proxy_folder`: see ServiceProxy.
    ByteStreams(Carriers& carriers, const streams::Options& options, std::string proxy_folder = {});
    ~ByteStreams() override;
    ByteStreams(const ByteStreams&) = delete;
    ByteStreams& operator=(const ByteStreams&) = delete;

    // Joins a connection of this machine with `service`, which is `service` or `service@machine`,
    // and may end in `:port`.
    void forward(std::unique_ptr<io::Stream> program, const std::string& service);
    // The same for a program that may connect to `service`. Returns the machine of the instance.
    // `owner` is the one whose stream it is. It serves an envelope, whose sender has passed the
    // access rules. So this machine itself needs no right to call its own instances.
    base::Result<std::string> join(std::unique_ptr<io::Stream> program, const std::string& service,
                                   const std::string& owner, std::string_view traceparent = {});
    // For a program inside this router: opens a stream to an instance at another machine. Use
    // streams_of() for everything else, and call close() at the end, even if the stream is gone. Call
    // wake() after anything that you did outside of a call of `handler`.
    base::Result<streams::StreamId> open(const std::string& machine,
                                         const envelope::StreamRequest& instance,
                                         streams::Handler& handler);
    void close(streams::StreamId stream);
    streams::Streams& streams() { return streams_; }
    streams::Streams& streams_of(streams::StreamId stream);
    // For streams between routers themselves: see EndToEnd.
    MeshSockets& mesh_sockets() { return mesh_sockets_; }
    using OnRouterStream = std::function<void(streams::StreamId, const std::string& machine,
                                              const std::string& purpose)>;
    void on_router_stream(OnRouterStream callback) { on_router_stream_ = std::move(callback); }
    // For the PROXY protocol: a tunnel with this machine has this version of TLS.
    void set_tls_version(const std::string& machine, const std::string& version) {
        tls_versions_[machine] = version;
    }
    void wake() { timer_.set(carriers_.loop().now()); }

    router::ProcessFigures::Streams figures() const;
    bool is_proxied(const std::string& service) const {
        return proxied_service({.to = service}) != nullptr;
    }
    const ServiceProxy& proxy() const { return proxy_; }

    // Applies to new streams.
    void set_options(const streams::Options& options);
    // End streams, because the router stops.
    void reset_protected();
    void reset_all();
    // Ends the streams that the present access rules wouldn't allow.
    void apply_access_rules();
    // Ends the streams with a machine.
    void cut_off(const std::string& machine, const base::Error& why);

    // For StreamSocket.
    void flush_later(StreamSocket& socket) override { to_flush_.push_back(&socket); }
    void on_reached(StreamSocket& socket) override;
    bool on_refused(StreamSocket& socket, const base::Error& why) override;
    void on_gone(StreamSocket& socket, const base::Error* why) override;
    void on_watched(StreamSocket& socket, StreamSocket::Event event, base::ByteView bytes) override;

private:
    using StreamId = streams::StreamId;

    // The code of a stream whose program got nothing, so that another instance may be tried.
    static constexpr std::string_view not_reached = "no-instance";

    // A stream with the socket of its program, or one that is being dialled.
    struct Program {
        std::unique_ptr<StreamSocket> socket{};
        std::unique_ptr<io::Dialler> dialler{};
        std::string service;
        std::string named{};    // see StreamTarget
        std::string owner;      // who uses the stream
        std::string machine{};  // of the other end
        bool opened_here = false;
        StreamTarget to{};  // as the program asked for it
        base::Instant chosen_at{};
        std::vector<std::uint64_t> tried{};    // instances; the last one is in use
        std::shared_ptr<const void> chosen{};  // see router::Router::ChosenInstance
        bool is_protected = false;
        bool is_authorized = false;           // see join()
        bool is_call = false;                 // a streamed call, which its handler has opened
        bool is_proxied = false;              // it leads to HAProxy, and not to an instance
        std::string address{};                // of the instance, at its own machine
        streams::Handler* handler = nullptr;  // of a program inside this router
        std::string peer{};                   // see envelope::StreamRequest
        std::optional<services::HttpWatch> watch{};
        std::shared_ptr<router::ServiceMeter> meter{};  // only at the instance's end
        std::unique_ptr<tracing::Span> span{};          // if it is sampled
        std::string traceparent{};                      // the caller's
    };
    using Caller = StreamCaller;
    // A stream that another machine has opened.
    struct Asked {
        StreamId stream = 0;
        std::string machine;
        base::Bytes request;
        bool is_protected = false;
    };
    // A message from this machine to itself.
    struct Local {
        std::shared_ptr<base::Bytes> message;
        streams::Streams* to = nullptr;
    };
    struct TunnelCarrier final : streams::Carrier {
        explicit TunnelCarrier(ByteStreams& owner) : of(owner) {}
        Sent send(std::string_view machine, base::ByteView head, base::ByteView bytes,
                  const std::shared_ptr<base::Bytes>* owner) override;
        bool has_sound_route(std::string_view machine) const override {
            return of.has_sound_route(machine);
        }

        ByteStreams& of;
    };

    Sent send(std::string_view machine, base::ByteView head, base::ByteView bytes,
              const std::shared_ptr<base::Bytes>* owner) override;
    bool has_sound_route(std::string_view machine) const override {
        return carriers_.router().streams().has_sound_route(machine);
    }

    void connect(const router::Router::Connect& asked, std::unique_ptr<io::Stream> client);
    base::Result<std::string> join(std::unique_ptr<StreamSocket> program,
                                   const std::string& service, const Caller& caller);
    base::Result<std::string> join(std::unique_ptr<StreamSocket> program,
                                   const StreamTarget& target, const Caller& caller);
    base::Result<StreamTarget> target_of(const std::string& destination) const;
    base::Result<StreamId> choose(const StreamTarget& target, const Caller& caller,
                                  StreamSocket& socket, std::vector<std::uint64_t> tried = {});
    base::Result<StreamId> open(const std::string& machine, const envelope::StreamRequest& instance,
                                streams::Handler& handler, bool is_authorized,
                                const std::string& named = {});
    base::Result<StreamId> open(Program program, const envelope::StreamRequest& instance,
                                streams::Handler& handler);
    streams::Streams& streams_for(bool is_protected) {
        return is_protected ? protected_ : streams_;
    }
    streams::Streams::OnOpen queue_asked(bool is_protected);
    Sent send_to_self(streams::Streams& to, base::ByteView head, base::ByteView bytes);
    std::string routable_peer(const std::string& peer, const std::string& machine) const;
    router::Refused why_forbidden(const Program& program) const;
    void reset_if(const std::function<std::optional<base::Error>(const Program&)>& why_reset);
    base::Error shutting_down() const;
    void watch_tunnels();
    void log_finished(const Program& program, const base::Error* why);
    std::optional<base::Error> why_no_place(const std::string& owner);
    void report(const std::string& event, const std::string& service, const std::string& owner,
                const base::Error& why);
    void dial(const Asked& asked);
    void on_dialled(StreamId stream, const services::InstanceKey& instance, bool is_checked,
                    base::Result<std::unique_ptr<io::Stream>> socket);
    void accept(StreamId stream, std::unique_ptr<io::Stream> socket);
    // byte_streams_calls.cpp
    void await_handler(const router::Router::Connect& asked,
                       std::unique_ptr<transport::DataStream> caller);
    void join_caller(std::unique_ptr<StreamSocket> handler, const envelope::Ticket& ticket,
                     const std::string& owner);
    void accept_handler(const Asked& asked, const envelope::Ticket& ticket);
    // byte_streams_http.cpp
    const router::ServiceEntry* proxied_service(const StreamTarget& target) const;
    base::Result<StreamId> open_to_proxy(const std::string& service, const Caller& caller,
                                         streams::Handler& handler);
    bool is_for_proxy(const std::string& machine, const envelope::StreamRequest& request) const;
    void dial_proxy(StreamId stream, const envelope::StreamRequest& request);
    void on_proxy_dialled(StreamId stream, const Caller& caller,
                          base::Result<std::unique_ptr<io::Stream>> socket);
    void join_from_proxy(std::unique_ptr<io::Stream> haproxy, base::Bytes first_bytes,
                         const StreamTarget& target, const Caller& caller);
    std::optional<services::HttpWatch> watch_for(
        const router::Router::ChosenInstance& instance) const;
    void note_outcome(const Program& program, bool is_good, base::Instant since);
    // byte_streams_metrics.cpp
    std::string begin_span(Program& program, const envelope::StreamRequest& request);
    void end_span(Program& program, const base::Error* why);
    void begin_metering(Program& program);
    static void end_metering(const Program& program);
    void count_refused(std::string_view destination);
    void meter(Program& program, StreamSocket::Event event, base::ByteView bytes);

    void remove(StreamId stream, const base::Error* why = nullptr);
    void turn();
    bool has_news() const;
    bool is_idle() const;  // turn() would do nothing
    base::Instant next_deadline() const;
    std::vector<router::StreamRow> list() const;

    Carriers& carriers_;
    std::size_t most_;
    std::uint64_t refused_ = 0;  // programs that got no stream
    io::LocalPeers peers_;
    base::FailureLog failures_;
    std::unordered_map<StreamId, Program> programs_;
    std::map<std::string, std::size_t> owners_;  // how many streams each has opened
    std::size_t opened_ = 0;                     // their sum
    std::vector<StreamSocket*> to_flush_;
    std::vector<Asked> asked_;
    std::deque<Local> local_;
    std::vector<Program> ended_;  // until the end of the turn
    io::Timer timer_;
    WaitingCallers waiting_callers_;
    OnRouterStream on_router_stream_;
    std::map<std::string, std::string> tls_versions_;  // by certified machine
    bool uses_protected_ = false;                      // until then, `protected_` needs no turns
    TunnelCarrier tunnel_carrier_{*this};
    streams::Streams streams_;
    streams::Streams protected_;
    MeshSockets mesh_sockets_;
    ServiceProxy proxy_;
};

}  // namespace jetway::daemon
