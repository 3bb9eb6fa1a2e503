// doctest's main(), for the test program of each room.
#define DOCTEST_CONFIG_IMPLEMENT_WITH_MAIN
#include <doctest/doctest.h>

#include "tests/unit/doctest_listener.h"

REGISTER_LISTENER("watchdog", 0, jetway::watchdog::Listener);
