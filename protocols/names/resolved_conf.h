// The global DNS settings of systemd-resolved, as resolved.conf(5) and its drop-ins have them.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"

namespace jetway::names {

struct ResolvedConf {
    std::vector<base::Address> servers{};   // of `DNS=`; an IPv6 host can have a zone
    bool uses_tls = false;                  // `DNSOverTLS=` is on, or opportunistic
    std::vector<base::Address> fallback{};  // it asks these only while it knows no other server

    // Adds the settings of the next file.
    void read(std::string_view text);
    // `in_use` are the hosts of all servers that it asks, including those of its links.
    bool has_only_fallback(const std::vector<std::string>& in_use) const;
};

}  // namespace jetway::names
