#include "cli/map/map_channel.h"

#include <unistd.h>

#include <cstring>

#include "envelope/cursor.h"
#include "envelope/hello.h"
#include "envelope/packer.h"

namespace jetway::cli {

namespace {

bool read_map_item(envelope::Cursor& cursor, MapMessage& message) {
    std::uint32_t items = 0;
    std::uint32_t fields = 0;
    std::uint64_t form = 0;
    if (!cursor.read_array(items) || items != 1 || !cursor.read_array(fields) || fields != 2 ||
        !cursor.read_unsigned(form) || form > 2) {
        return false;
    }
    message.form = static_cast<MapMessage::Form>(form);
    if (base::ByteView content; envelope::Cursor(cursor.rest()).read_binary(content)) {
        message.content.assign(content.begin(), content.end());
        return cursor.skip();
    }
    return cursor.read_unsigned(message.size);
}

bool read_map_field(envelope::Cursor& cursor, MapMessage& message) {
    std::string_view key;
    if (!cursor.read_text(key)) {
        return false;
    }
    if (key == "name" || key == "suffix" || key == "host") {
        return envelope::read_short_text(cursor, key == "name"   ? message.name
                                                 : key == "host" ? message.host
                                                                 : message.suffix);
    }
    if (key == "idle" || key == "started") {
        return cursor.read_boolean(key == "idle" ? message.is_idle : message.has_started);
    }
    if (std::uint32_t count = 0; key == "indexes") {
        return cursor.read_array(count) && count == 1 && cursor.read_unsigned(message.index);
    }
    return key == "items"     ? read_map_item(cursor, message)
           : key == "attempt" ? cursor.read_unsigned(message.attempt)
           : key == "map"     ? envelope::read_short_text(cursor, message.map)
           : key == "again"   ? cursor.read_boolean(message.is_again)
                              : cursor.skip();
}

}  // namespace

base::Result<void> write_whole(int file, base::ByteView bytes) {
    while (!bytes.empty()) {
        const ssize_t written = ::write(file, bytes.data(), bytes.size());
        if (written < 0 && errno != EINTR) {
            return base::Error{"failed", std::strerror(errno)};
        }
        bytes = bytes.subspan(static_cast<std::size_t>(std::max<ssize_t>(written, 0)));
    }
    return {};
}

MapChannel::MapChannel(io::Loop& loop, std::unique_ptr<io::Stream> outer, Events events)
    : loop_(loop),
      events_(std::move(events)),
      outer_(*outer),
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
    base::Bytes body;
    envelope::Packer packer(body);
    if (message.form) {
        packer.map(7)
            .text("name")
            .text(message.name)
            .text("suffix")
            .text(message.suffix)
            .text("attempt")
            .number(message.attempt);
        packer.text("map").text(message.map).text("indexes").array(1).number(message.index);
        packer.text("again").boolean(message.is_again);
        packer.text("items").array(1).array(2).number(static_cast<std::uint64_t>(*message.form));
        message.size > 0 ? packer.number(message.size) : packer.binary(message.content);
    } else {
        packer.map(4)
            .text("worker")
            .text(message.worker)
            .text("host")
            .text(message.host)
            .text("idle")
            .boolean(message.is_idle)
            .text("started")
            .boolean(message.has_started);
    }
    moved_bytes_ += message.content.size();
    envelope::append_frame(unsent_, {.kind = envelope::Kind::value, .pin = {}}, body);
    timer_.set(loop_.now());
}

void MapChannel::send_file(std::unique_ptr<io::Descriptor> file, std::uint64_t size) {
    file_ = std::move(file);
    file_left_ = size;
    timer_.set(loop_.now());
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
    } else if (file_left_ > 0) {
        piece.resize(std::min(file_left_, piece_bytes));
        const ssize_t count = ::read(file_->get(), piece.data(), piece.size());
        if (count <= 0) {
            const base::Error why{"unreadable",
                                  count < 0 ? std::strerror(errno) : "the file has become shorter"};
            parts_.reset({"closed", why.detail});
            return on_closed(why);
        }
        piece.resize(static_cast<std::size_t>(count));
        file_left_ -= piece.size();
        moved_bytes_ += piece.size();
        parts_.write(std::move(chunks));
    } else if (wants_end_ && !std::exchange(has_ended_, true)) {
        last_error_ ? parts_.end_parts_with(*last_error_) : parts_.end_writing();
    } else {
        return has_ended_ && has_heard_end_ ? events_.on_end() : void();
    }
    timer_.set(loop_.now());
}

base::Result<std::string> MapChannel::on_value(base::ByteView value) {
    MapMessage message;
    envelope::Cursor cursor(value);
    std::uint32_t count = 0;
    bool is_whole = events_.on_message && cursor.read_map(count);
    for (; is_whole && count > 0; --count) {
        is_whole = read_map_field(cursor, message);
    }
    if (!is_whole || (message.form && content_left_)) {
        return base::Error{"bad-data",
                           "expected bytes, text or JSON: numpy arrays need `client.map`"};
    }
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
