// Carriers: runs a router. It connects the router's terminals to sockets, dials the neighbours,
// calls the router when a deadline has come, and carries out the router's effects at the end of
// each turn of the loop.
//
// Carrier: one socket and its terminal.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "base/failure_log.h"
#include "router/router.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/local_peers.h"
#include "runtime/transport/dialler.h"

namespace jetway::daemon {

class Carriers;
class InProcessClient;

class Carrier final : public io::StreamHandler {
public:
    // `peer` is for the log: the machine that was dialled, or an address.
    Carrier(Carriers& owner, io::Loop& loop, router::TerminalId id, std::string peer,
            std::unique_ptr<io::Stream> stream, std::string listener = {});

    // Writes everything that the terminal has queued, unless a write is unfinished.
    void write(terminal::OutputQueue& output);
    // Tells the queue how far an unfinished write has come.
    void count_written(terminal::OutputQueue& output);
    const io::Stream& stream() const { return *stream_; }
    // Also asks for BBR if the sample shows a lossy line.
    base::TcpStatistics sample_tcp();
    // Stops reading, or starts again.
    void pause(bool paused);
    // Ends the connection after everything that is queued, with GOODBYE, has been written.
    void finish();
    // Ends it at once, and drops what is unsent.
    void reset() { stream_->reset({"abandoned", "another connection carries the link"}); }

    // Gives the connection to somebody else, who must set its handler.
    std::unique_ptr<io::Stream> release() { return std::move(stream_); }

    router::TerminalId id() const { return id_; }
    // The key of the listener that has accepted it, if one has.
    const std::string& listener() const { return listener_; }

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_partial_read() override;
    void on_writable() override;
    void on_closed(const base::Error& why) override;

    Carriers& owner_;
    io::Loop& loop_;
    router::TerminalId id_;
    std::string peer_;
    std::string listener_;
    std::size_t unsent_limit_ = 0;
    std::chrono::seconds keepalive_{};
    std::uint64_t rings_asked_ = 0;
    std::size_t unfinished_ = 0;  // bytes of the write that is under way
    std::vector<base::Chunk> chunks_;  // scratch of write()
    std::unique_ptr<io::Stream> stream_;
};

class Carriers {
public:
    // For a link to a neighbour: looking up the host name and connecting. Handshakes get more time
    // on a slow link.
    static constexpr base::Duration dial_timeout = std::chrono::seconds(3);

    using OnReport = std::function<void(const base::Report&)>;

    // `loop` and `router` are borrowed. It uses the loop's on_turn_end.
    Carriers(io::Loop& loop, router::Router& router, OnReport on_report);
    ~Carriers();
    Carriers(const Carriers&) = delete;
    Carriers& operator=(const Carriers&) = delete;

    // A new connection at the listener with this key.
    void accept(router::Arrival from, std::unique_ptr<io::Stream> stream,
                const std::string& listener = {});
    // Router::admit() for a client whose certificate may be from a former CA.
    base::Result<router::ClientRules> admit(const router::Arrival& who,
                                            const io::Stream& stream) const;
    io::LocalPeers& peers() { return peers_; }
    // Connects a terminal that the router has opened to its stream. With the id 0, it closes the stream.
    void carry(router::TerminalId id, std::unique_ptr<io::Stream> stream,
               const std::string& listener = {});
    // Sets where to dial a neighbour. Without a target we wait for it to dial us. `is_hint`: discovery
    // has found the address, so another member there is no reason for a warning.
    void set_target(const std::string& peer, std::optional<transport::Target> target,
                    bool is_hint = false);

    // True while the dial of that link is in its handshakes.
    bool is_handshaking(const std::string& peer) const;
    // A router that is short of CPU finishes no handshake if all its callers give up and call again.
    // So after one has timed out, dials to that address get more time for a while.
    void note_slow(const transport::Target& target);
    base::Duration extra_time(const transport::Target& target) const;

    // Sets the certificates for neighbours that are dialled from now on.
    void set_tls(std::shared_ptr<const io::TlsContext> tls) { tls_ = std::move(tls); }
    const std::shared_ptr<const io::TlsContext>& tls() const { return tls_; }
    // Ends the connections to other routers that would be refused now: by the CAs of set_tls(), or
    // because they came without TLS. It checks later connections, too, since their handshakes may
    // have begun before. The argument is from plain_link_listeners().
    void set_link_rules(std::optional<std::set<std::string>> plain_listeners);
    void set_proxy(transport::ProxySettings proxy) { proxy_ = std::move(proxy); }
    const transport::ProxySettings& proxy() const { return proxy_; }

