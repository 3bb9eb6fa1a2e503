#include "config/trusted_networks.h"

#include <algorithm>

#include "envelope/address.h"
#include "envelope/pattern.h"
#include "protocols/http/proxy.h"

namespace jetway::config {
namespace {

// A mistyped address, such as `10.0.0` or `10.*`, must not pass as the name of an interface.
bool names_interface(std::string_view entry) {
    constexpr std::size_t interface_name_max = 15;
    std::string name(entry);
    std::ranges::replace(name, '*', 'x');
    const bool is_numeric = entry.find_first_not_of("0123456789.*-") == std::string_view::npos;
    return entry == "*" ||
           (!is_numeric && name.size() <= interface_name_max && envelope::valid_name(name));
}

}  // namespace

bool is_network_entry(std::string_view entry) {
    return names_interface(entry) || http::is_address_range(entry);
}

bool is_in_networks(const std::vector<std::string>& entries, const NetworkClient& client) {
    return std::ranges::any_of(entries, [&client](const std::string& entry) {
        return names_interface(entry) ? envelope::matches(entry, client.interface)
                                      : http::range_contains(entry, client.host);
    });
}

}  // namespace jetway::config
