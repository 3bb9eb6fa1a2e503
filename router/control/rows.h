// Rows: a long list in an answer. It is written as msgpack at once, which takes a small part of the
// time that a tree of nlohmann::json takes. So even a list of 10,000 services takes a few
// milliseconds.
//
//     Rows rows;
//     rows.add("machineId", machine, "hops", hops);     // a map: key, value, key, value, …
//     return packed(fields, {{"routes", &rows}});
#pragma once

#include <cstddef>
#include <initializer_list>
#include <nlohmann/json_fwd.hpp>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/utf8.h"
#include "envelope/packer.h"

namespace jetway::router {

class Rows {
public:
    // Adds a map. The values can be texts, numbers, bool, nullptr, Rows, and Bytes that are msgpack
    // already.
    template <typename... Fields>
    void add(const Fields&... fields) {
        add_by({}, fields...);
    }
    // The same, but the list is sorted by `by`. Rows with the same `by` stay in their order. The
    // text must be valid until the list is packed.
    template <typename... Fields>
    void add_by(std::string_view by, const Fields&... fields) {
        begin(by);
        put_map(bytes_, fields...);
    }
    // Adds a single value.
    template <typename Value>
    void add_value(const Value& value) {
        begin({});
        envelope::Packer packer(bytes_);
        put(packer, value);
    }

    void append_to(base::Bytes& to) const;

    template <typename... Fields>
    static void put_map(base::Bytes& to, const Fields&... fields) {
        static_assert(sizeof...(fields) % 2 == 0, "each key has a value");
        envelope::Packer packer(to);
        packer.map(sizeof...(fields) / 2);
        (put(packer, fields), ...);
    }

private:
    struct Row {
        std::string_view by;
        std::size_t begin = 0;
    };

    void begin(std::string_view by) { rows_.push_back({by, bytes_.size()}); }

    template <typename Value>
    static void put(envelope::Packer& packer, const Value& value) {
        if constexpr (std::is_same_v<Value, Rows>) {
            base::Bytes list;
            value.append_to(list);
            packer.raw(list);
        } else if constexpr (std::is_same_v<Value, base::Bytes>) {
            packer.raw(value);
        } else if constexpr (std::is_same_v<Value, std::nullptr_t>) {
            packer.nil();
        } else if constexpr (std::is_same_v<Value, bool>) {
            packer.boolean(value);
        } else if constexpr (std::is_integral_v<Value> && std::is_signed_v<Value>) {
            packer.integer(value);
        } else if constexpr (std::is_integral_v<Value>) {
            packer.number(value);
        } else if (std::is_array_v<Value> || base::is_utf8(std::string_view(value))) {
            packer.text(value);
        } else {
            packer.text(base::as_utf8(value));  // a library could not read the answer
        }
    }

    std::vector<Row> rows_;
    base::Bytes bytes_;
};

// A map of its own, as a value for Rows.
template <typename... Fields>
base::Bytes map_of(const Fields&... fields) {
    base::Bytes map;
    Rows::put_map(map, fields...);
    return map;
}

// An answer: its fields, and then its lists.
base::Bytes packed(const nlohmann::ordered_json& fields,
                   std::initializer_list<std::pair<std::string_view, const Rows*>> lists = {});

}  // namespace jetway::router
