#include "cli/map/map_channel.h"

#include <unistd.h>

#include <cstring>

#include "envelope/hello.h"

namespace jetway::cli {

MapChannel::MapChannel(io::Loop& loop, std::unique_ptr<io::Stream> outer, Events events)
    : loop_(loop),
      events_(std::move(events)),
      outer_(static_cast<transport::DataStream&>(*outer)),
      parts_(std::move(outer),
             [this](const envelope::Hello& hello) {
                 if (events_.on_hello) {
                     events_.on_hello(hello.address);
                 }
             }),
      timer_(loop, [this] { on_writable(); }) {
    parts_.carry_parts([this](base::ByteView value) { return on_value(value); });
    parts_.set_handler(this);
    parts_.start_reading();
}

void MapChannel::greet(const std::string& address) {
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.address = address;
    parts_.say_hello(hello);
}

void MapChannel::send(const MapMessage& message) {
    moved_bytes_ += message.content.size();
    envelope::append_frame(unsent_, {.kind = envelope::Kind::value, .pin = {}}, message.pack());
    timer_.set(loop_.now());
}

void MapChannel::send_file(SentFile file, std::uint64_t offset) {
    file_ = std::move(file);
    offset_ = offset;
    timer_.set(loop_.now());
}

void MapChannel::pause_at(std::uint64_t offset) {
    pause_at_ = offset;
    timer_.set(loop_.now());
}

void MapChannel::resume(Events events, std::uint64_t content_left) {
    events_ = std::move(events);
    content_left_ = content_left;
}

bool MapChannel::is_outage(const base::Error& why) const {
    if (!outer_.has_heard_goodbye()) {
        return why.code == "closed" || why.code == "ECONNRESET" || why.code == "EPIPE";
    }
    return why.code == "shutdown" || why.code == "timeout" || why.code == "no-route" ||
           why.code == "unknown-stream";
}

void MapChannel::end(std::optional<base::Error> error) {
    wants_end_ = true;
    last_error_ = std::move(error);
    timer_.set(loop_.now());
}

// It writes one piece in a turn of the loop, so that other calls get theirs.
void MapChannel::on_writable() {
    constexpr std::uint64_t piece_bytes = 256U << 10U;
    if (parts_.busy() || !parts_.is_open()) {
        return;
    }
    std::vector<io::WriteChunk> chunks(1);
    base::Bytes& piece = chunks.front().own;
    if (!unsent_.empty()) {
        piece = std::exchange(unsent_, {});
        outer_.write(std::move(chunks));
    } else if (offset_ < file_.size) {
        if (offset_ >= pause_at_) {
            return;
        }
        piece.resize(std::min({file_.size, pause_at_, offset_ + piece_bytes}) - offset_);
        const ssize_t count =
            ::pread(file_.file->get(), piece.data(), piece.size(), static_cast<off_t>(offset_));
        if (count <= 0) {
            const base::Error why{"unreadable",
                                  count < 0 ? std::strerror(errno) : "the file has become shorter"};
            parts_.reset({"closed", why.detail});
            return on_closed(why);
        }
        piece.resize(static_cast<std::size_t>(count));
        offset_ += piece.size();
        moved_bytes_ += piece.size();
        parts_.write(std::move(chunks));
    } else if (wants_end_ && !std::exchange(has_ended_, true)) {
        last_error_ ? parts_.end_parts_with(*last_error_) : parts_.end_writing();
    } else {
        return !has_ended_ ? void() : has_heard_end_ ? events_.on_end() : events_.on_sent_all();
    }
    timer_.set(loop_.now());
}

base::Result<std::string> MapChannel::on_value(base::ByteView value) {
    const std::optional<MapMessage> read = MapMessage::read(value);
    if (!read || !events_.on_message || (read->form && content_left_)) {
        return base::Error{"bad-data",
                           "expected bytes, text or JSON: numpy arrays need `client.map`"};
    }
    const MapMessage& message = *read;
    events_.on_message(message);
    if (message.form) {
        content_left_ = message.size;
        moved_bytes_ += message.content.size();
        events_.on_content(message.content, message.size == 0);
    }
    return std::string();
}

void MapChannel::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) {
    if (events_.on_message && content_left_.value_or(0) < bytes.size()) {
        parts_.close();
        return on_closed({"bad-data", "more bytes have come than were announced"});
    }
    if (content_left_) {
        *content_left_ -= bytes.size();
    }
    moved_bytes_ += bytes.size();
    events_.on_content(bytes, content_left_ == 0U);
}

bool MapChannel::on_end() {
    has_heard_end_ = true;
    events_.on_end();
    return true;
}

void MapChannel::on_closed(const base::Error& why) {
    events_.on_closed(why);
}

}  // namespace jetway::cli
