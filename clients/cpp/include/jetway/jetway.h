// Jetway's C++ client, with all its names. It needs C++17 and threads, and no other library.
//
// Later releases add names to this header. So write `jetway::Client`, and not `using namespace
// jetway`, which could make your own names ambiguous.
#pragma once

#include "jetway/answer.h"
#include "jetway/cancellation.h"
#include "jetway/client.h"
#include "jetway/envelope.h"
#include "jetway/error.h"
#include "jetway/options.h"
#include "jetway/stream.h"
#include "jetway/subscription.h"
#include "jetway/topic_message.h"
#include "jetway/value.h"
#include "jetway/version.h"
