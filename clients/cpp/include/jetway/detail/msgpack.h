// Reads and writes msgpack, the format of everything in a frame.
#pragma once

#include <cstring>
#include <string>
#include <string_view>

#include "jetway/value.h"

namespace jetway::detail {

// How deep arrays and maps can be nested. Deeper data would need more stack than a thread may have.
constexpr int deepest = 512;

// Appends values to `bytes`, each in the shortest form.
class Packer {
public:
    explicit Packer(Bytes& bytes) : bytes_(bytes) {}

    Packer& map(std::size_t size) { return head(size, 0x80, 15, 0, 0xde); }
    Packer& array(std::size_t size) { return head(size, 0x90, 15, 0, 0xdc); }

    Packer& text(std::string_view text) {
        head(text.size(), 0xa0, 31, 0xd9, 0xda);
        const auto* begin = reinterpret_cast<const std::uint8_t*>(text.data());
        bytes_.insert(bytes_.end(), begin, begin + text.size());
        return *this;
    }

    Packer& binary(std::string_view bytes) {
        head(bytes.size(), 0, -1, 0xc4, 0xc5);
        const auto* begin = reinterpret_cast<const std::uint8_t*>(bytes.data());
        bytes_.insert(bytes_.end(), begin, begin + bytes.size());
        return *this;
    }

    Packer& number(std::uint64_t number) {
        if (number < 0x80) {
            bytes_.push_back(static_cast<std::uint8_t>(number));
            return *this;
        }
        const int power = number <= 0xff ? 0 : number <= 0xffff ? 1 : number <= 0xffffffff ? 2 : 3;
        return big_endian(0xcc + power, number, 1 << power);
    }

    Packer& value(const Value& value) {
        if (value.is_nil()) {
            bytes_.push_back(0xc0);
        } else if (const bool* truth = value.get_if<bool>()) {
            bytes_.push_back(*truth ? 0xc3 : 0xc2);
        } else if (const auto* number = value.get_if<std::int64_t>()) {
            signed_number(*number);
        } else if (const auto* large = value.get_if<std::uint64_t>()) {
            this->number(*large);
        } else if (const double* real = value.get_if<double>()) {
            std::uint64_t bits = 0;
            std::memcpy(&bits, real, sizeof bits);
            big_endian(0xcb, bits, 8);
        } else if (const auto* text = value.get_if<std::string>()) {
            this->text(*text);
        } else if (const Bytes* bytes = value.get_if<Bytes>()) {
            head(bytes->size(), 0, -1, 0xc4, 0xc5);
            bytes_.insert(bytes_.end(), bytes->begin(), bytes->end());
        } else if (const auto* array = value.get_if<Value::Array>()) {
            this->array(array->size());
            for (const Value& item : *array) {
                this->value(item);
            }
        } else if (const auto* other = value.get_if<Value::Extension>()) {
            extension(*other);
        } else {
            map(value.map().size());
            for (const auto& [key, item] : value.map()) {
                this->value(key).value(item);
            }
        }
        return *this;
    }

private:
    void extension(const Value::Extension& extension) {
        const std::size_t size = extension.data.size();
        unsigned power = 0;  // 1, 2, 4, 8 and 16 bytes have codes of their own
        while (power <= 4 && size != std::size_t{1} << power) {
            ++power;
        }
        if (power <= 4) {
            bytes_.push_back(static_cast<std::uint8_t>(0xd4 + power));
        } else {
            head(size, 0, -1, 0xc7, 0xc8);
        }
        bytes_.push_back(static_cast<std::uint8_t>(extension.type));
        bytes_.insert(bytes_.end(), extension.data.begin(), extension.data.end());
    }

    void signed_number(std::int64_t number) {
        if (number >= 0) {
            this->number(static_cast<std::uint64_t>(number));
            return;
        }
        const auto bits = static_cast<std::uint64_t>(number);
        if (number >= -32) {
            bytes_.push_back(static_cast<std::uint8_t>(bits));
            return;
        }
        const int power = number >= INT8_MIN    ? 0
                          : number >= INT16_MIN ? 1
                          : number >= INT32_MIN ? 2
                                                : 3;
        big_endian(0xd0 + power, bits, 1 << power);
    }

    // The size of a text, an array and so on. Sizes up to `most_short` are part of the first byte. `code8`
    // is 0 if the type has no form with one byte of size. The form with four bytes follows `code16`.
    Packer& head(std::size_t size, int short_code, int most_short, int code8, int code16) {
        if (size > 0xffffffff) {
            throw JetwayError("too-large",
                              std::to_string(size) + " bytes or items; msgpack has at most 2^32");
        }
        if (static_cast<std::int64_t>(size) <= most_short) {
            bytes_.push_back(
                static_cast<std::uint8_t>(static_cast<std::size_t>(short_code) | size));
            return *this;
        }
        if (code8 != 0 && size <= 0xff) {
            return big_endian(code8, size, 1);
        }
        return size <= 0xffff ? big_endian(code16, size, 2) : big_endian(code16 + 1, size, 4);
    }

