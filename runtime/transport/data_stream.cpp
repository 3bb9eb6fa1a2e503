#include "runtime/transport/data_stream.h"

#include <algorithm>
#include <array>

namespace jetway::transport {

using envelope::Kind;

namespace {

constexpr auto last_words_time = std::chrono::seconds(2);
constexpr std::size_t length_size = 4;  // a frame's `length` doesn't count its own bytes
constexpr std::uint32_t part_length_max = (8U << 20U) + envelope::least_length;

base::Bytes frame_of(Kind kind, base::ByteView body) {
    base::Bytes frame;
    envelope::append_frame(frame, {.kind = kind, .flags = 0, .hops = 0, .pin = {}}, body);
    return frame;
}

base::Bytes end_frame() {
    constexpr std::array<std::uint8_t, 1> nil = {0xc0};
    return frame_of(Kind::end, nil);
}

std::vector<io::WriteChunk> chunks_of(base::Bytes bytes) {
    std::vector<io::WriteChunk> chunks(1);
    chunks.front().own = std::move(bytes);
    return chunks;
}

}  // namespace

DataStream::DataStream(std::unique_ptr<io::Stream> below, OnHello on_hello)
    : below_(std::move(below)),
      on_hello_(std::move(on_hello)),
      alive_(std::make_shared<bool>(true)) {
    below_->set_handler(this);
}

DataStream::~DataStream() {
    *alive_ = false;
}

void DataStream::say_hello(const envelope::Hello& ours) {
    base::Bytes body;
    envelope::append_hello(body, ours);
    below_->write(chunks_of(frame_of(Kind::hello, body)));
}

// --- writing

// One write is one frame.
std::size_t DataStream::write(std::vector<io::WriteChunk>&& chunks) {
    std::size_t size = 0;
    for (const io::WriteChunk& chunk : chunks) {
        size += chunk.view().size();
    }
    if (size == 0) {
        return 0;
    }
    io::WriteChunk header;
    envelope::append_header(header.own, {.kind = Kind::data, .flags = 0, .hops = 0, .pin = {}},
                            size);
    chunks.insert(chunks.begin(), std::move(header));
    const std::size_t done = below_->write(std::move(chunks));
    return done - std::min(done, envelope::header_size);
}

void DataStream::on_writable() {
    if (std::exchange(to_end_, false)) {
        end_writing();
    }
    if (handler() != nullptr) {
        handler()->on_writable();  // may destroy this
    }
}

void DataStream::end_writing() {
    said_end_ = true;
    if (bytes_of_) {
        return below_->end_writing();
    }
    to_end_ = busy();
    if (!to_end_) {
        below_->write(chunks_of(end_frame()));
    }
}

void DataStream::end_parts_with(const base::Error& why) {
    base::Bytes body;
    envelope::append_goodbye(body, {why.code, why.detail});
    below_->write(chunks_of(frame_of(Kind::goodbye, body)));
    end_writing();
}

void DataStream::reset_after(base::ByteView last_words, const base::Error& why) {
    if (bytes_of_) {
        return below_->reset(why);
    }
    base::Bytes frames = last_words.empty() ? base::Bytes() : frame_of(Kind::data, last_words);
    if (to_end_) {
        base::append(frames, end_frame());
    }
    base::Bytes body;
    envelope::append_goodbye(body, {why.code, why.detail});
    base::append(frames, frame_of(Kind::goodbye, body));
    below_->end_with(std::move(frames), last_words_time);
}

void DataStream::end_with(base::Bytes last_words, base::Duration at_most) {
    base::Bytes frames = last_words.empty() ? base::Bytes() : frame_of(Kind::data, last_words);
    if (!bytes_of_ && (!said_end_ || to_end_)) {
        base::append(frames, end_frame());
    }
    below_->end_with(std::move(frames), at_most);
}

// --- reading

void DataStream::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) {
    const auto alive = alive_;
    while (*alive && is_open() && !bytes.empty()) {
        if (data_ == 0) {
            bytes = read_other(bytes);
            continue;
        }
        const base::ByteView data = bytes.first(std::min(data_, bytes.size()));
        bytes = bytes.subspan(data.size());
        data_ -= data.size();
        handler()->on_read(data, owner);
    }
}

// Reads the next part of a header, or of a frame that isn't DATA. Returns the rest of the bytes.
base::ByteView DataStream::read_other(base::ByteView bytes) {
    const auto length = [this] { return base::read_be<std::uint32_t>(unfinished_.data()); };
    const std::size_t size =
        unfinished_.size() < envelope::header_size ? envelope::header_size : length_size + length();
    const std::size_t step = std::min(size - unfinished_.size(), bytes.size());
    base::append(unfinished_, bytes.first(step));
    const base::ByteView rest = bytes.subspan(step);
    if (unfinished_.size() < size) {
        return rest;
    }
    const auto kind = static_cast<Kind>(unfinished_[4]);
    if (size > envelope::header_size) {
        const base::Bytes whole = std::exchange(unfinished_, {});
        on_frame(kind, base::ByteView(whole).subspan(envelope::header_size));  // may destroy this
        return rest;
    }
    const bool pinned = unfinished_[7] != 0;
    if (pinned || length() <= envelope::least_length ||
        (kind != Kind::data && length() > (bytes_of_ ? part_length_max : envelope::max_hello))) {
        fail({"bad-frame", peer_name() + " does not speak Jetway's protocol"});
    } else if (kind == Kind::data) {
        data_ = length() - envelope::least_length;
        unfinished_.clear();
    }
    return rest;
}

void DataStream::on_frame(Kind kind, base::ByteView body) {
    if (kind == Kind::goodbye) {
        const envelope::Goodbye goodbye = envelope::read_goodbye(body);
        heard_goodbye_ = true;
        fail({goodbye.code.empty() ? "closed" : goodbye.code, goodbye.message});
    } else if (kind == Kind::hello && on_hello_) {
        const base::Result<envelope::Hello> hello = envelope::read_hello(body, 0);
        if (!hello) {
            return fail(hello.error());
        }
        std::exchange(on_hello_, {})(*hello);
    } else if (kind == Kind::value && bytes_of_) {
        const base::Result<std::string> text = bytes_of_(body);
        if (!text) {
            return fail(text.error());
        }
        const auto bytes = std::make_shared<base::Bytes>(text->begin(), text->end());
        if (!bytes->empty()) {
            handler()->on_read(*bytes, bytes);
        }
    } else if (kind == Kind::end && !bytes_of_ && !std::exchange(heard_end_, true) &&
               !handler()->on_end()) {
        fail({"EOF", peer_name() + " closed the connection"});
    }
}

bool DataStream::on_end() {
    heard_end_ = heard_end_ || (bytes_of_ && data_ == 0 && unfinished_.empty());
    return bytes_of_ && heard_end_ && handler()->on_end();
}

void DataStream::on_closed(const base::Error& why) {
    const bool early = why.code == "EOF" && !(said_end_ && heard_end_);
    fail(early ? base::Error{"closed", peer_name() + " closed the connection before the end"}
               : why);
}

void DataStream::fail(const base::Error& why) {
    below_->close();
    if (handler() != nullptr) {
        handler()->on_closed(why);  // may destroy this
    }
}

}  // namespace jetway::transport
