// ChildSocket: a Stream whose other end is for a child process, as its stdin or stdout.
#pragma once

#include <memory>

#include "base/result.h"
#include "runtime/io/loop/descriptor.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::io {

struct ChildSocket {
    static base::Result<ChildSocket> open(Loop& loop);

    // Call it when the child has ended. The Stream then ends after what the child has written, even
    // if other processes have inherited the socket. Before that, it never ends.
    void end_child_side();

    std::unique_ptr<Stream> stream;
    std::unique_ptr<Descriptor> child_side;
};

}  // namespace jetway::io