    Packer& big_endian(int code, std::uint64_t number, int size) {
        bytes_.push_back(static_cast<std::uint8_t>(code));
        for (int shift = 8 * (size - 1); shift >= 0; shift -= 8) {
            bytes_.push_back(static_cast<std::uint8_t>(number >> static_cast<unsigned>(shift)));
        }
        return *this;
    }

    Bytes& bytes_;
};

inline Bytes pack(const Value& value) {
    Bytes bytes;
    Packer(bytes).value(value);
    return bytes;
}

// All languages but C++ refuse other texts. So this one does, too, and doesn't pass them on.
inline bool is_utf8(const std::uint8_t* at, const std::uint8_t* end) {
    while (at != end) {
        std::uint64_t eight = 0;
        while (end - at >= 8 && (std::memcpy(&eight, at, 8), (eight & 0x8080808080808080U) == 0)) {
            at += 8;  // most texts are ASCII
        }
        if (at == end) {
            break;
        }
        const std::uint8_t first = *at++;
        if (first < 0x80) {
            continue;
        }
        const int more = first >= 0xc2 && first < 0xe0 ? 1 : first >= 0xe0 && first < 0xf0 ? 2 : 3;
        if (first < 0xc2 || first > 0xf4 || end - at < more) {
            return false;
        }
        // Some first bytes allow only a part of the second ones: the rest would be a longer form of another
        // character, half a surrogate pair, or beyond the last character.
        const int lowest = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
        const int highest = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
        if (*at < lowest || *at > highest) {
            return false;
        }
        for (int i = 0; i < more; ++i) {
            if ((*at++ & 0xc0) != 0x80) {
                return false;
            }
        }
    }
    return true;
}

// Reads values from bytes that must outlive it. Throws JetwayError `bad-data`.
class Unpacker {
public:
    Unpacker(const std::uint8_t* begin, std::size_t size)
        : at_(begin), end_(begin + size), items_left_(size) {}
    explicit Unpacker(const Bytes& bytes) : Unpacker(bytes.data(), bytes.size()) {}

    const std::uint8_t* at() const { return at_; }
    bool at_end() const { return at_ == end_; }

    Value value() { return value(next(), 0); }
    // The same into `old`, whose memory a text or bytes can use again.
    void replace(Value& old) {
        const Item item = next();
        if (const Bytes* bytes = old.get_if<Bytes>(); bytes != nullptr && item.type == Type::bytes) {
            const std::uint8_t* begin = take(item.size);
            const_cast<Bytes*>(bytes)->assign(begin, at_);
        } else if (const auto* text = old.get_if<std::string>(); text != nullptr && item.type == Type::text) {
            *const_cast<std::string*>(text) = take_text(item.size);
        } else {
            old = value(item, 0);
        }
    }

    // The number of entries of a map. The entries follow.
    std::uint64_t map() {
        const Item item = next();
        if (item.type != Type::map) {
            throw JetwayError("bad-data", "a map is expected");
        }
        return item.size;
    }

    // The same for an array.
    std::uint64_t array() {
        const Item item = next();
        if (item.type != Type::array) {
            throw JetwayError("bad-data", "an array is expected");
        }
        return item.size;
    }

    std::uint64_t natural() {
        const Item item = next();
        if (item.type != Type::positive) {
            throw JetwayError("bad-data", "a number from 0 is expected");
        }
        return item.size;
    }

    // The content of a text or of bytes, which is neither copied nor checked.
    std::string_view view() {
        const Item item = next();
        if (item.type != Type::text && item.type != Type::bytes) {
            throw JetwayError("bad-data", "text or bytes are expected");
        }
        return {reinterpret_cast<const char*>(take(item.size)),
                static_cast<std::size_t>(item.size)};
    }

    // The content of a text, which is checked, but not copied.
    std::string_view text() {
        const Item item = next();
        if (item.type != Type::text) {
            throw JetwayError("bad-data", "text is expected");
        }
        return take_text(item.size);
    }

    // Goes past the next value if it is nil.
    bool take_nil() {
        const bool is_nil = !at_end() && *at_ == 0xc0;
        at_ += is_nil ? 1 : 0;
        return is_nil;
    }

    // Goes past one value, however deep it is.
    void skip() {
        for (std::uint64_t left = 1; left > 0; --left) {
            const Item item = next();
            const bool has_bytes =
                item.type == Type::text || item.type == Type::bytes || item.type == Type::ext;
            take(has_bytes ? item.size : 0);
            left += item.type == Type::array ? item.size
                    : item.type == Type::map ? 2 * item.size
                                             : 0;
        }
    }

private:
    enum class Type {
        nil,
        truth,
        positive,
        negative,
        real32,
        real64,
        text,
        bytes,
        ext,
        array,
        map
    };
    struct Item {
        Type type;
        std::uint64_t size;  // or the value itself
    };

