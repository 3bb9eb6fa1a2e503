// The global DNS settings of systemd-resolved, as resolved.conf(5) and its drop-ins have them.
#pragma once

#include <string_view>
#include <vector>

#include "base/address.h"

namespace jetway::names {

struct ResolvedConf {
    std::vector<base::Address> servers{};  // of `DNS=`; an IPv6 host can have a zone
    bool uses_tls = false;                 // `DNSOverTLS=` is on, or opportunistic

    // Adds the settings of the next file.
    void read(std::string_view text);
};

}  // namespace jetway::names
