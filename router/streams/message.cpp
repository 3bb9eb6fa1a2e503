#include "router/streams/message.h"

#include <algorithm>

namespace jetway::streams {

namespace {

constexpr std::size_t head_size = 18;  // without the machine
constexpr std::size_t data_size = 21;  // the fields of `data`

}  // namespace

std::optional<Message> read_message(base::ByteView body,
                                    const std::shared_ptr<base::Bytes>* owner) {
    if (body.size() < head_size || body[16] > static_cast<std::uint8_t>(Message::Kind::wait)) {
        return std::nullopt;
    }
    const std::size_t name = body[17];
    if (name == 0 || body.size() < head_size + name) {
        return std::nullopt;
    }
    Message message;
    message.to = base::read_be<std::uint64_t>(body.data());
    message.from = base::read_be<std::uint64_t>(body.data() + 8);
    message.kind = static_cast<Message::Kind>(body[16]);
    message.machine = base::as_text(body.subspan(head_size, name));
    message.bytes = body.subspan(head_size + name);
    message.owner = owner;
    if (message.kind == Message::Kind::data) {
        if (message.bytes.size() < data_size) {
            return std::nullopt;
        }
        const std::uint8_t* at = message.bytes.data();
        message.sequence = base::read_be<std::uint64_t>(at);
        message.received = base::read_be<std::uint64_t>(at + 8);
        message.window = base::read_be<std::uint32_t>(at + 16);
        message.flags = at[20];
        message.bytes = message.bytes.subspan(data_size);
    }
    return message;
}

void append_head(base::Bytes& to, const Message& message) {
    const bool data = message.kind == Message::Kind::data;
    const std::size_t name = message.machine.size();
    const std::size_t begin = to.size();
    to.resize(begin + head_size + name + (data ? data_size : 0));
    std::uint8_t* at = to.data() + begin;
    base::write_be(at, message.to);
    base::write_be(at + 8, message.from);
    at[16] = static_cast<std::uint8_t>(message.kind);
    at[17] = static_cast<std::uint8_t>(name);
    at = std::copy(message.machine.begin(), message.machine.end(), at + head_size);
    if (data) {
        base::write_be(at, message.sequence);
        base::write_be(at + 8, message.received);
        base::write_be(at + 16, message.window);
        at[20] = message.flags;
    }
}

}  // namespace jetway::streams
