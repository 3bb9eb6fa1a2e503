// What a fate means for a durable message (docs/durable.md, "Dead letters").
#pragma once

#include "envelope/flow.h"

namespace jetway::router::outbox {

enum class Verdict : std::uint8_t {
    handled,
    absence,   // no handler has failed, so it is sent again at no cost
    failure,   // another try may succeed
    hopeless,  // the message itself is wrong
};

Verdict verdict_on(const envelope::Fate& fate);
bool may_have_run(const envelope::Fate& fate);

}  // namespace jetway::router::outbox
