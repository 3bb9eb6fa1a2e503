#include "envelope/release.h"

#include "envelope/address.h"

namespace jetway::envelope {

bool read_release(Cursor& cursor, std::string& release) {
    std::string_view text;
    if (!cursor.read_text(text) || !valid_name(text)) {
        return false;
    }
    release = text;
    return true;
}

bool read_mark_of_oldest_release(Cursor& cursor, std::string& release) {
    bool is_set = false;
    const bool is_read = cursor.read_boolean(is_set);
    if (is_set && release.empty()) {
        release = oldest_release;
    }
    return is_read;
}

std::string upgrade_advice(std::string_view machine) {
    return "upgrade " + std::string(machine) + " to " + std::string(oldest_release) + " first";
}

}  // namespace jetway::envelope
