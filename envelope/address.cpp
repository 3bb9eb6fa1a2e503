#include "envelope/address.h"

#include <algorithm>
#include <charconv>

namespace jetway::envelope {

namespace {

bool alphanumeric(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

}  // namespace

Address split_address(std::string_view text) {
    const std::size_t at = text.find('@');
    if (at == std::string_view::npos) {
        return {.service = text, .machine = {}};
    }
    return {.service = text.substr(0, at), .machine = text.substr(at + 1)};
}

bool valid_name(std::string_view name) {
    return !name.empty() && name.size() <= max_name && alphanumeric(name.front()) &&
           std::all_of(name.begin(), name.end(),
                       [](char c) { return alphanumeric(c) || c == '.' || c == '_' || c == '-'; });
}

bool valid_address(std::string_view text) {
    const Address address = split_address(text);
    const std::string_view capability = capability_of(address.service);
    if (!capability.empty()) {
        return capability.size() <= max_name && !address.everywhere() &&
               std::all_of(capability.begin(), capability.end(),
                           [](char c) { return c > ' ' && c <= '~'; }) &&
               (address.service.size() == text.size() || valid_name(address.machine));
    }
    if (!valid_name(address.service)) {
        return false;
    }
    return address.service.size() == text.size() || address.everywhere() ||
           valid_name(address.machine);
}

AddressAndPort split_port(std::string_view text) {
    const std::size_t colon = text.find(':');
    if (colon == std::string_view::npos || text.starts_with('?')) {
        return {text};
    }
    std::uint16_t port = 0;
    const char* const end = text.data() + text.size();
    const bool is_port =
        std::from_chars(text.data() + colon + 1, end, port).ptr == end && port != 0;
    return is_port ? AddressAndPort{text.substr(0, colon), port} : AddressAndPort{text};
}

std::string port_capability(std::uint16_t port) {
    return "mesh-port=" + std::to_string(port);
}

std::string make_address(std::string_view service, std::string_view machine) {
    std::string text(service);
    text += '@';
    text += machine;
    return text;
}

}  // namespace jetway::envelope
