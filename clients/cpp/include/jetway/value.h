// The data of envelopes.
#pragma once

#include <cmath>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <limits>
#include <map>
#include <ostream>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "jetway/error.h"

namespace jetway {

using Bytes = std::vector<std::uint8_t>;

class Value;

namespace detail {
struct Field;

// The conversion makes the library's operator<< a worse match than any that takes a Value.
struct Printed {
    Printed(const Value& given) : value(&given) {}
    const Value* value;
};
}  // namespace detail

// Anything that an envelope can carry: nil, a bool, a number, text, bytes, an array, a map,
// or an extension type of msgpack, such as a timestamp.
//
//     Value order = Value::Map{{"item", "tea"}, {"count", 3}};
//     int count = order["count"].as<int>();
//
// Reading never needs a check first. What is missing is nil, and as<T>() throws JetwayError `bad-data`
// if the value is no T. In a handler, that error is the answer to a request with wrong data.
class Value {
public:
    using Array = std::vector<Value>;
    using Map = std::vector<std::pair<Value, Value>>;  // in the order in which it was written

    // Bytes whose meaning sender and receiver have agreed on. Negative types belong to msgpack itself.
    struct Extension {
        std::int8_t type = 0;
        Bytes data;

        friend bool operator==(const Extension& left, const Extension& right) {
            return left.type == right.type && left.data == right.data;
        }
    };

    struct Timestamp {
        std::int64_t seconds = 0;       // since 1970-01-01 00:00 UTC
        std::uint32_t nanoseconds = 0;  // after that second
    };

    Value() = default;  // nil
    Value(std::nullptr_t) {}
    template <class Number, std::enable_if_t<std::is_arithmetic_v<Number>, int> = 0>
    Value(Number number) {
        if constexpr (std::is_same_v<Number, bool>) {
            content_ = number;
        } else if constexpr (std::is_floating_point_v<Number>) {
            content_ = static_cast<double>(number);
        } else if (number > 0 && static_cast<std::uint64_t>(number) > most_signed) {
            content_ = static_cast<std::uint64_t>(number);
        } else {
            content_ = static_cast<std::int64_t>(number);
        }
    }
    Value(const char* text) : content_(std::string(text)) {}
    Value(std::string_view text) : content_(std::string(text)) {}
    Value(std::string text) : content_(std::move(text)) {}
    Value(Bytes bytes) : content_(std::move(bytes)) {}
    Value(Array array) : content_(std::move(array)) {}
    Value(Map map) : content_(std::move(map)) {}
    // A map, as in `{{"c", 21.5}}`. If it has only one entry, and that value is neither a number nor
    // text in quotes, write Value::Map: the braces alone make an array of the two.
    template <class = void>
    Value(std::initializer_list<detail::Field> fields);
    // A template, so that `Value({1, bytes})` still means an array.
    template <class = void>
    Value(Extension extension) : content_(std::move(extension)) {}
    Value(Timestamp time);
    // Any other vector, such as std::vector<double>, becomes an array.
    template <class Item, std::enable_if_t<std::is_convertible_v<const Item&, Value>, int> = 0>
    Value(const std::vector<Item>& items) : content_(Array(items.begin(), items.end())) {}
    template <class Item, std::enable_if_t<std::is_convertible_v<const Item&, Value>, int> = 0>
    Value(const std::map<std::string, Item>& items) : content_(Map(items.begin(), items.end())) {}

    // The value as a T: bool, any type of number, std::string, Bytes, Array, Map, Timestamp,
    // Extension, a std::vector of these, or a std::map<std::string, …>.
    template <class T>
    T as() const {
        return read(static_cast<T*>(nullptr));
    }

    // An item of an array or a map, or nil if there is none.
    template <class Index, std::enable_if_t<std::is_integral_v<Index>, int> = 0>
    const Value& operator[](Index index) const {
        const Array* items = get_if<Array>();
        const auto at = static_cast<std::size_t>(index);
        return items != nullptr && at < items->size() ? (*items)[at] : nil();
    }
    const Value& operator[](std::string_view key) const {
        if (const Map* items = get_if<Map>()) {
            // If a sender has written a key twice, the last one counts, as in other languages.
            for (auto item = items->rbegin(); item != items->rend(); ++item) {
                const std::string* text = item->first.get_if<std::string>();
                if (text != nullptr && *text == key) {
                    return item->second;
                }
            }
        }
        return nil();
    }

    // For loops. They throw JetwayError `bad-data` if the value is something else.
    const Array& array() const { return get<Array>("an array"); }
    const Map& map() const { return get<Map>("a map"); }

    bool is_nil() const { return std::holds_alternative<std::monostate>(content_); }

