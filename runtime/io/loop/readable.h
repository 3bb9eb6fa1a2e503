// Readable: calls a function while a file descriptor can be read or is at its end. It reads
// nothing.
#pragma once

#include <functional>
#include <memory>

#include "base/result.h"
#include "runtime/io/loop/handle.h"
#include "runtime/io/loop/loop.h"

namespace jetway::io {

class Readable {
public:
    // The descriptor is borrowed. It is a terminal, a pipe or a socket, and no other Readable
    // watches it. Errors: errno names, such as `EPERM` for a plain file. The callback must not
    // destroy this.
    static base::Result<std::unique_ptr<Readable>> watch(Loop& loop, int descriptor,
                                                         std::function<void()> on_readable);
    ~Readable();
    Readable(const Readable&) = delete;
    Readable& operator=(const Readable&) = delete;

    // It is stopped at first. After start(), calls begin in the next turn.
    void start();
    void stop();

private:
    explicit Readable(std::function<void()> on_readable) : on_readable_(std::move(on_readable)) {}

    std::function<void()> on_readable_;
    Handle<uv_poll_s> handle_;
};

}  // namespace jetway::io
