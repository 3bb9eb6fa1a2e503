// Carries the settings of a resolv.conf(5) over to one with other name servers.
#pragma once

#include <string>
#include <string_view>

namespace jetway::names {

struct ResolverSetup {
    std::string_view resolv_conf;  // the text of the file
    std::string_view host_name;    // its domain is the search list if the file has none
};

// The lines `search`, `options` and `sortlist`, with `domain` first in the search list. The option
// `rotate` is left out, because only the first server knows `domain`.
std::string resolver_settings(const ResolverSetup& before, const std::string& domain);

}  // namespace jetway::names
