#include "envelope/json.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <nlohmann/json.hpp>
#include <numeric>

#include "envelope/cursor.h"
#include "envelope/digest.h"

namespace jetway::envelope {

namespace {

// JSON has no such numbers, and its library would write them as null.
Json name_non_finite(Json value) {
    if (!value.is_number_float() || std::isfinite(value.get<double>())) {
        return value;
    }
    const auto real = value.get<double>();
    return Json{{"float", std::isnan(real) ? "NaN" : real > 0 ? "Infinity" : "-Infinity"}};
}

template <class Number>
bool overflows(std::string_view text, Number& number) {
    return std::from_chars(text.begin(), text.end(), number).ec == std::errc::result_out_of_range;
}

// True for a JSON integer that needs more than 64 bits, and would have other digits as a float.
// Some programs write the float 1e20 with all its zeros: that one keeps its digits.
bool loses_digits(std::string_view number) {
    const bool is_negative = number.starts_with('-');
    std::int64_t negative = 0;
    std::uint64_t positive = 0;
    if (number.find_first_of(".eE") != std::string_view::npos ||
        !(is_negative ? overflows(number, negative) : overflows(number, positive))) {
        return false;
    }
    double real = 0;
    if (overflows(number, real)) {
        return true;
    }
    std::array<char, 32> text{};
    char* end = std::to_chars(text.begin(), text.end(), real, std::chars_format::scientific).ptr;
    std::string digits(text.begin(), std::find(text.begin(), end, 'e'));
    std::erase(digits, '.');
    return digits != number.substr(0, number.find_last_not_of('0') + 1);
}

// An object of the library searches all its keys for each new one, and copies all its values
// whenever it grows. So the members are collected here first.
using JsonMembers = std::vector<std::pair<std::string, Json>>;

Json object_of(JsonMembers members) {
    return Json::object_t(std::make_move_iterator(members.begin()),
                          std::make_move_iterator(members.end()));
}

// A repeated key keeps its first position and its last value.
void merge_repeated_keys(JsonMembers& members) {
    std::vector<std::size_t> order(members.size());
    std::iota(order.begin(), order.end(), 0);
    std::ranges::stable_sort(
        order, {}, [&](std::size_t i) -> auto& { return members[i].first; });
    for (std::size_t i = order.size(); i-- > 1;) {
        if (members[order[i]].first == members[order[i - 1]].first) {
            members[order[i - 1]].second =
                std::exchange(members[order[i]].second, Json(Json::value_t::discarded));
        }
    }
    std::erase_if(members, [](const auto& member) { return member.second.is_discarded(); });
}

// Builds a value from the events of the library's parser.
class JsonBuilder {
public:
    bool null() { return add(nullptr); }
    bool boolean(bool value) { return add(value); }
    bool number_integer(std::int64_t value) { return add(value); }
    bool number_unsigned(std::uint64_t value) { return add(value); }
    bool number_float(double value, const std::string& /*text*/) { return add(value); }
    bool string(const std::string& value) { return add(value); }
    bool binary(const Json::binary_t& value) { return add(value); }
    bool start_array(std::size_t /*size*/) { return open(); }
    bool start_object(std::size_t /*size*/) { return open(); }
    bool key(const std::string& name) {
        open_.back().members.emplace_back(name, nullptr);
        return true;
    }
    bool end_array() { return close(std::move(open_.back().elements)); }
    bool end_object() {
        merge_repeated_keys(open_.back().members);
        return close(object_of(std::move(open_.back().members)));
    }
    // "[json.exception.parse_error.101] parse error at line 1, column 2: …"
    bool parse_error(std::size_t /*at*/, const std::string& /*token*/, const Json::exception& why) {
        const std::string_view what = why.what();
        const std::size_t start = what.find("] ");
        problem_ = start == std::string_view::npos ? what : what.substr(start + 2);
        return false;
    }

    Json take() { return std::move(open_.front().elements.front()); }
    const std::string& problem() const { return problem_; }

private:
    struct Container {
        Json::array_t elements;
        JsonMembers members;
    };

    bool open() {
        open_.emplace_back();
        return true;
    }
    bool close(Json container) {
        open_.pop_back();
        return add(std::move(container));
    }
    bool add(Json value) {
        Container& parent = open_.back();
        (parent.members.empty() ? parent.elements.emplace_back() : parent.members.back().second) =
            std::move(value);
        return true;
    }

