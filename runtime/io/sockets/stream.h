// Stream: a connection that carries bytes in both directions. It is a socket (socket_stream.h), or
// a layer on top of another Stream (tls_stream.h).
//
//     open ── read ──► handler.on_read(bytes)       one read in each turn, of up to 256 KiB
//      │
//      ├── write ──► busy, until on_writable()      one write at a time
//      │
//      ├── end_writing() ──► the peer gets the end of our bytes, and can go on sending
//      │
//      ├── the peer closes it, or an error ──► closed; on_closed(why) is called once
//      │
//      └── close(), reset(), shutdown_then_close(), ~Stream ──► closed; no more calls
//
// Promises: every callback of the handler may do anything to the Stream, and may destroy it. A peer
// that always sends can't block the loop.
// Left to others: queues and their limits, framing, timeouts.
//
// Errors: errno names ("ECONNRESET"), "EOF" if the peer closed the connection, and those of the
// layers.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "base/tcp_statistics.h"
#include "base/time.h"

namespace jetway::io {

// The process at the other end of a Unix socket, as it was when it connected or listened. Not known
// for TCP.
struct PeerCredentials {
    bool known = false;
    uid_t uid = 0;
    gid_t gid = 0;
    pid_t pid = 0;
    std::vector<gid_t> groups{};  // supplementary groups
};

class StreamHandler {
public:
    virtual ~StreamHandler() = default;
    // `bytes` are inside `*owner`, a buffer that all streams share, and are never empty. They are
    // valid during this call, or as long as the handler keeps a copy of `owner`.
    virtual void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) = 0;
    // The next read of a socket takes at most so many bytes. Never 0.
    virtual std::size_t read_bytes_max() const { return SIZE_MAX; }
    // Bytes have come, but a layer needs more before it can pass any on.
    virtual void on_partial_read() {}
    // The write is finished, and the next one can start.
    virtual void on_writable() = 0;
    // The peer of a socket will send no more. If this returns true, the stream stays open for
    // writing, and the handler must close it. If false, it is closed now.
    virtual bool on_end() { return false; }
    // A write has failed, and the socket may still have bytes from the peer. They come before
    // on_closed() while the stream is read, or while this returns true.
    virtual bool takes_last_bytes() const { return false; }
    // The peer or an error has closed the stream. Called once, and not after a close by us.
    virtual void on_closed(const base::Error& why) = 0;
};

using WriteChunk = base::Chunk;
class TlsContext;
struct Certificate;

class Stream {
public:
    virtual ~Stream() = default;  // closes it
    Stream(const Stream&) = delete;
    Stream& operator=(const Stream&) = delete;

    // The handler is borrowed. It must outlive the Stream or be replaced.
    void set_handler(StreamHandler* handler) { handler_ = handler; }

    // Needs a handler. While the stream isn't read, only a write shows that the peer has closed it.
    virtual void start_reading() = 0;
    virtual void stop_reading() = 0;

    // True while a write is unfinished.
    virtual bool busy() const = 0;
    // Writes all chunks. Call it only while !busy(). It returns how many bytes the socket took at
    // once. If that was not everything, the stream is busy, writes the rest later, and then calls
    // on_writable. A closed stream drops the chunks. Errors come by on_closed in a later turn.
    virtual std::size_t write(std::vector<WriteChunk>&& chunks) = 0;
    // Bytes of the unfinished write that the socket has not taken.
    virtual std::size_t unfinished_bytes() const = 0;

    // Lets the system take at most so many bytes that it can't send yet. The rest of a write stays
    // unfinished. Without this, megabytes can wait on a slow connection. For TCP only.
    virtual void limit_unsent(int /*bytes*/) {}
    // Sends a keepalive after so many seconds of silence. For TCP only.
    virtual void keep_alive(int /*seconds*/) {}
    // Asks the kernel for BBR as the congestion control. tcp_statistics() has the outcome.
    virtual void request_bbr() {}
    virtual base::TcpStatistics tcp_statistics() const { return {}; }

    // Lets the peer of a Unix socket continue its bytes in shared memory. `frame` is written with
    // the offer. If no offer is possible now, nothing is written.
    virtual void offer_ring(base::ByteView /*frame*/) {}

    // Ends our direction after what was written. Write nothing more. Streams that can only end as
    // a whole close now.
    virtual void end_writing() { shutdown_then_close(); }

    virtual bool is_open() const = 0;
    // Closes it at once. An unfinished write is dropped.
    virtual void close() = 0;
    // The same, but the peer sees a broken connection instead of an end, if the stream can show
    // that. A Unix socket can't. Some streams tell the peer `why`.
    virtual void reset(const base::Error& /*why*/) { close(); }
    // The same after the peer has got what was written, and `last_words`. The Stream can be
    // destroyed at once: the loop does the rest, unless the peer stops reading.
    virtual void reset_after(base::ByteView /*last_words*/, const base::Error& why) { reset(why); }
    // Until end_writing(), the peer sees every close as a reset, even if this process is killed.
    virtual void reset_unless_ended() {}
    // Writes what is unfinished, then `last_words`, and then closes the stream. The Stream can be
    // destroyed at once: the loop does the rest, waits for the peer to close too, and gives up
    // after `at_most`.
    virtual void end_with(base::Bytes last_words, base::Duration at_most) = 0;
    // The same without last words.
    void shutdown_then_close(base::Duration at_most = std::chrono::seconds(2)) {
        end_with({}, at_most);
    }

    virtual PeerCredentials peer_credentials() const = 0;
    // "10.0.0.2:41000", or "uid 0 pid 77" for a Unix socket. Still valid after a close.
    virtual const std::string& peer_name() const = 0;
    // "10.0.0.1:9001", or the path of the listening socket, or "unix".
    virtual const std::string& local_name() const = 0;

    // True if nobody between the two ends can read or change the bytes.
    virtual bool encrypted() const = 0;
    // The DNS names in the peer's certificate, which was verified; empty if it showed none.
    virtual const std::vector<std::string>& certified() const = 0;
    // That certificate; null if there is none.
    virtual const Certificate* peer_certificate() const { return nullptr; }
    // False if the peer's certificate doesn't lead to one of these CAs.
    virtual bool is_trusted_by(const TlsContext& /*context*/) const { return true; }

protected:
    Stream() = default;
    StreamHandler* handler() const { return handler_; }
    std::size_t read_bytes_max_above() const {
        return handler_ != nullptr ? handler_->read_bytes_max() : SIZE_MAX;
    }

private:
    StreamHandler* handler_ = nullptr;
};

}  // namespace jetway::io
