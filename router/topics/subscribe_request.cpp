#include "router/topics/subscribe_request.h"

#include "envelope/address.h"
#include "router/topics/filter.h"

namespace jetway::router::topics {

namespace {

constexpr std::size_t subscribe_bytes_max = std::size_t{2} << 20U;

// Reads a map or nil. Keys whose value is nil count as missing.
template <typename ReadValue>
bool read_entries(envelope::Cursor& from, const ReadValue& read_value) {
    std::uint32_t entries = 0;
    bool is_sound = from.read_nil() || from.read_map(entries);
    for (std::string_view key; is_sound && entries > 0; --entries) {
        is_sound = from.read_text(key) && (from.read_nil() || read_value(std::string(key)));
    }
    return is_sound;
}

bool read_position(envelope::Cursor& from, Start& start) {
    base::ByteView bytes;
    if (!from.read_binary(bytes) || bytes.size() != sizeof(Position)) {
        return false;
    }
    start.incarnation = base::read_be<std::uint64_t>(bytes.data());
    start.after = base::read_be<std::uint64_t>(bytes.data() + 8);
    return true;
}

bool read_topics(envelope::Cursor& from, std::set<std::string>& all) {
    std::uint32_t count = 0;
    bool is_sound = from.read_array(count);
    for (std::string_view topic; is_sound && count > 0; --count) {
        is_sound = from.read_text(topic) && is_topic(topic);
        all.emplace(topic);
    }
    return is_sound;
}

}  // namespace

base::Result<SubscribeRequest> read_subscribe(envelope::Cursor from) {
    std::string_view filter;
    if (!from.read_text(filter) || !is_filter(filter)) {
        return base::Error{"bad-topic",
                           "a filter is a service's name, and then any number of `/part` or `/*`. "
                           "It may end in `/**`"};
    }
    SubscribeRequest request;
    request.filter = filter;
    const auto read_after = [&](const std::string& source) {
        return read_position(from, request.after[source]);
    };
    const auto read_shown = [&](const std::string& source) {
        return envelope::valid_name(source) && read_topics(from, request.shown[source]);
    };
    const auto read_option = [&](const std::string& key) {
        return key == "latest"   ? from.read_boolean(request.is_latest)
               : key == "direct" ? from.read_boolean(request.is_direct)
               : key == "rounds" ? from.read_boolean(request.takes_rounds)
               : key == "ageMs"  ? from.read_unsigned(request.age_ms)
               : key == "after"  ? read_entries(from, read_after)
               : key == "shown"  ? read_entries(from, read_shown)
                                 : from.skip();
    };
    if (from.rest().size() > subscribe_bytes_max ||
        !(from.at_end() || read_entries(from, read_option))) {
        return base::Error{"bad-envelope",
                           "an option of `subscribe` is too long, or of the wrong type"};
    }
    return request;
}

Position position_of(std::uint64_t incarnation, std::uint64_t serial) {
    Position position{};
    base::write_be(position.data(), incarnation);
    base::write_be(position.data() + 8, serial);
    return position;
}

}  // namespace jetway::router::topics