    std::vector<Container> open_{1};  // the first one holds the result
    std::string problem_;
};

// Converts one msgpack value, with all values inside it.
class Reader {
public:
    explicit Reader(base::ByteView raw) : cursor_(raw) {}

    bool read(Json& to, std::size_t depth) {
        if (depth > max_json_depth) {
            return fail("it is nested too deeply to show");
        }
        if (++values_ > max_json_values) {
            return fail("it has too many values to show");
        }
        switch (cursor_.type()) {
            case Cursor::Type::map:
                return read_map(to, depth);
            case Cursor::Type::array:
                return read_array(to, depth);
            case Cursor::Type::text: {
                std::string_view text;
                if (!cursor_.read_text(text)) {
                    return fail(cut);
                }
                to = std::string(text);
                return true;
            }
            case Cursor::Type::binary: {
                base::ByteView bytes;
                if (!cursor_.read_binary(bytes)) {
                    return fail(cut);
                }
                to = Json{{"base64", base64(bytes)}};
                return true;
            }
            case Cursor::Type::none:
                return fail(cut);
            default:
                return read_scalar(to);
        }
    }

    bool at_end() const { return cursor_.at_end(); }
    const char* problem() const { return problem_; }

private:
    static constexpr const char* cut = "it isn't a complete msgpack value";

    bool fail(const char* problem) {
        problem_ = problem;
        return false;
    }

    bool read_map(Json& to, std::size_t depth) {
        std::uint32_t entries = 0;
        if (!cursor_.read_map(entries)) {
            return fail(cut);
        }
        JsonMembers members;
        for (std::uint32_t i = 0; i < entries; ++i) {
            Json key;
            Json value;
            if (!read(key, depth + 1) || !read(value, depth + 1)) {
                return false;
            }
            std::string name = key.is_string() ? key.get<std::string>() : write_json(key);
            // A key can be a map with another map as its key, and so on. Each level escapes all
            // quotes again and so doubles the text. That is why the total length is limited.
            key_text_ += key.is_string() ? 0 : name.size();
            if (key_text_ > max_json_key_text) {
                return fail("its keys that aren't text are too long to show");
            }
            members.emplace_back(std::move(name), std::move(value));
        }
        to = object_of(std::move(members));
        return true;
    }

    bool read_array(Json& to, std::size_t depth) {
        to = Json::array();
        std::uint32_t elements = 0;
        if (!cursor_.read_array(elements)) {
            return fail(cut);
        }
        for (std::uint32_t i = 0; i < elements; ++i) {
            Json value;
            if (!read(value, depth + 1)) {
                return false;
            }
            to.push_back(std::move(value));
        }
        return true;
    }

    // nil, booleans, numbers and extensions.
    bool read_scalar(Json& to) {
        base::ByteView raw;
        if (!cursor_.read_raw(raw)) {
            return fail(cut);
        }
        to = name_non_finite(Json::from_msgpack(raw.begin(), raw.end(), true, false));
        if (to.is_discarded()) {
            return fail(cut);
        }
        if (to.is_binary()) {
            const Json::binary_t& bytes = to.get_binary();
            // Extension types are signed in msgpack: 0xff means -1, a timestamp.
            const auto type = static_cast<std::int8_t>(bytes.subtype());
            to = Json{{"extension", type}, {"base64", base64(bytes)}};
        }
        return true;
    }

    Cursor cursor_;
    std::size_t values_ = 0;
    std::size_t key_text_ = 0;  // length of all keys that aren't text, written as JSON
    const char* problem_ = cut;
};

// Writes msgpack as JSON text, without a tree of values in between. It knows only the types that
// msgpack and JSON share, and returns false for all others.
class TextWriter {
public:
    TextWriter(base::ByteView raw, std::string& to) : cursor_(raw), to_(to) {}

