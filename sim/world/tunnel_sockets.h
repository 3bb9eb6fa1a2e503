// TunnelSockets: joins the tunnels of one simulated router with their byte streams.
//
// It stands in for TLS. Each end first sends the name in its certificate, which nobody can forge
// here. All further bytes are scrambled, so that a relay sees nothing that it could recognise.
#pragma once

#include <list>
#include <memory>
#include <optional>

#include "router/router.h"

namespace jetway::sim {

class TunnelSockets {
public:
    // Both must outlive this object. `now` is the world's time.
    TunnelSockets(router::Router& router, const base::Instant& now) : router_(router), now_(now) {}

    // Sets who adds the rest of the peer's certificate to an arrival that has only its name.
    void set_certifier(std::function<void(router::Arrival&)> certify) {
        certify_ = std::move(certify);
    }

    void open(const router::Tunnels::Open& wanted);
    void accept(const std::shared_ptr<router::StreamEnd>& end);
    // Both do nothing if the terminal is no tunnel.
    void write(router::TerminalId terminal);
    void close(router::TerminalId terminal);

    // Gives the router what has come. Call it before the end of each turn.
    void turn();
    bool has_news() const { return has_news_; }

private:
    struct Socket final : streams::Handler {
        Socket(TunnelSockets& owner, router::LinkId id)
            : of(owner), tunnel(id), began(owner.now_) {}
        void on_opened() override {}
        void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) override;
        void on_end() override { note_closed({"EOF", "the other router closed the connection"}); }
        void on_room() override { of.has_news_ = true; }
        void on_finished() override {
            on_broken({"EOF", "the other router closed the connection"});
        }
        void on_broken(const base::Error& why) override;
        void note_closed(const base::Error& why);
        void send(base::Bytes bytes);

        TunnelSockets& of;
        router::LinkId tunnel;  // 0 if the other router has opened it
        base::Instant began;
        std::shared_ptr<router::StreamEnd> end;
        router::TerminalId terminal = 0;  // 0 until the handshake is done
        base::Bytes received;
        std::uint64_t sent_count = 0;
        std::uint64_t received_count = 0;
        std::optional<base::Error> closed_there;
        bool is_closed_here = false;
        bool is_gone = false;
    };

    Socket* find(router::TerminalId terminal);
    void shake_hands(Socket& socket);
    void deliver(Socket& socket);
    void flush(Socket& socket);

    router::Router& router_;
    const base::Instant& now_;
    std::function<void(router::Arrival&)> certify_ = [](router::Arrival&) {};
    std::list<Socket> sockets_;
    bool has_news_ = false;
};

}  // namespace jetway::sim
