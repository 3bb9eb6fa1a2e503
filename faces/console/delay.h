// Delay: says where the time of a call goes, and what would help. `trace` ends with this.
#pragma once

#include <string>

#include "envelope/json.h"
#include "faces/console/account.h"

namespace jetway::console {

// `account` is the sum of the first and the last router. The result is `delay` of `jetway.trace/1`.
envelope::Json delay_json(std::uint64_t network_microseconds, const Account& account);
std::string delay_text(const envelope::Json& delay);

}  // namespace jetway::console