    // For code that must know the type: a pointer to what is inside, or nullptr if it is something else.
    // T is bool, std::int64_t, std::uint64_t (only above the range of int64_t), double, std::string,
    // Bytes, Array, Map or Extension.
    template <class T>
    const T* get_if() const {
        return std::get_if<T>(&content_);
    }

    // Writes text as it is, and anything else like JSON. A program's own operator<< takes precedence.
    template <class Traits>
    friend std::basic_ostream<char, Traits>& operator<<(std::basic_ostream<char, Traits>& to,
                                                        detail::Printed printed) {
        printed.value->print(to, false);
        return to;
    }

    friend bool operator==(const Value& left, const Value& right) {
        return left.content_ == right.content_;
    }
    friend bool operator!=(const Value& left, const Value& right) { return !(left == right); }

private:
    static constexpr std::uint64_t most_signed = std::numeric_limits<std::int64_t>::max();

    static const Value& nil() {
        static const Value nothing;
        return nothing;
    }

    template <class Output>
    void print(Output& to, bool quotes_text) const {
        const char* separator = "";
        if (const auto* text = get_if<std::string>(); text != nullptr && quotes_text) {
            to << '"';
            for (const char letter : *text) {
                to << (letter == '"' || letter == '\\' || letter == '\n' ? "\\" : "")
                   << (letter == '\n' ? 'n' : letter);
            }
            to << '"';
        } else if (text != nullptr) {
            to << *text;
        } else if (const Array* items = get_if<Array>()) {
            to << '[';
            for (const Value& item : *items) {
                item.print(to << std::exchange(separator, ", "), true);
            }
            to << ']';
        } else if (const Map* entries = get_if<Map>()) {
            to << '{';
            for (const auto& entry : *entries) {
                entry.first.print(to << std::exchange(separator, ", "), true);
                entry.second.print(to << ": ", true);
            }
            to << '}';
        } else if (const auto* number = get_if<std::int64_t>()) {
            to << *number;
        } else if (const auto* large = get_if<std::uint64_t>()) {
            to << *large;
        } else if (const auto* real = get_if<double>()) {
            to << *real;
        } else if (const Bytes* bytes = get_if<Bytes>()) {
            to << '<' << bytes->size() << " bytes>";
        } else {
            const bool* truth = get_if<bool>();
            to << (truth != nullptr ? (*truth ? "true" : "false")
                   : is_nil()       ? "null"
                                    : "<extension>");
        }
    }

    [[noreturn]] void fail(const std::string& expected) const {
        static constexpr const char* names[] = {
            "nil",  "a bool",      "a whole number", "a whole number", "a number",
            "text", "binary data", "an array",       "a map",          "an extension"};
        throw JetwayError("bad-data", "the data has " + std::string(names[content_.index()]) +
                                          " where " + expected + " is expected");
    }

    template <class T>
    const T& get(const char* expected) const {
        const T* found = get_if<T>();
        return found != nullptr ? *found : (fail(expected), *found);
    }

    bool read(const bool*) const { return get<bool>("a bool"); }
    std::string read(const std::string*) const { return get<std::string>("text"); }
    Bytes read(const Bytes*) const { return get<Bytes>("binary data"); }
    Array read(const Array*) const { return array(); }
    Map read(const Map*) const { return map(); }
    Extension read(const Extension*) const { return get<Extension>("an extension"); }
    Timestamp read(const Timestamp*) const;
    Value read(const Value*) const { return *this; }

    template <class Item>
    std::vector<Item> read(const std::vector<Item>*) const {
        std::vector<Item> items;
        for (const Value& item : array()) {
            items.push_back(item.as<Item>());
        }
        return items;
    }

    template <class Item>
    std::map<std::string, Item> read(const std::map<std::string, Item>*) const {
        std::map<std::string, Item> items;
        for (const std::pair<Value, Value>& entry : map()) {
            items.insert_or_assign(entry.first.as<std::string>(), entry.second.as<Item>());
        }
        return items;
    }

    template <class Number, std::enable_if_t<std::is_floating_point_v<Number>, int> = 0>
    Number read(const Number*) const {
        if (const auto* number = get_if<std::int64_t>()) {
            return static_cast<Number>(*number);
        }
        if (const auto* number = get_if<std::uint64_t>()) {
            return static_cast<Number>(*number);
        }
        const double real = get<double>("a number");
        if (std::isfinite(real) && std::isinf(static_cast<Number>(real))) {
            fail("a number in the range of float");
        }
        return static_cast<Number>(real);
    }