    Value value(const Item item, int depth) {
        switch (item.type) {
            case Type::nil:
                return {};
            case Type::truth:
                return item.size != 0;
            case Type::positive:
                return item.size;
            case Type::negative:
                return static_cast<std::int64_t>(item.size);
            case Type::real32: {
                const auto bits = static_cast<std::uint32_t>(item.size);
                float real = 0;
                std::memcpy(&real, &bits, sizeof real);
                return real;
            }
            case Type::real64: {
                double real = 0;
                std::memcpy(&real, &item.size, sizeof real);
                return real;
            }
            case Type::text:
                return take_text(item.size);
            case Type::bytes: {
                const std::uint8_t* begin = take(item.size);
                return Bytes(begin, at_);
            }
            case Type::ext: {  // its size includes the byte of the type
                const std::uint8_t* begin = take(item.size);
                return Value::Extension{static_cast<std::int8_t>(*begin), Bytes(begin + 1, at_)};
            }
            case Type::array: {
                Value::Array array;
                array.reserve(checked_count(item.size, depth));
                for (std::uint64_t left = item.size; left > 0; --left) {
                    array.push_back(value(next(), depth + 1));
                }
                return array;
            }
            case Type::map:
                break;
        }
        Value::Map map;
        map.reserve(checked_count(item.size, depth));
        for (std::uint64_t left = item.size; left > 0; --left) {
            Value key = value(next(), depth + 1);
            map.emplace_back(std::move(key), value(next(), depth + 1));
        }
        return map;
    }

    // Every item has at least one byte, at whatever depth. So false counts can't make the reader
    // reserve much memory.
    std::size_t checked_count(std::uint64_t count, int depth) {
        if (depth >= deepest) {
            throw JetwayError("bad-data",
                              "arrays and maps are nested deeper than " + std::to_string(deepest));
        }
        if (count > static_cast<std::uint64_t>(end_ - at_) || count > items_left_) {
            fail();
        }
        items_left_ -= count;
        return static_cast<std::size_t>(count);
    }

    Item next() {
        const std::uint64_t code = number(1);
        if (code < 0x80) {
            return {Type::positive, code};
        }
        if (code < 0x90) {
            return {Type::map, code & 0x0fU};
        }
        if (code < 0xa0) {
            return {Type::array, code & 0x0fU};
        }
        if (code < 0xc0) {
            return {Type::text, code & 0x1fU};
        }
        if (code >= 0xe0) {
            return {Type::negative, code | ~std::uint64_t{0xff}};
        }
        switch (code) {
            case 0xc0:
                return {Type::nil, 0};
            case 0xc2:
            case 0xc3:
                return {Type::truth, code & 1U};
            case 0xc4:
            case 0xc5:
            case 0xc6:
                return {Type::bytes, number(1U << (code - 0xc4))};
            case 0xc7:
            case 0xc8:
            case 0xc9:
                return {Type::ext, 1 + number(1U << (code - 0xc7))};
            case 0xca:
                return {Type::real32, number(4)};
            case 0xcb:
                return {Type::real64, number(8)};
            case 0xcc:
            case 0xcd:
            case 0xce:
            case 0xcf:
                return {Type::positive, number(1U << (code - 0xcc))};
            case 0xd0:
                return signed_item(static_cast<std::int8_t>(number(1)));
            case 0xd1:
                return signed_item(static_cast<std::int16_t>(number(2)));
            case 0xd2:
                return signed_item(static_cast<std::int32_t>(number(4)));
            case 0xd3:
                return signed_item(static_cast<std::int64_t>(number(8)));
            case 0xd4:
            case 0xd5:
            case 0xd6:
            case 0xd7:
            case 0xd8:
                return {Type::ext, 1 + (1U << (code - 0xd4))};
            case 0xd9:
            case 0xda:
            case 0xdb:
                return {Type::text, number(1U << (code - 0xd9))};
            case 0xdc:
            case 0xdd:
                return {Type::array, number(2U << (code - 0xdc))};
            case 0xde:
            case 0xdf:
                return {Type::map, number(2U << (code - 0xde))};
            default:
                throw JetwayError("bad-data", "byte c1 isn't msgpack");
        }
    }

    static Item signed_item(std::int64_t number) {
        return {Type::negative, static_cast<std::uint64_t>(number)};
    }

    std::uint64_t number(std::uint64_t size) {
        std::uint64_t number = 0;
        for (const std::uint8_t* digit = take(size); digit != at_; ++digit) {
            number = number << 8U | *digit;
        }
        return number;
    }

    const std::uint8_t* take(std::uint64_t size) {
        if (size > static_cast<std::uint64_t>(end_ - at_)) {
            fail();
        }
        const std::uint8_t* begin = at_;
        at_ += size;
        return begin;
    }

    std::string_view take_text(std::uint64_t size) {
        const std::uint8_t* begin = take(size);
        if (!is_utf8(begin, at_)) {
            throw JetwayError("bad-data", "a text isn't UTF-8");
        }
        return {reinterpret_cast<const char*>(begin), static_cast<std::size_t>(size)};
    }

    [[noreturn]] static void fail() { throw JetwayError("bad-data", "the data ends too early"); }

    const std::uint8_t* at_;
    const std::uint8_t* end_;
    std::uint64_t items_left_;
};

}  // namespace jetway::detail
