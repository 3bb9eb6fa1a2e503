#include "protocols/http/websocket_message.h"

#include <algorithm>
#include <cstring>

#include "base/ensure.h"

namespace jetway::http {

using namespace websocket_header;

namespace {

constexpr std::size_t most_kept = std::size_t{1}
                                  << 20U;  // bytes of memory, for the copies of the next messages

void append_header(base::Bytes& to, Opcode opcode, std::size_t size,
                   std::optional<std::uint32_t> mask) {
    std::array<std::uint8_t, longest> header{};
    std::size_t used = 2;
    header[0] = final_bit | static_cast<std::uint8_t>(opcode);
    if (size <= longest_control) {
        header[1] = static_cast<std::uint8_t>(size);
    } else if (size <= 0xffff) {
        header[1] = two_bytes_follow;
        base::write_be(&header[2], static_cast<std::uint16_t>(size));
        used += 2;
    } else {
        header[1] = eight_bytes_follow;
        base::write_be(&header[2], static_cast<std::uint64_t>(size));
        used += 8;
    }
    if (mask) {
        header[1] |= mask_bit;
        base::write_be(&header[used], *mask);
        used += 4;
    }
    base::append(to, base::ByteView(header).first(used));
}

// A part of what is written: either our own bytes, which can be masked in place, or bytes that
// others share.
struct Run {
    base::ByteView view;
    std::span<std::uint8_t> own;  // the same bytes, if they are our own
    std::shared_ptr<const base::Bytes> owner;
};

// Gives our own bytes an owner, so that pieces of them can be written.
std::vector<Run> runs_of(std::vector<base::Chunk>& frames) {
    std::vector<Run> runs;
    for (base::Chunk& chunk : frames) {
        if (!chunk.own.empty()) {
            const auto owner = std::make_shared<base::Bytes>(std::move(chunk.own));
            runs.push_back({.view = *owner, .own = *owner, .owner = owner});
        } else if (!chunk.shared.view.empty()) {
            runs.push_back({.view = chunk.shared.view, .own = {}, .owner = chunk.shared.owner});
        }
    }
    return runs;
}

// A position in the frames.
class Place {
public:
    explicit Place(const std::vector<Run>& runs) : runs_(&runs) {}

    bool at_end() const { return run_ == runs_->size(); }
    const Run& run() const { return (*runs_)[run_]; }
    std::size_t offset() const { return offset_; }
    // The rest of the run.
    base::ByteView rest() const { return run().view.subspan(offset_); }

    void advance(std::size_t bytes) {
        while (bytes > 0) {
            ensure(!at_end(), "only whole frames are written");
            const std::size_t step = std::min(bytes, rest().size());
            offset_ += step;
            bytes -= step;
            if (offset_ == run().view.size()) {
                ++run_;
                offset_ = 0;
            }
        }
    }

    // The size of the frame that starts here, with its length field.
    std::size_t frame_size() const {
        if (rest().size() >= 4) {
            return std::size_t{4} + base::read_be<std::uint32_t>(rest().data());
        }
        Place reading = *this;
        std::size_t length = 0;
        for (int i = 0; i < 4; ++i) {
            ensure(!reading.at_end(), "only whole frames are written");
            length = (length << 8U) | reading.rest().front();
            reading.advance(1);
        }
        return 4 + length;
    }

private:
    const std::vector<Run>* runs_;
    std::size_t run_ = 0;
    std::size_t offset_ = 0;
};

// The size of the message that starts at `place`.
std::size_t message_size(Place place) {
    std::size_t size = 0;
    while (!place.at_end()) {
        const std::size_t frame = place.frame_size();
        if (size > 0 && size + frame > longest_message) {
            break;
        }
        size += frame;
        place.advance(frame);
    }
    return size;
}

// Collects the chunks to write. Headers and small pieces are copied together. Large pieces aren't
// copied, unless others share them and they must be masked.
class Messages {
public:
    // `copies` has space for all masked copies.
    explicit Messages(std::shared_ptr<base::Bytes> copies) : copies_(std::move(copies)) {}

    void begin(std::size_t size, std::optional<std::uint32_t> mask) {
        mask_ = mask;
        at_ = 0;
        append_header(tail(), Opcode::binary, size, mask);
    }

