// Frames, the units of Jetway's protocol, and the envelopes in them. docs/protocol.md describes the bytes.
#pragma once

#include <algorithm>
#include <string>
#include <utility>

#include "jetway/detail/msgpack.h"
#include "jetway/envelope.h"

namespace jetway::detail {

enum class FrameKind : std::uint8_t {
    hello = 1,
    envelope = 2,
    ack = 4,
    ping = 5,
    pong = 6,
    attach = 7,
    detach = 8,
    hold = 9,
    resume = 10,
    goodbye = 11,
    data = 13,
    end = 14,
    cancel = 18,
    value = 19,
    work = 20,
    returned = 21,
    backlog = 23,
    discard = 24,
    topic = 25,
};

constexpr std::size_t header_size = 8;
constexpr std::size_t after_length =
    header_size - 4;  // a frame's length counts only what follows it
constexpr std::size_t longest_frame = std::size_t{1} << 28U;
constexpr std::uint8_t possible_duplicate = 4;  // a flag

struct Frame {
    FrameKind kind{};
    std::uint8_t flags = 0;
    std::uint8_t hops = 0;
    Bytes body;
};

// Appends the header of a frame whose body has `size` bytes.
inline void write_header(Bytes& to, FrameKind kind, std::size_t size, std::uint8_t flags = 0,
                         std::uint8_t hops = 0) {
    const std::size_t length = after_length + size;
    for (const unsigned shift : {24U, 16U, 8U, 0U}) {
        to.push_back(static_cast<std::uint8_t>(length >> shift));
    }
    to.insert(to.end(), {static_cast<std::uint8_t>(kind), flags, hops, 0});
}

inline void write_frame(Bytes& to, FrameKind kind, const Bytes& body, std::uint8_t flags = 0,
                        std::uint8_t hops = 0) {
    write_header(to, kind, body.size(), flags, hops);
    to.insert(to.end(), body.begin(), body.end());
}

// Cuts what arrives into frames, however it is divided.
class FrameReader {
public:
    void add(const std::uint8_t* bytes, std::size_t size) {
        if (begin_ == buffer_.size()) {
            buffer_.clear();
            begin_ = 0;
        }
        buffer_.insert(buffer_.end(), bytes, bytes + size);
    }

    // Takes the next frame. Returns false until all of it has arrived. Throws JetwayError `bad-frame` or
    // `too-large` if the bytes are no frame; then nothing that follows makes sense.
    bool next(Frame& frame) {
        if (buffer_.size() - begin_ < header_size) {
            return drop_read();
        }
        const std::uint8_t* head = buffer_.data() + begin_;
        const std::size_t length = std::size_t{head[0]} << 24U | std::size_t{head[1]} << 16U |
                                   std::size_t{head[2]} << 8U | head[3];
        const std::size_t pin = head[7];
        if (length <= after_length + pin) {
            throw JetwayError("bad-frame", "the router sent a frame of length " +
                                               std::to_string(length) + " with a pin of " +
                                               std::to_string(pin));
        }
        if (length > longest_frame) {
            throw JetwayError("too-large", "the router sent a frame of " + std::to_string(length) +
                                               " bytes. Does it speak Jetway's protocol?");
        }
        if (buffer_.size() - begin_ < 4 + length) {
            return drop_read();
        }
        frame.kind = static_cast<FrameKind>(head[4]);
        frame.flags = head[5];
        frame.hops = head[6];
        frame.body.assign(head + header_size + pin, head + 4 + length);
        begin_ += 4 + length;
        return true;
    }

private:
    bool drop_read() {
        buffer_.erase(buffer_.begin(), buffer_.begin() + static_cast<std::ptrdiff_t>(begin_));
        begin_ = 0;
        return false;
    }

    Bytes buffer_;
    std::size_t begin_ = 0;  // what is before it has been read
};

// An envelope whose `data` is still packed. So the thread that uses the data also unpacks it.
class Incoming {
public:
    // Throws JetwayError `bad-data` if the frame's body is no envelope. `data` isn't checked.
    explicit Incoming(Frame frame) : body_(std::move(frame.body)) {
        envelope.duplicate = (frame.flags & possible_duplicate) != 0;
        Unpacker reader(body_);
        for (std::uint64_t left = reader.map(); left > 0; --left) {
            const std::string key = reader.value().as<std::string>();
            if (key == "data") {
                begin_ = position(reader);
                end_ = body_.size();
                if (left == 1) {
                    break;  // the rest is the data
                }
                reader.skip();
                end_ = position(reader);
            } else {
                read_field(key, reader);
            }
        }
        if (envelope.error && envelope.source.rfind("router@", 0) != 0) {
            envelope.error->may_have_run = true;
        }
    }

    const Bytes& body() const { return body_; }
    std::size_t size() const { return body_.size(); }
    std::string call_id() const {
        return detail::call_id(envelope.source, call_suffix_.value_or(call_suffix(envelope.id)));
    }

