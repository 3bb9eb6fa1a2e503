// Keys of deployment.yml that newer ones have replaced. They are still read, with a warning that
// says what to write instead.
#pragma once

#include <string_view>
#include <vector>

#include "config/section.h"
#include "router/services/check.h"

namespace jetway::config {

// `keys`, and the deprecated keys that `section` uses. The unused ones are left out, so that no
// message suggests them. `map` is "service", or a group of settings.
std::vector<std::string_view> with_deprecated_keys(std::vector<std::string_view> keys,
                                                   std::string_view map, const Section& section);

// Reads `balance.probe_interval` and its like at the top of the file or in a machine.
void read_deprecated_settings(const Section& section, services::Check& check);

}  // namespace jetway::config