    void add(const Run& run, std::size_t from, std::size_t size) {
        const base::ByteView bytes = run.view.subspan(from, size);
        std::span<std::uint8_t> to_mask = run.own.empty() ? run.own : run.own.subspan(from, size);
        if (size < small) {
            base::append(tail(), bytes);
            to_mask = std::span(tail()).last(size);
        } else if (mask_ && run.own.empty()) {
            base::append(*copies_, bytes);
            to_mask = std::span(*copies_).last(size);
            chunks_.emplace_back().shared = {.view = to_mask, .owner = copies_};
        } else {
            chunks_.emplace_back().shared = {.view = bytes, .owner = run.owner};
        }
        if (mask_) {
            apply_mask(to_mask, *mask_, at_);
        }
        at_ += size;
    }

    std::vector<base::Chunk> take() { return std::move(chunks_); }

private:
    static constexpr std::size_t small = 512;  // copying fewer bytes costs less than another chunk

    base::Bytes& tail() {
        if (chunks_.empty() || chunks_.back().own.empty()) {
            chunks_.emplace_back();
        }
        return chunks_.back().own;
    }

    std::shared_ptr<base::Bytes> copies_;
    std::vector<base::Chunk> chunks_;
    std::optional<std::uint32_t> mask_;
    std::size_t at_ = 0;  // bytes of the message's payload
};

// Memory for copies of all bytes that others share.
std::shared_ptr<base::Bytes> room_for(const std::vector<Run>& runs, Masking& masking) {
    std::size_t size = 0;
    for (const Run& run : runs) {
        size += run.own.empty() ? run.view.size() : 0;
    }
    if (!masking.copies || masking.copies.use_count() > 1) {
        masking.copies = std::make_shared<base::Bytes>();
    }
    masking.copies->clear();
    masking.copies->reserve(size);
    return masking.copies;
}

WebSocketFault broken(const char* words) {
    return {close_code::protocol_error, words, false};
}

}  // namespace

void apply_mask(std::span<std::uint8_t> bytes, std::uint32_t mask, std::size_t at) {
    std::array<std::uint8_t, 8> key{};
    base::write_be(key.data(), mask);
    std::rotate(key.begin(), key.begin() + static_cast<std::ptrdiff_t>(at % 4), key.begin() + 4);
    std::copy_n(key.begin(), 4, key.begin() + 4);
    std::uint64_t wide_key = 0;
    std::memcpy(&wide_key, key.data(), key.size());
    std::size_t done = 0;
    for (; done + sizeof(wide_key) <= bytes.size(); done += sizeof(wide_key)) {
        std::uint64_t word = 0;
        std::memcpy(&word, bytes.data() + done, sizeof(word));
        word ^= wide_key;
        std::memcpy(bytes.data() + done, &word, sizeof(word));
    }
    for (; done < bytes.size(); ++done) {
        bytes[done] ^= key[done % 4];
    }
}

void append_message(base::Bytes& to, Opcode opcode, base::ByteView payload,
                    std::optional<std::uint32_t> mask) {
    append_header(to, opcode, payload.size(), mask);
    base::append(to, payload);
    if (mask) {
        apply_mask(std::span(to).last(payload.size()), *mask, 0);
    }
}

void put_into_messages(std::vector<base::Chunk>& frames, Masking* masking) {
    std::size_t total = 0;
    for (const base::Chunk& chunk : frames) {
        total += chunk.view().size();
    }
    if (masking == nullptr && total > 0 && total <= longest_message) {
        base::Chunk header;
        append_header(header.own, Opcode::binary, total, std::nullopt);
        frames.insert(frames.begin(), std::move(header));
        return;
    }
    const std::vector<Run> runs = runs_of(frames);
    Messages messages(masking == nullptr ? nullptr : room_for(runs, *masking));
    Place place(runs);
    while (!place.at_end()) {
        std::size_t left = message_size(place);
        messages.begin(left,
                       masking == nullptr ? std::nullopt : std::optional(masking->next_key()));
        while (left > 0) {
            const std::size_t step = std::min(left, place.rest().size());
            messages.add(place.run(), place.offset(), step);
            place.advance(step);
            left -= step;
        }
    }
    frames = messages.take();
    if (masking != nullptr && masking->copies->capacity() > most_kept) {
        masking->copies.reset();
    }
}

// --- reading

// The size of the whole header. Needs its first two bytes.
std::size_t WebSocketReader::header_size() const {
    const std::uint8_t length = header_[1] & length_bits;
    const std::size_t extended = length == two_bytes_follow     ? 2
                                 : length == eight_bytes_follow ? 8
                                                                : 0;
    return 2 + extended + (masked_ ? 4 : 0);
}

// Checks the first two bytes of a header.
WebSocketFault WebSocketReader::check_start() const {
    const bool final = (header_[0] & final_bit) != 0;
    if ((header_[0] & reserved_bits) != 0) {
        return broken("a reserved bit is set, but there is no extension");
    }
    if (((header_[1] & mask_bit) != 0) != masked_) {
        return broken(masked_ ? "a client must mask its frames"
                              : "a server must not mask its frames");
    }
    switch (opcode()) {
        case Opcode::close:
        case Opcode::ping:
        case Opcode::pong:
            if (!final || (header_[1] & length_bits) > longest_control) {
                return broken("a control frame is one frame of at most 125 bytes");
            }
            return {};
        case Opcode::continuation:
            return in_message_ ? WebSocketFault{} : broken("a continuation without a message");
        case Opcode::text:
        case Opcode::binary:
            if (in_message_) {
                return broken("a message began before the last one ended");
            }
            if (opcode() != messages_) {
                return {close_code::unsupported,
                        messages_ == Opcode::binary ? "expected binary messages, not text"
                                                    : "expected text, not binary messages",
                        true};
            }
            return {};
        default:
            return broken("an unknown opcode");
    }
}

// The header is complete.
WebSocketFault WebSocketReader::begin() {
    const std::uint8_t length = header_[1] & length_bits;
    if (length == two_bytes_follow) {
        left_ = base::read_be<std::uint16_t>(&header_[2]);
    } else if (length == eight_bytes_follow) {
        left_ = base::read_be<std::uint64_t>(&header_[2]);
    } else {
        left_ = length;
    }
    // A length must be written in the shortest way, and have at most 63 bits (RFC 6455, section
    // 5.2).
    if ((length == two_bytes_follow && left_ < two_bytes_follow) ||
        (length == eight_bytes_follow && (left_ <= 0xffff || left_ >> 63U != 0))) {
        return broken("a length isn't written in the shortest way");
    }
    mask_ = masked_ ? base::read_be<std::uint32_t>(&header_[header_size() - 4]) : 0;
    phase_ = 0;
    control_size_ = 0;
    in_payload_ = true;
    in_message_ = in_message_ || !is_control();
    return {};
}

// The payload is complete.
WebSocketFault WebSocketReader::end(Receiver& receiver) {
    in_payload_ = false;
    held_ = 0;
    if (is_control()) {
        ended_ = opcode() == Opcode::close;
        return receiver.on_control(opcode(), base::ByteView(control_).first(control_size_));
    }
    if ((header_[0] & final_bit) == 0) {
        return {};
    }
    in_message_ = false;
    return receiver.on_message_end();
}

WebSocketFault WebSocketReader::feed(std::span<std::uint8_t> bytes, Receiver& receiver) {
    WebSocketFault fault;
    while (!ended_ && !fault && (!bytes.empty() || (in_payload_ && left_ == 0))) {
        if (!in_payload_) {
            const std::size_t wanted = held_ < 2 ? 2 : header_size();
            const std::size_t step = std::min(wanted - held_, bytes.size());
            std::copy_n(bytes.begin(), step, header_.begin() + static_cast<std::ptrdiff_t>(held_));
            held_ += step;
            bytes = bytes.subspan(step);
            if (held_ == 2) {
                fault = check_start();
            }
            if (!fault && held_ >= 2 && held_ == header_size()) {
                fault = begin();
            }
            continue;
        }
        const auto step = static_cast<std::size_t>(std::min<std::uint64_t>(left_, bytes.size()));
        const std::span<std::uint8_t> payload = bytes.first(step);
        bytes = bytes.subspan(step);
        left_ -= step;
        if (masked_) {
            apply_mask(payload, mask_, phase_);
            phase_ = (phase_ + step) % 4;
        }
        if (is_control()) {
            std::copy(payload.begin(), payload.end(),
                      control_.begin() + static_cast<std::ptrdiff_t>(control_size_));
            control_size_ += step;
        } else if (!payload.empty()) {
            fault = receiver.on_payload(payload);
        }
        if (!fault && left_ == 0) {
            fault = end(receiver);
        }
    }
    ended_ = ended_ || fault;
    return fault;
}

}  // namespace jetway::http