    // Ends the router's turn and carries out its effects. It runs at the end of each turn of the
    // loop. Call it also after you have changed the router outside of a turn.
    void turn();

    // `first` is called before the router's effects are carried out, and again when they have caused
    // new ones. It may change the router.
    // While `is_idle` returns true, it may be left out of turns in which envelopes only pass.
    void before_effects(std::function<void()> first, std::function<bool()> is_idle = {}) {
        before_effects_ = {std::move(first), std::move(is_idle)};
    }
    // Called for each client whose connection shall lead to a service, with that connection.
    using OnConnect =
        std::function<void(router::Router::Connect asked, std::unique_ptr<io::Stream> client)>;
    void on_connect(OnConnect callback) { on_connect_ = std::move(callback); }
    // `then` is called at the end of each turn, when the router has no more effects.
    void after_turn(std::function<void()> then, std::function<bool()> is_idle = {}) {
        after_turn_ = {std::move(then), std::move(is_idle)};
    }
    // Called when the router wants to know whether a server with an address works.
    void on_probe(std::function<void(const router::Router::InstanceProbe&)> callback) {
        on_probe_ = std::move(callback);
    }

    // Called with all effects of the router, for those that Carriers doesn't carry out itself.
    void on_effects(std::function<void(const router::Router::Effects&)> callback) {
        on_effects_ = std::move(callback);
    }

    void attach_in_process(router::TerminalId id, InProcessClient* handler);

    // For Carrier and InProcessClient: their connection has ended.
    void lost(router::TerminalId id, const std::string& why);
    // Reports the end of a connection if TLS was the reason. Repeated reports are rate-limited.
    void report_tls(const std::string& peer, const base::Error& why);

    // For other parts of the daemon: logs an event and adds it to the router's events.
    void report(const base::Report& report) {
        router_.note(report, loop_.now());
        on_report_(report);
    }
    // Only logs it. Other machines can read the events, but not the log.
    void log(const base::Report& report) { on_report_(report); }

    router::Router& router() { return router_; }
    io::Loop& loop() { return loop_; }

private:
    struct Hook {
        std::function<void()> run;
        std::function<bool()> is_idle;

        bool can_be_skipped() const { return is_idle ? is_idle() : !run; }
    };

    bool end_turn_quickly();
    bool turn_streams();
    bool has_stream_news() const;
    void write(const std::vector<router::TerminalId>& terminals);
    void carry_out(const router::Router::Effects& effects);
    void check_link_rules(router::TerminalId id, const io::Stream& stream,
                          const std::string& listener = {});
    void dial(std::size_t link);
    void connect(const router::Router::Connect& asked);
    void close(router::TerminalId id);

    io::Loop& loop_;
    router::Router& router_;
    OnReport on_report_;
    std::shared_ptr<const io::TlsContext> tls_;
    transport::ProxySettings proxy_;
    io::LocalPeers peers_;
    base::FailureLog failures_;
    io::Timer timer_;
    std::unordered_map<router::TerminalId, std::unique_ptr<Carrier>> carriers_;
    std::unordered_map<router::TerminalId, InProcessClient*> in_process_;
    std::map<std::string, transport::Target, std::less<>> targets_;
    std::set<std::string> hinted_;  // the peers whose targets are hints
    std::map<std::string, std::unique_ptr<transport::Dialler>, std::less<>> dials_;  // by peer
    std::map<std::string, base::Instant> slow_until_;                                // by address
    std::vector<std::unique_ptr<Carrier>> ended_;               // until the end of the turn
    std::vector<std::unique_ptr<transport::Dialler>> dialled_;  // until the end of the turn
    Hook before_effects_;
    Hook after_turn_;
    std::vector<router::TerminalId> writes_;  // scratch of end_turn_quickly()
    OnConnect on_connect_;
    std::function<void(const router::Router::InstanceProbe&)> on_probe_;
    std::function<void(const router::Router::Effects&)> on_effects_;
    std::optional<std::set<std::string>> plain_listeners_;
    bool in_turn_ = false;
};

}  // namespace jetway::daemon
