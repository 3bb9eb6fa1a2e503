// Jetway's C++ client, with all its names. It needs C++17 and threads, and no other library.
//
// Later releases add names to this header. So write `jetway::Client`, and not `using namespace
// jetway`, which could make your own names ambiguous.
#pragma once

// A second overload makes a member's address ambiguous, so programs with the older headers get none.
// These overloads are templates, which change neither the class's layout nor the compiled library.
#define JETWAY_NEW_OVERLOADS

#include "jetway/answer.h"
#include "jetway/cancellation.h"
#include "jetway/client.h"
#include "jetway/envelope.h"
#include "jetway/error.h"
#include "jetway/options.h"
#include "jetway/stream.h"
#include "jetway/subscription.h"
#include "jetway/value.h"
#include "jetway/version.h"
