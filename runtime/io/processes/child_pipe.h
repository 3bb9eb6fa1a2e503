// ChildPipe: a Stream whose other end is for a child process, as its stdin or stdout. It is a pipe,
// because Linux can't open a socket as /dev/stdin. close() ends it, and end_writing() doesn't.
#pragma once

#include <memory>

#include "base/result.h"
#include "runtime/io/loop/descriptor.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::io {

struct ChildPipe {
    enum class Use { input, output };
    static base::Result<ChildPipe> open(Loop& loop, Use use);

    // Call it for the output when the child has ended. It closes the Stream, even if other processes
    // have inherited the pipe, and returns the unread bytes. Before that, the Stream never ends.
    base::Bytes take_rest();

    std::unique_ptr<Stream> stream;
    std::unique_ptr<Descriptor> child_side;
    int own_side = -1;  // it belongs to `stream`
};

}  // namespace jetway::io