    bool write(std::size_t depth) {
        if (depth > max_json_depth) {
            return false;
        }
        std::uint32_t count = 0;
        std::string_view text;
        std::uint64_t number = 0;
        bool flag = false;
        if (cursor_.read_text(text)) {
            append(text);
        } else if (cursor_.read_unsigned(number)) {
            to_ += std::to_string(number);
        } else if (cursor_.read_boolean(flag)) {
            to_ += flag ? "true" : "false";
        } else if (cursor_.type() == Cursor::Type::map) {
            return cursor_.read_map(count) && write_all(count, true, depth);
        } else if (cursor_.type() == Cursor::Type::array) {
            return cursor_.read_array(count) && write_all(count, false, depth);
        } else {
            return write_scalar();
        }
        return true;
    }
    bool at_end() const { return cursor_.at_end(); }

private:
    bool write_all(std::uint32_t count, bool keys, std::size_t depth) {
        to_ += keys ? '{' : '[';
        for (std::uint32_t i = 0; i < count; ++i) {
            to_ += i > 0 ? "," : "";
            if (keys) {
                std::string_view key;
                if (!cursor_.read_text(key)) {
                    return false;
                }
                append(key);
                to_ += ':';
            }
            if (!write(depth + 1)) {
                return false;
            }
        }
        to_ += keys ? '}' : ']';
        return true;
    }

    // nil, negative numbers and fractions.
    bool write_scalar() {
        const Cursor::Type type = cursor_.type();
        base::ByteView raw;
        if ((type != Cursor::Type::nil && type != Cursor::Type::integer &&
             type != Cursor::Type::real) ||
            !cursor_.read_raw(raw)) {
            return false;
        }
        to_ += write_json(name_non_finite(Json::from_msgpack(raw.begin(), raw.end(), true, false)));
        return true;
    }

    void append(std::string_view text) {
        const bool plain = std::all_of(text.begin(), text.end(), [](char c) {
            return c >= ' ' && c <= '~' && c != '"' && c != '\\';
        });
        if (plain) {
            to_ += '"';
            to_ += text;
            to_ += '"';
        } else {
            to_ += write_json(Json(std::string(text)));
        }
    }

    Cursor cursor_;
    std::string& to_;
};

}  // namespace

base::Result<std::string> json_text(base::ByteView raw) {
    std::string text;
    text.reserve(raw.size() + raw.size() / 2);
    TextWriter writer(raw, text);
    if (writer.write(0) && writer.at_end()) {
        return text;
    }
    const base::Result<Json> value = to_json(raw);
    return value ? base::Result<std::string>(write_json(*value)) : value.error();
}

base::Result<Json> to_json(base::ByteView raw) {
    Reader reader(raw);
    Json value;
    if (!reader.read(value, 0)) {
        return base::Error{"bad-data", reader.problem()};
    }
    if (!reader.at_end()) {
        return base::Error{"bad-data", "bytes follow the msgpack value"};
    }
    return value;
}

base::Result<Json> answer_of(const EnvelopeView& view) {
    if (!view.error.empty()) {
        return error_of(view);
    }
    return view.data.empty() ? Json() : to_json(view.data);
}

void append_json(base::Bytes& to, const Json& value) {
    Json::to_msgpack(value, to);
}

base::Result<Json> parse_json(std::string_view text) {
    // Check the depth first: the parser calls itself for every level.
    std::size_t depth = 0;
    std::size_t deepest = 0;
    bool in_text = false;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const char c = text[i];
        if (in_text) {
            i += c == '\\' ? 1U : 0U;
            in_text = c != '"';
        } else if (c == '"') {
            in_text = true;
        } else if (c == '[' || c == '{') {
            deepest = std::max(deepest, ++depth);
        } else if ((c == ']' || c == '}') && depth > 0) {
            --depth;
        } else if (c == '-' || (c >= '0' && c <= '9')) {
            const std::string_view number =
                text.substr(i, text.find_first_not_of("+-.0123456789eE", i) - i);
            if (loses_digits(number)) {
                return base::Error{"bad-data", "the integer at byte " + std::to_string(i + 1) +
                                                   " needs more than 64 bits: write it in quotes"};
            }
            i += number.size() - 1;
        }
    }
    if (deepest > max_json_depth) {
        return base::Error{
            "bad-data", "the JSON is nested more than " + std::to_string(max_json_depth) + " deep"};
    }
    JsonBuilder builder;
    if (!Json::sax_parse(text, &builder)) {
        return base::Error{"bad-data", builder.problem()};
    }
    return builder.take();
}

std::string write_json(const Json& value) {
    return value.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace jetway::envelope
