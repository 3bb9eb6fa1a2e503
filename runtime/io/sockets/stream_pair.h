// Two connected streams inside this process: what is written to one can be read from the other.
//
// Unlike a pair of Unix sockets, it tells a reset from an end: the peer gets all bytes, and then
// the error. A stream whose peer has closed gets the end, and is reset if it stays open for 2 s more.
// Writes never wait, so the reader must keep reading, or the writer must limit what it writes.
#pragma once

#include <memory>
#include <utility>

#include "runtime/io/loop/loop.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::io {

std::pair<std::unique_ptr<Stream>, std::unique_ptr<Stream>> stream_pair(Loop& loop);

}  // namespace jetway::io
