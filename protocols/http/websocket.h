// WebSocket: one end of an established WebSocket (RFC 6455) that carries a stream of frames, as a
// state machine. The upgrade before it is in upgrade.h.
//
//   open ── the peer's Close, a fault of the peer, close() ──► closing
//
// When it is closing, it reads nothing more, and the last bytes of take_control() are our Close.
//
// All messages are binary, and each has one or more whole frames. The peer may fragment them.
// Promises: it answers PING, with at most `most_control` bytes that wait to be written. It never
// waits for the end of a message, whatever length the peer announces. After a fault it closes with
// the code of the RFC. If the fault is in the frames inside, it sends GOODBYE first. Left to
// others: sockets, time, and what the frames mean.
//
//   fault                                                        Close
//   reserved bits, unknown opcodes, wrong masking or fragments   1002
//   a control frame that is too long or fragmented, a bad code   1002
//   a reason that isn't UTF-8                                    1007
//   a text message                                               1003, after GOODBYE bad-frame
//   a frame in two messages, an empty message                    1002, after GOODBYE bad-frame
//   a frame over the limit, for which the terminal says GOODBYE  1009
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/random.h"
#include "base/result.h"
#include "protocols/http/websocket_message.h"
#include "terminal/frame_bounds.h"

namespace jetway::http {

class WebSocket final : private WebSocketReader::Receiver {
public:
    enum class Role { server, client };

    static constexpr std::size_t most_control = 4096;  // bytes

    struct Options {
        Role role = Role::server;
        std::uint32_t max_frame = 16U << 20U;  // limits.max_frame
        bool carries_frames = true;            // if not, messages have any bytes, cut anywhere
    };

    // `random` makes the masking keys of a client. Its seed must come from the system.
    WebSocket(const Options& options, base::Random random);
    WebSocket(const WebSocket&) = delete;
    WebSocket& operator=(const WebSocket&) = delete;

    // Reads the next bytes, cut anywhere. It moves the bytes of the frames inside to the start of
    // `bytes` and returns them. When it is closing, it drops everything.
    std::span<std::uint8_t> on_bytes(std::span<std::uint8_t> bytes);

    // The frames of the WebSocket itself: PONG, Close, and GOODBYE before it. Write them between
    // messages.
    bool has_control() const { return !control_.empty(); }
    base::Bytes take_control();

    // Puts whole frames into messages. Call it only while !closing().
    void wrap(std::vector<base::Chunk>& frames);

    // Sends Close, unless it is closing already. `reason` is ASCII and is cut to 123 bytes.
    void close(std::string_view reason);

    bool closing() const { return closing_; }
    // Why it is closing: `EOF` if the peer sent Close, otherwise `websocket`. The detail has the
    // code and the reason of the Close.
    const base::Error& why() const { return why_; }

private:
    WebSocketFault on_payload(std::span<std::uint8_t> bytes) override;
    WebSocketFault on_message_end() override;
    WebSocketFault on_control(Opcode opcode, base::ByteView payload) override;
    WebSocketFault on_close(base::ByteView payload);
    void say_close(std::uint16_t code, std::string_view words);
    void say_goodbye(std::string_view words);
    std::optional<std::uint32_t> next_mask();

    Role role_;
    bool carries_frames_;
    base::Random random_;
    WebSocketReader reader_;
    terminal::FrameBounds bounds_;
    Masking masking_;
    bool message_is_empty_ = true;    // so far
    std::span<std::uint8_t> output_;  // where the frames go: over the received bytes
    std::size_t written_ = 0;         // bytes of them
    base::Bytes control_;
    bool closing_ = false;
    base::Error why_;
};

}  // namespace jetway::http
