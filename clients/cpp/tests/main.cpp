#define DOCTEST_CONFIG_NO_POSIX_SIGNALS  // run() heeds SIGTERM only if nobody else does
#define DOCTEST_CONFIG_IMPLEMENT_WITH_MAIN
#include <doctest/doctest.h>

#include "../../../tests/unit/doctest_listener.h"

REGISTER_LISTENER("watchdog", 0, jetway::watchdog::Listener);
