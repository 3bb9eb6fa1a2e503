// Cursor: reads msgpack values one after the other, in place.
//
// Promises: it never reads outside its bytes, allocates nothing, and doesn't call itself for nested
// values. So no input can exhaust memory. Every read_… function returns false and stays where it is
// if the next value has another type or is cut short.
// msgpack-c's own parser allocates memory for every value, which is too slow for every frame. For
// writing we do use msgpack-c (packer.h).
//
// Format: https://github.com/msgpack/msgpack/blob/master/spec.md
#pragma once

#include <array>
#include <bitset>
#include <string_view>

#include "base/bytes.h"

namespace jetway::envelope {

class Cursor {
public:
    explicit Cursor(base::ByteView bytes) : bytes_(bytes) {}

    enum class Type { nil, boolean, integer, real, text, binary, array, map, extension, none };

    // The type of the next value; `none` at the end, and for the one byte that msgpack never uses.
    Type type() const;

    bool read_map(std::uint32_t& entries) {
        if (at_ < bytes_.size() && (bytes_[at_] & 0xf0U) == 0x80U) {  // at most 15 entries
            entries = bytes_[at_++] & 0x0fU;
            return true;
        }
        return read_long_map(entries);
    }
    bool read_array(std::uint32_t& elements);
    bool read_text(std::string_view& text) {
        if (at_ < bytes_.size()) {  // nearly every key and name is a short text
            const std::uint8_t first = bytes_[at_];
            const std::size_t size = first & 0x1fU;
            if ((first & 0xe0U) == 0xa0U && size < bytes_.size() - at_) {
                text = base::as_text(bytes_.subspan(at_ + 1, size));
                at_ += 1 + size;
                return true;
            }
        }
        return read_long_text(text);
    }
    bool read_binary(base::ByteView& bytes);
    // Any integer that isn't negative, however it is encoded.
    bool read_unsigned(std::uint64_t& value);
    bool read_boolean(bool& value);
    bool read_nil() { return type() == Type::nil && skip(); }

    // Skips one whole value of any type.
    bool skip();

    // Skips one whole value and returns its bytes.
    bool read_raw(base::ByteView& raw);

    bool at_end() const { return at_ == bytes_.size(); }
    std::size_t offset() const { return at_; }

    // The bytes that have not been read yet.
    base::ByteView rest() const { return bytes_.subspan(at_); }

private:
    // The first bytes of a value: they say how many bytes of payload and how many values follow.
    struct Head {
        Type type = Type::none;
        std::uint64_t payload = 0;
        std::uint64_t children = 0;
        std::size_t size = 0;
    };
    bool read_head(Head& head) const;
    bool take(Type type, Head& head);
    bool read_long_text(std::string_view& text);
    bool read_long_map(std::uint32_t& entries);

    base::ByteView bytes_;
    std::size_t at_ = 0;
};

// KeysSeen: finds keys that come twice in a map. Such maps are refused: one reader could use the
// first value and another the second, and they would disagree about who a peer is.
template <std::size_t Count>
class KeysSeen {
public:
    // `known` must outlive this object.
    explicit KeysSeen(const std::array<std::string_view, Count>& known) : known_(&known) {}

    // Returns true if `key` is known and has come before.
    bool again(std::string_view key) {
        for (std::size_t i = 0; i < Count; ++i) {
            if ((*known_)[i] == key) {
                const bool before = seen_[i];
                seen_[i] = true;
                return before;
            }
        }
        return false;
    }

private:
    const std::array<std::string_view, Count>* known_;
    std::bitset<Count> seen_;
};

}  // namespace jetway::envelope
