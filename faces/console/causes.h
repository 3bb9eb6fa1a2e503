// Reads the cause of a failure (base/cause.h).
#pragma once

#include "base/cause.h"
#include "envelope/json.h"

namespace jetway::console {

// `failure` is the `fields` of an event, the `failure` of a neighbour, or a row of `refusals`.
base::Cause cause_at(const envelope::Json& failure);

}  // namespace jetway::console
