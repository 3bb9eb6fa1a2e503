// The codec of the C++ client. Reads the same bytes as a value, as an envelope and as frames.
#include <optional>

#include "envelope/cursor.h"
#include "jetway/detail/frame.h"
#include "jetway/detail/topics.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

using detail::pack;
using detail::Unpacker;

template <typename Read>
auto unless_refused(const Read& read) -> std::optional<decltype(read())> {
    try {
        return read();
    } catch (const JetwayError& error) {
        ensure(error.code == "bad-data" && !error.message.empty(), "a refusal is bad-data");
        return std::nullopt;
    }
}

// The size of the first value as the router sees it, or 0.
std::size_t value_size(base::ByteView bytes) {
    envelope::Cursor cursor(bytes);
    return cursor.skip() ? cursor.offset() : 0;
}

void check_skip(base::ByteView bytes) {
    const auto skipped = unless_refused([&] {
        Unpacker reader(bytes.data(), bytes.size());
        reader.skip();
        return static_cast<std::size_t>(reader.at() - bytes.data());
    });
    ensure(skipped.value_or(0) == value_size(bytes), "client and router skip the same bytes");
}

void check_round_trip(const Value& value) {
    const Bytes packed = pack(value);
    ensure(value_size(packed) == packed.size(), "the router reads what the client writes");
    const Value again = Unpacker(packed).value();
    ensure(pack(again) == packed, "a value has one encoding");
    const bool has_nan = again != Unpacker(packed).value();
    ensure(again == value || has_nan, "a value survives a round trip");
    if (const auto time = unless_refused([&] { return value.as<Value::Timestamp>(); })) {
        const auto back = Value(*time).as<Value::Timestamp>();
        ensure(back.seconds == time->seconds && back.nanoseconds == time->nanoseconds,
               "a timestamp survives a round trip");
    }
    if (const auto number = unless_refused([&] { return value.as<std::int32_t>(); })) {
        ensure(*number == value.as<double>(), "a conversion never changes a number");
    }
}

void check_envelope(const Envelope& opened, const Value& map) {
    const auto string_at = [&](std::string_view key) {
        return map[key].is_nil() ? std::string() : map[key].as<std::string>();
    };
    ensure(opened.source == string_at("source") && opened.destination == string_at("destination") &&
               opened.reply_to == string_at("replyTo"),
           "an envelope has the addresses of its map");
    ensure(pack(opened.id) == pack(map["id"]) && pack(opened.in_reply_to) == pack(map["inReplyTo"]),
           "an envelope has the ids of its map");
    ensure(pack(opened.data) == pack(map["data"]), "an envelope has the data of its map");
    ensure(opened.error.has_value() != map["error"].is_nil(), "an error is never overlooked");
}

// Reads frames from pieces of this size, and writes them again. Also returns the error's code.
std::pair<Bytes, std::string> reframe(base::ByteView bytes, std::size_t piece_size) {
    detail::FrameReader reader;
    Bytes written;
    try {
        for (Input input(bytes); !input.empty();) {
            const base::ByteView piece = input.bytes(piece_size);
            reader.add(piece.data(), piece.size());
            for (detail::Frame frame; reader.next(frame);) {
                detail::write_frame(written, frame.kind, frame.body, frame.flags, frame.hops);
            }
        }
    } catch (const JetwayError& error) {
        ensure(error.code == "bad-frame" || error.code == "too-large", "a bad frame has its code");
        return {written, error.code};
    }
    return {written, ""};
}

void check_frames(base::ByteView bytes) {
    const auto whole = reframe(bytes, bytes.size());
    ensure(reframe(bytes, 1 + bytes.size() % 13) == whole, "frames don't depend on the pieces");
    ensure(reframe(whole.first, bytes.size()).first == whole.first, "frames survive a round trip");
}

void check_topic_frame(base::ByteView bytes) {
    detail::Topics topics([](const JetwayError&) {});
    topics.opened(1U << 20U, {});
    topics.publish("t/a", "1");
    const std::uint32_t id = topics.subscribe("t/**", {.latest = true}, {});
    try {
        topics.received(Bytes(bytes.begin(), bytes.end()));
        while (const auto message = topics.next(id)) {
            ensure(base::as_text(bytes).find(message->data) != std::string_view::npos,
                   "a message's data is a part of its frame");
        }
    } catch (const JetwayError&) {
        return;
    }
}

}  // namespace

void client_codec(base::ByteView bytes) {
    check_topic_frame(bytes);
    check_skip(bytes);
    check_frames(bytes);
    const auto opened = unless_refused(
        [&] { return detail::Incoming({.body = Bytes(bytes.begin(), bytes.end())}).open(); });
    Unpacker reader(bytes.data(), bytes.size());
    const auto value = unless_refused([&] { return reader.value(); });
    if (!value) {
        return;
    }
    ensure(reader.at() == bytes.data() + value_size(bytes), "reading and skipping end together");
    check_round_trip(*value);
    if (opened) {
        check_envelope(*opened, *value);
    }
}

}  // namespace jetway::fuzz
