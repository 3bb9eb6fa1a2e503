#include "base/ipv4.h"

#include <arpa/inet.h>

#include <array>
#include <charconv>

namespace jetway::base {

std::optional<std::uint32_t> parse_ipv4(std::string_view text) {
    in_addr address{};
    return text.find('\0') == std::string_view::npos &&
                   ::inet_pton(AF_INET, std::string(text).c_str(), &address) == 1
               ? std::optional(ntohl(address.s_addr))
               : std::nullopt;
}

std::string ipv4_text(std::uint32_t address) {
    const in_addr bytes{htonl(address)};
    std::array<char, INET_ADDRSTRLEN> text{};
    return ::inet_ntop(AF_INET, &bytes, text.data(), text.size());
}

Result<Ipv4Range> parse_ipv4_range(std::string_view text) {
    const std::size_t slash = text.find('/');
    const std::optional<std::uint32_t> first = parse_ipv4(text.substr(0, slash));
    const std::string_view rest = slash == std::string_view::npos ? "" : text.substr(slash + 1);
    unsigned bits = 0;
    const char* end = std::from_chars(rest.data(), rest.data() + rest.size(), bits).ptr;
    if (first && end == rest.data() + rest.size() && bits >= 8 && bits <= 24) {
        const Ipv4Range range{.first = *first, .bits = bits};
        if (range.has(range.first)) {
            return range;
        }
    }
    return Error{"EINVAL", "`" + std::string(text) +
                               "` is no range of addresses: expected one such as "
                               "`127.192.0.0/10`, with 8 to 24 bits"};
}

}  // namespace jetway::base
