// TextSocket: a WebSocket that carries texts, over a Stream that is open already.
//
//     upgrade ──► on_open ──► on_text, send() … ──► on_closed
//
// Each callback may destroy the TextSocket. Texts have at most `longest_text` bytes. The side that
// dialled sends a ping every 10 s. If nothing comes for 30 s, the connection is closed.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "protocols/http/upgrade.h"
#include "protocols/http/websocket_message.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::transport {

class TextSocket final : private io::StreamHandler, private http::WebSocketReader::Receiver {
public:
    static constexpr std::size_t longest_text = std::size_t{16} << 20U;

    struct Events {
        std::function<void()> on_open;
        std::function<void(const std::string& text)> on_text;
        std::function<void(const base::Error& why)> on_closed;
    };

    // For the side that has dialled.
    TextSocket(io::Loop& loop, std::unique_ptr<io::Stream> stream,
               const http::UpgradeClient::Target& target, Events events);
    // For the other side.
    TextSocket(io::Loop& loop, std::unique_ptr<io::Stream> stream,
               http::UpgradeServer::Policy policy, Events events);
    ~TextSocket() override { *alive_ = false; }
    TextSocket(const TextSocket&) = delete;
    TextSocket& operator=(const TextSocket&) = delete;

    // Only after on_open.
    void send(std::string_view text) { write(http::Opcode::text, base::as_bytes(text)); }
    

private:
    TextSocket(io::Loop& loop, std::unique_ptr<io::Stream> stream, Events events, bool dialled);

    std::size_t upgrade(base::ByteView bytes);
    void write(http::Opcode opcode, base::ByteView payload);
    void flush();
    void close(const base::Error& why);
    void on_time();

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override { flush(); }
    void on_closed(const base::Error& why) override { close(why); }

    http::WebSocketFault on_payload(std::span<std::uint8_t> bytes) override;
    http::WebSocketFault on_message_end() override;
    http::WebSocketFault on_control(http::Opcode opcode, base::ByteView payload) override;

    io::Loop& loop_;
    Events events_;
    const bool dialled_;
    base::Random random_;
    std::unique_ptr<http::UpgradeClient> client_;  // one of the two, until the upgrade is done
    std::unique_ptr<http::UpgradeServer> server_;
    http::WebSocketReader reader_;
    std::string text_;  // of the message that is coming
    base::Bytes output_;
    base::Instant heard_;
    std::shared_ptr<bool> alive_;  // false once a callback has destroyed this
    std::unique_ptr<io::Stream> stream_;
    io::Timer timer_;
};

}  // namespace jetway::transport
