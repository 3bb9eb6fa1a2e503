// Frames of a WebSocket: how they are written and read (RFC 6455, section 5.2).
//
//  0       1         2 ...                                  (2, 8 or 0 bytes)  (4 or 0)
// +-------+---------+-------------------------------------+---------------+----------------+
// | FIN,  | mask?,  | longer lengths: u16 if the 7 bits   | masking key   | payload        |
// | opcode| 7 bits  | are 126, u64 if they are 127        | of a client's | XOR the key,   |
// |       | length  |                                     | frame         | 4 bytes a turn |
// +-------+---------+-------------------------------------+---------------+----------------+
//
// We never fragment a message. Clients must mask everything that they send. So a client copies
// large bodies, which others may share; a server copies nothing large.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/bytes.h"
#include "base/utf8.h"

namespace jetway::http {

enum class Opcode : std::uint8_t {
    continuation = 0,
    text = 1,
    binary = 2,
    close = 8,
    ping = 9,
    pong = 10,
};

// Parts of the first two bytes of a header.
namespace websocket_header {
inline constexpr std::uint8_t final_bit = 0x80;
inline constexpr std::uint8_t reserved_bits = 0x70;
inline constexpr std::uint8_t opcode_bits = 0x0f;
inline constexpr std::uint8_t control_bit = 0x08;  // of the opcode
inline constexpr std::uint8_t mask_bit = 0x80;
inline constexpr std::uint8_t length_bits = 0x7f;
inline constexpr std::uint8_t two_bytes_follow = 126;
inline constexpr std::uint8_t eight_bytes_follow = 127;
inline constexpr std::size_t longest = 14;
inline constexpr std::size_t longest_control = 125;  // of the payload of a control frame
}  // namespace websocket_header

// A message has whole frames of up to so many bytes together, or one longer frame. So a receiver
// that waits for the end of a message gets the first frames soon, and many small frames don't
// exceed the limits of its library.
inline constexpr std::size_t longest_message = std::size_t{64} << 10U;

// Masks or unmasks `bytes`, which start at offset `at` of a payload (RFC 6455, section 5.3).
void apply_mask(std::span<std::uint8_t> bytes, std::uint32_t mask, std::size_t at);

// Appends a message or a control frame, masked if there is a key.
void append_message(base::Bytes& to, Opcode opcode, base::ByteView payload,
                    std::optional<std::uint32_t> mask);

// The things that a client needs to mask its messages.
struct Masking {
    std::function<std::uint32_t()> next_key;  // called for each message
    std::shared_ptr<base::Bytes> copies;      // of large bodies; its memory is used again
};

// Puts whole frames, as OutputQueue::take gives them, into binary messages. `masking` is null for a
// server.
void put_into_messages(std::vector<base::Chunk>& frames, Masking* masking);

// --- reading

// The codes of a Close (RFC 6455, section 7.4.1).
namespace close_code {
inline constexpr std::uint16_t normal = 1000;
inline constexpr std::uint16_t protocol_error = 1002;
inline constexpr std::uint16_t unsupported = 1003;
inline constexpr std::uint16_t none = 1005;  // stands for a Close without a code
inline constexpr std::uint16_t invalid_text = 1007;
inline constexpr std::uint16_t too_big = 1009;
}  // namespace close_code

// Why a WebSocket must be closed.
struct WebSocketFault {
    std::uint16_t code = 0;  // for the Close; 0 if there is no fault
    const char* words = "";  // at most 123 bytes
    bool in_stream = false;  // in the frames inside: a GOODBYE comes before the Close

    explicit operator bool() const { return code != 0; }
};

// WebSocketReader: finds and checks the frames of a WebSocket (RFC 6455, section 5).
//
// It unmasks the payload in place and hands it out as it comes. So it never holds more than a
// header and a control frame. After a fault it reads nothing more.
class WebSocketReader {
public:
    // Receives what is read. Each function may return a fault, which ends the reading.
    class Receiver {
    public:
        virtual ~Receiver() = default;
        // A part of a message, inside the bytes that were fed; never empty.
        virtual WebSocketFault on_payload(std::span<std::uint8_t> bytes) = 0;
        virtual WebSocketFault on_message_end() = 0;
        // A complete PING, PONG or Close. A Close ends the reading.
        virtual WebSocketFault on_control(Opcode opcode, base::ByteView payload) = 0;
    };

    // `masked`: the peer is a client, and must mask its frames. A server must not. `messages`:
    // `binary` or `text`, the only kind that may come.
    explicit WebSocketReader(bool masked, Opcode messages = Opcode::binary)
        : masked_(masked), messages_(messages) {}

    // Reads the next bytes, cut anywhere. It unmasks them in place.
    WebSocketFault feed(std::span<std::uint8_t> bytes, Receiver& receiver);

private:
    std::size_t header_size() const;
    WebSocketFault check_start() const;
    WebSocketFault begin();
    WebSocketFault end(Receiver& receiver);
    Opcode opcode() const {
        return static_cast<Opcode>(header_[0] & websocket_header::opcode_bits);
    }
    bool is_control() const { return (header_[0] & websocket_header::control_bit) != 0; }

    bool masked_;
    Opcode messages_;
    bool ended_ = false;
    bool in_message_ = false;  // a binary message has begun and not ended
    std::array<std::uint8_t, websocket_header::longest> header_{};
    std::size_t held_ = 0;  // bytes of the header that have come
    bool in_payload_ = false;
    std::uint64_t left_ = 0;  // bytes that the payload still lacks
    std::uint32_t mask_ = 0;
    std::size_t phase_ = 0;  // bytes of the payload that have come, modulo 4
    std::array<std::uint8_t, websocket_header::longest_control> control_{};
    std::size_t control_size_ = 0;
};

using base::is_utf8;

}  // namespace jetway::http
