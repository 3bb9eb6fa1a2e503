#include "router/topics/filter.h"

#include <algorithm>

#include "base/utf8.h"
#include "envelope/address.h"

namespace jetway::router::topics {

namespace {

constexpr std::size_t topic_bytes_max = 512;

std::string_view take_part(std::string_view& text) {
    const std::string_view part = name_of(text);
    text.remove_prefix(std::min(text.size(), part.size() + 1));
    return part;
}

bool is_literal(std::string_view part) {
    const auto is_excluded = [](unsigned char c) { return c < ' ' || c == '*' || c == 0x7f; };
    return !part.empty() && std::ranges::none_of(part, is_excluded) && base::is_utf8(part);
}

}  // namespace

bool is_topic(std::string_view text) {
    return text.find('*') == std::string_view::npos && is_filter(text);
}

bool is_filter(std::string_view text) {
    if (text.size() > topic_bytes_max || text.ends_with('/')) {
        return false;
    }
    const std::string_view name = take_part(text);
    while (!text.empty() && text != "**") {
        if (const std::string_view part = take_part(text); part != "*" && !is_literal(part)) {
            return false;
        }
    }
    return envelope::valid_name(name) && !envelope::reserved_name(name);
}

bool matches(std::string_view filter, std::string_view topic) {
    while (filter != topic && filter != "**") {
        const std::string_view wanted = take_part(filter);
        const std::string_view part = take_part(topic);
        if (part.empty() || (wanted != "*" && wanted != part)) {
            return false;
        }
    }
    return true;
}

}  // namespace jetway::router::topics
