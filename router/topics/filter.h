// The syntax of topics and filters (docs/protocol.md, "TOPIC").
#pragma once

#include <string_view>

namespace jetway::router::topics {

bool is_topic(std::string_view text);
bool is_filter(std::string_view text);
bool matches(std::string_view filter, std::string_view topic);

inline std::string_view name_of(std::string_view topic) {
    return topic.substr(0, topic.find('/'));
}

// The parts before the first wildcard. Every topic that matches begins with them.
inline std::string_view prefix_of(std::string_view filter) {
    return filter.substr(0, filter.find("/*"));
}

}  // namespace jetway::router::topics
