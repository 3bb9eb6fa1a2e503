#include "router/pools/slot_notice.h"

#include <charconv>

namespace jetway::router {

std::string SlotNotice::message() const {
    if (grant != 0) {
        return '#' + std::to_string(grant) + ' ' + std::to_string(slots.taken) + '/' +
               std::to_string(slots.all) + (is_repeated ? " 1" : " 0");
    }
    if (is_full) {
        return "full";
    }
    return (waited ? std::to_string(*waited / std::chrono::milliseconds(1)) : "") +
           (needs_reply ? "?" : "");
}

void SlotNotice::read_message(std::string_view text) {
    const auto read = [&text](std::string_view prefix, auto& number) {
        if (!text.starts_with(prefix)) {
            return false;
        }
        const auto [end, error] =
            std::from_chars(text.data() + prefix.size(), text.data() + text.size(), number);
        text.remove_prefix(static_cast<std::size_t>(end - text.data()));
        return error == std::errc{};
    };
    if (read("#", grant)) {
        is_repeated = read(" ", slots.taken) && read("/", slots.all) && text.starts_with(" 1");
    } else if (std::uint32_t ms = 0; read("", ms)) {
        waited = std::chrono::milliseconds(ms);
    }
    needs_reply = text.starts_with('?');
    is_full = text == "full";
}

}  // namespace jetway::router