    // The whole envelope. Throws JetwayError `bad-data` if its data can't be unpacked.
    Envelope open() const {
        Envelope opened = envelope;
        opened.cancellation.attempt_ = attempt;
        opened.cancellation.call_suffix_ = call_suffix_;
        if (begin_ < end_) {
            Unpacker reader(body_.data() + begin_, end_ - begin_);
            opened.data = reader.value();
            if (!reader.at_end()) {
                throw JetwayError("bad-data", "the envelope has bytes after its data");
            }
        }
        return opened;
    }

    Envelope envelope;              // without `data`
    std::string error_destination;  // in an error: where the refused envelope should have gone
    std::optional<Duration> timeout;
    std::string ticket;  // of a streamed call: where its caller waits
    std::uint64_t attempt = 1;

private:
    std::size_t position(const Unpacker& reader) const {
        return static_cast<std::size_t>(reader.at() - body_.data());
    }

    // Unknown keys are skipped: unpacked, they could take forty times their size.
    void read_field(const std::string& key, Unpacker& reader) {
        if (key == "source") {
            envelope.source = reader.value().as<std::string>();
        } else if (key == "destination") {
            envelope.destination = reader.value().as<std::string>();
        } else if (key == "replyTo") {
            envelope.reply_to = reader.value().as<std::string>();
        } else if (key == "id") {
            envelope.id = reader.value();
        } else if (key == "inReplyTo") {
            envelope.in_reply_to = reader.value();
        } else if (key == "headers") {
            envelope.headers = reader.value().as<Headers>();
        } else if (key == "timeoutMs") {
            const Value time = reader.value();
            if (const auto* milliseconds = time.get_if<std::int64_t>()) {
                timeout = Duration(std::min<std::int64_t>(*milliseconds, UINT32_MAX));
            }
        } else if (key == "attempt") {
            read_attempt(reader);
        } else if (key == "jetway:call") {
            read_call_key(reader);
        } else if (key == "stream") {
            ticket = text_of(reader);
            ticket.resize(ticket.rfind("client-call-", 0) == 0 ? ticket.size() : 0);
        } else if (key == "error") {
            read_error(reader);
        } else {
            reader.skip();
        }
    }

    void read_attempt(Unpacker& reader) {
        const std::uint8_t* begin = reader.at();
        reader.skip();
        if (*begin <= 0x7f || (*begin >= 0xcc && *begin <= 0xcf)) {  // an unsigned number
            const auto size = static_cast<std::size_t>(reader.at() - begin);
            attempt = std::max<std::uint64_t>(1, Unpacker(begin, size).value().as<std::uint64_t>());
        }
    }

    void read_call_key(Unpacker& reader) {
        const std::uint8_t* begin = reader.at();
        reader.skip();
        const auto size = static_cast<std::size_t>(reader.at() - begin);
        if (*begin == 0xc0) {  // nil
            return;
        }
        try {
            call_suffix_ = size < 256 ? call_suffix(Unpacker(begin, size).value()) : "";
        } catch (const JetwayError&) {  // no router has checked it
            call_suffix_.emplace();
        }
    }

    void read_error(Unpacker& reader) {
        std::map<std::string, std::string> texts{
            {"code", ""}, {"message", ""}, {"at", ""}, {"destination", ""}, {"causeCode", ""}};
        bool has_begun = false;
        bool is_not_run = false;
        for (std::uint64_t left = reader.map(); left > 0; --left) {
            const std::string key = text_of(reader);
            if (const auto known = texts.find(key); known != texts.end()) {
                known->second = text_of(reader);
            } else {
                const std::uint8_t* value = reader.at();
                reader.skip();
                has_begun = has_begun || (key == "begun" && *value == 0xc3);
                is_not_run = is_not_run || (key == "notRun" && *value == 0xc3);
            }
        }
        envelope.error.emplace(texts["code"], texts["message"]);
        envelope.error->at = texts["at"];
        envelope.error->begun = has_begun;
        envelope.error->may_have_run = has_begun || !is_not_run;
        envelope.error->cause = texts["causeCode"];
        error_destination = texts["destination"];
    }

    // The next value. Empty if it is no text.
    static std::string text_of(Unpacker& reader) {
        const std::uint8_t* begin = reader.at();
        reader.skip();
        const bool is_text = (*begin & 0xe0U) == 0xa0 || (*begin >= 0xd9 && *begin <= 0xdb);
        const auto size = static_cast<std::size_t>(reader.at() - begin);
        return is_text ? Unpacker(begin, size).value().as<std::string>() : std::string();
    }

    Bytes body_;
    std::optional<std::string> call_suffix_;
    std::size_t begin_ = 0;  // of the data
    std::size_t end_ = 0;
};

}  // namespace jetway::detail
