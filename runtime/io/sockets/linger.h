// Linger: ends a connection for Stream::end_with after its owner has let it go. It writes the rest,
// closes our direction, and discards what comes until the peer closes too, or the time is over. If
// it closed the socket with unread bytes in it, the peer might get a reset before our last bytes.
// It reads once in each turn, so that many peers that still send don't block the loop. The loop
// owns it. When there are too many, the one that has the least time left is closed at once.
#pragma once

#include "base/bytes.h"
#include "runtime/io/loop/handle.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/loop/timer.h"

namespace jetway::io {

class Linger {
public:
    // The stream is no longer read. If it has an unfinished write, `last_words` come after
    // that.
    static void start(Loop& loop, Handle<uv_stream_s> stream, base::Bytes last_words,
                      base::Duration at_most);
    // For Stream::reset_after: doesn't end our direction, and closes as soon as the peer has
    // everything, or has stopped taking it.
    static void deliver(Loop& loop, Handle<uv_stream_s> stream, base::ByteView last_words);

    Linger(Loop& loop, Handle<uv_stream_s> stream);

private:
    static void make_room(LoopState& state);
    bool begin(base::Bytes last_words, base::Instant deadline);
    void write(base::Bytes last_words);
    void on_deadline();
    void finish();  // destroys this

    Loop& loop_;
    Handle<uv_stream_s> stream_;
    Timer deadline_;
    base::Instant until_{};
    std::size_t undelivered_ = 0;  // at the last check; only for deliver()
    std::uint64_t last_read_turn_ = 0;
};

}  // namespace jetway::io
