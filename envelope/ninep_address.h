// The address of a server that is known to speak 9P, such as the one that `jetway 9p` connects to.
#pragma once

#include <string>
#include <string_view>

#include "base/in_quotes.h"
#include "envelope/instance_address.h"

namespace jetway::envelope {

// Like parse_instance_address, but `tcp://host:port` and `unix:///path` mean 9P, too.
inline base::Result<InstanceAddress> parse_ninep_address(std::string_view text) {
    using Scheme = InstanceAddress::Scheme;
    base::Result<InstanceAddress> address = parse_instance_address(text);
    if (!address || address->speaks_ninep()) {
        return address;
    }
    if (address->scheme == Scheme::http || address->scheme == Scheme::https) {
        return base::Error{"EINVAL", base::in_quotes(text) +
                                         " isn't the address of a 9P server: expected 9p:// or "
                                         "9p+unix://"};
    }
    address->scheme = address->is_unix_socket() ? Scheme::ninep_unix : Scheme::ninep;
    return parse_instance_address(address->text());  // 9P has its own rule for `!`
}

}  // namespace jetway::envelope
