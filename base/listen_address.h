// An address to listen at may leave out its host. Then it means every IPv4 interface. An address to
// dial may not, so parse_address doesn't do this by itself.
#pragma once

#include <string>
#include <string_view>

namespace jetway::base {

// `:9001` becomes `0.0.0.0:9001`, and `tls://:9001` becomes `tls://0.0.0.0:9001`. Any other text
// stays as it is.
inline std::string with_listen_host(std::string_view address) {
    const std::size_t scheme_end = address.find("://");
    const std::size_t host = scheme_end == std::string_view::npos ? 0 : scheme_end + 3;
    std::string result(address);
    if (address.substr(host).starts_with(':') && !address.substr(host).starts_with("::")) {
        result.insert(host, "0.0.0.0");
    }
    return result;
}

}  // namespace jetway::base
