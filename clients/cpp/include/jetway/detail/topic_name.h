// The syntax of topics and filters (docs/protocol.md, "TOPIC").
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

#include "jetway/detail/msgpack.h"

namespace jetway::detail {

inline std::string_view name_of_topic(std::string_view topic) {
    return topic.substr(0, topic.find('/'));
}

// MQTT and NATS have these wildcards. A filter with one would silently match nothing.
inline bool is_foreign_wildcard(std::string_view part) {
    return part == "#" || part == "+" || part == ">";
}

inline constexpr const char* wildcards_advice =
    "After the name, `*` matches one part, and a final `**` the rest";

// Throws JetwayError `bad-topic`.
inline void check_topic(std::string_view topic, bool is_filter) {
    constexpr std::size_t topic_bytes_max = 512;
    constexpr std::size_t name_bytes_max = 128;
    const auto* bytes = reinterpret_cast<const std::uint8_t*>(topic.data());
    if (topic.size() > topic_bytes_max || !is_utf8(bytes, bytes + topic.size()) ||
        std::any_of(bytes, bytes + topic.size(), [](int c) { return c < ' ' || c == 0x7f; })) {
        throw not_run(JetwayError(
            "bad-topic", "a topic has at most 512 bytes of UTF-8, and no control characters"));
    }
    const auto wrong = [topic](const std::string& why) {
        return not_run(JetwayError("bad-topic", "`" + std::string(topic) + "` " + why));
    };
    const auto is_alphanumeric = [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
    };
    const std::string_view name = name_of_topic(topic);
    const std::string needs_name = "must begin with the name of a service, as in video/door";
    if (is_filter && (name == "*" || name == "**" || is_foreign_wildcard(name))) {
        throw wrong(needs_name + ". The first part is a name and can't be a wildcard. " +
                    wildcards_advice);
    }
    if (name.empty() || name.size() > name_bytes_max || !is_alphanumeric(name.front()) ||
        !std::all_of(name.begin(), name.end(), [&](char c) {
            return is_alphanumeric(c) || c == '.' || c == '_' || c == '-';
        })) {
        throw wrong(needs_name);
    }
    if (name == "router" || name == "echo" || name.rfind("client-", 0) == 0) {
        throw wrong("begins with a name that belongs to the routers");
    }
    for (std::string_view rest = topic.substr(name.size()); !rest.empty();) {
        const std::string_view part = name_of_topic(rest.substr(1));
        rest.remove_prefix(1 + part.size());
        if (is_filter && is_foreign_wildcard(part)) {
            const std::string_view before = topic.substr(0, topic.size() - rest.size() - 1);
            throw wrong("has a wildcard of MQTT or NATS: write `" + std::string(before) +
                        (part == "+" ? "*" : "**") + std::string(rest) + "`");
        }
        if (part.empty()) {
            throw wrong("has an empty part");
        }
        const bool is_wildcard = is_filter && (part == "*" || (part == "**" && rest.empty()));
        if (!is_wildcard && part.find('*') != std::string_view::npos) {
            throw wrong(is_filter ? "may have * only as a whole part, and ** only as the last one"
                                  : "has a *, which only subscribers may use");
        }
    }
}

}  // namespace jetway::detail