    template <class Number, std::enable_if_t<std::is_integral_v<Number>, int> = 0>
    Number read(const Number*) const {
        using Limits = std::numeric_limits<Number>;
        if (const auto* number = get_if<std::int64_t>()) {
            const bool above = *number > 0 && static_cast<std::uint64_t>(*number) >
                                                  static_cast<std::uint64_t>(Limits::max());
            const bool below = *number < 0 && (!std::is_signed_v<Number> ||
                                               *number < static_cast<std::int64_t>(Limits::min()));
            if (!above && !below) {
                return static_cast<Number>(*number);
            }
        } else if (const auto* large = get_if<std::uint64_t>()) {
            if (*large <= static_cast<std::uint64_t>(Limits::max())) {
                return static_cast<Number>(*large);
            }
        } else if (const auto* real = get_if<double>()) {  // some languages write 3 as 3.0
            const auto above = std::ldexp(1.0, std::numeric_limits<Number>::digits);
            const auto below = std::is_signed_v<Number> ? -above : 0.0;
            if (*real >= below && *real < above && std::trunc(*real) == *real) {
                return static_cast<Number>(*real);
            }
        }
        fail("a whole number from " + std::to_string(Limits::min()) + " to " +
             std::to_string(Limits::max()));
    }

    std::variant<std::monostate, bool, std::int64_t, std::uint64_t, double, std::string, Bytes,
                 Array, Map, Extension>
        content_;
};

namespace detail {

struct Field {
    template <class Given, std::enable_if_t<std::is_convertible_v<const Given&, Value>, int> = 0>
    Field(const char* name, const Given& given)
        : key(name),
          value(given),
          is_literal(std::is_arithmetic_v<Given> ||
                     (std::is_convertible_v<const Given&, const char*> &&
                      !std::is_null_pointer_v<Given>)) {}
    template <std::size_t Size>
    Field(const char* name, char (&buffer)[Size]) : key(name), value(buffer), is_literal(false) {}

    const char* key;
    Value value;
    bool is_literal;
};

// A timestamp has one of three forms, all big-endian:
//      4 bytes: seconds
//      8 bytes: nanoseconds in 30 bits, seconds in 34
//     12 bytes: nanoseconds in 32 bits, signed seconds in 64
inline constexpr std::int8_t timestamp_type = -1;
inline constexpr unsigned timestamp_seconds_bits = 34;

inline std::uint32_t checked_nanoseconds(std::uint64_t nanoseconds) {
    if (nanoseconds > 999'999'999) {
        throw JetwayError("bad-data", "a timestamp has more than 999999999 nanoseconds");
    }
    return static_cast<std::uint32_t>(nanoseconds);
}

inline Value::Extension pack_timestamp(Value::Timestamp time) {
    Value::Extension packed{timestamp_type, {}};
    const auto append = [&packed](std::uint64_t number, unsigned size) {
        while (size-- > 0) {
            packed.data.push_back(static_cast<std::uint8_t>(number >> (8 * size)));
        }
    };
    const auto seconds = static_cast<std::uint64_t>(time.seconds);
    const std::uint64_t nanoseconds = checked_nanoseconds(time.nanoseconds);
    if (seconds >> timestamp_seconds_bits == 0) {
        const std::uint64_t both = nanoseconds << timestamp_seconds_bits | seconds;
        append(both, both <= UINT32_MAX ? 4 : 8);
    } else {
        append(nanoseconds, 4);
        append(seconds, 8);
    }
    return packed;
}

inline Value::Timestamp unpack_timestamp(const Value::Extension& packed) {
    const std::size_t size = packed.data.size();
    if (packed.type != timestamp_type || (size != 4 && size != 8 && size != 12)) {
        throw JetwayError("bad-data", "the data has an extension that is no timestamp");
    }
    const auto read = [&packed](std::size_t begin, std::size_t end) {
        std::uint64_t number = 0;
        for (std::size_t i = begin; i < end; ++i) {
            number = number << 8U | packed.data[i];
        }
        return number;
    };
    if (size == 12) {
        return {static_cast<std::int64_t>(read(4, 12)), checked_nanoseconds(read(0, 4))};
    }
    const std::uint64_t both = read(0, size);
    return {static_cast<std::int64_t>(both % (std::uint64_t{1} << timestamp_seconds_bits)),
            checked_nanoseconds(both >> timestamp_seconds_bits)};
}

}  // namespace detail

inline Value::Value(Timestamp time) : content_(detail::pack_timestamp(time)) {}

inline Value::Timestamp Value::read(const Timestamp*) const {
    return detail::unpack_timestamp(get<Extension>("a timestamp"));
}

template <class>
Value::Value(std::initializer_list<detail::Field> fields) {
    if (fields.size() == 1 && !fields.begin()->is_literal) {
        content_ = Array{fields.begin()->key, fields.begin()->value};
        return;
    }
    Map& entries = content_.template emplace<Map>();
    for (const detail::Field& field : fields) {
        entries.emplace_back(field.key, field.value);
    }
}

}  // namespace jetway
