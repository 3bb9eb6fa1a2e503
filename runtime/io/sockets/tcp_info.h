// Asks the kernel about a TCP socket.
#pragma once

#include "base/tcp_statistics.h"

namespace jetway::io {

// All zero if it is no TCP socket.
base::TcpStatistics tcp_statistics_of(int descriptor);

}  // namespace jetway::io
