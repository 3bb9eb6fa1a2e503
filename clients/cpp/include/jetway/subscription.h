// The names of the types that Client::subscribe() takes and returns. client.h doesn't declare them, because
// they could clash with a program's own names after `using namespace jetway`.
#pragma once

#include "jetway/client.h"

namespace jetway {

// NOLINTBEGIN(misc-unused-using-decls)
using detail::Subscribing;
using detail::Subscription;
using detail::TopicMessage;
// NOLINTEND(misc-unused-using-decls)

}  // namespace jetway
