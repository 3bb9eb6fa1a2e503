// Writes DNS questions for tests.
#pragma once

#include <optional>
#include <string_view>

#include "protocols/names/message.h"

namespace jetway::names::testing {

// `longest` is the longest answer that the client takes over UDP; nothing without RFC 6891.
inline base::Bytes question(std::string_view name, Type type,
                            std::optional<std::uint16_t> longest = {}) {
    base::Bytes message = {0x12, 0x34, 0x01, 0x00, 0, 1, 0, 0, 0, 0, 0, 0};
    message[11] = longest ? 1 : 0;
    base::append(message, name_data(name));
    const auto add = [&](std::uint16_t number) {
        message.push_back(static_cast<std::uint8_t>(number >> 8U));
        message.push_back(static_cast<std::uint8_t>(number & 0xffU));
    };
    add(static_cast<std::uint16_t>(type));
    add(1);
    if (longest) {
        message.push_back(0);
        add(41);
        add(*longest);
        add(0);
        add(0);
        add(0);
    }
    return message;
}

}  // namespace jetway::names::testing
