// Reads the cause of a failure (base/cause.h). Routers before 0.3.0 give only a sentence, and a new
// router repeats such a sentence when an older peer refuses it. So a failure without a cause gets
// one from its sentence (base/released_sentences.h).
#pragma once

#include "base/cause.h"
#include "base/result.h"
#include "envelope/json.h"

namespace jetway::console {

// `failure` is the `fields` of an event, the `failure` of a neighbour, or a row of `refusals`.
base::Cause cause_at(const envelope::Json& failure);
// `refusal` is the issuer's answer to a machine that wants to join.
base::Cause cause_of_refused_join(const base::Error& refusal);

}  // namespace jetway::console
