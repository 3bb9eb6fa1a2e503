// Says a router's warning in words, for `doctor`. The log has the same event as `key=value` fields.
#pragma once

#include <string>

#include "envelope/json.h"

namespace jetway::console {

// What has happened, why, and what to do. It has no full stop.
std::string event_sentence(const envelope::Json& event);

}  // namespace jetway::console
