#include "envelope/request_key.h"

#include <charconv>

#include "envelope/cursor.h"

namespace jetway::envelope {

namespace {

std::uint64_t mix_word(std::uint64_t key, std::uint64_t word) {
    constexpr std::uint64_t golden_ratio = 0x9e3779b97f4a7c15;
    return ((key ^ key >> 29U) + word) * golden_ratio;
}

// Up to 8 bytes, as a big-endian number.
std::uint64_t short_word(std::string_view bytes) {
    std::uint64_t word = 0;
    for (const char byte : bytes) {
        word = word << 8U | static_cast<std::uint8_t>(byte);
    }
    return word;
}

std::uint64_t mix_text(std::uint64_t key, std::string_view text) {
    if (text.size() < 8) {
        return mix_word(key, short_word(text));
    }
    for (std::size_t at = 0; at + 8 < text.size(); at += 8) {
        key = mix_word(key, base::word_at(&text[at]));
    }
    return mix_word(key, base::word_at(&text[text.size() - 8]));
}

}  // namespace

void RequestKey::read(base::ByteView id) {
    // Most ids are a uint 8, 16, 32 or 64.
    if (!id.empty() && (id.front() & 0xfcU) == 0xccU) {
        number_ = short_word(base::as_text(id.subspan(1)));
        return;
    }
    Cursor cursor(id);
    if (cursor.read_text(bytes_)) {
        type_ = Type::text;
    } else if (!cursor.read_unsigned(number_)) {
        cursor.read_binary(id);
        type_ = Type::binary;
        bytes_ = base::as_text(id);
    }
}

RequestKey RequestKey::without_type() const {
    RequestKey key = *this;
    key.type_ = Type::number;
    const char* begin = bytes_.data();
    const char* end = begin + bytes_.size();
    if (const auto read = std::from_chars(begin, end, key.number_);
        read.ec == std::errc() && read.ptr == end) {
        key.bytes_ = {};
    }
    return key;
}

[[gnu::flatten]] std::uint64_t RequestKey::hash() const {
    const std::uint64_t key = mix_word(mix_text(0, answer_to_), number_);
    return bytes_.empty()
               ? key
               : mix_text(mix_word(key, 4 * bytes_.size() + static_cast<std::size_t>(type_)),
                          bytes_);
}

}  // namespace jetway::envelope
