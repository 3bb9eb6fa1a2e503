// SocketStream: the Stream of a TCP or Unix socket. Only for io/; others get it as a Stream from a
// Listener or a Dialler.
//
// TCP sockets send without delay, and have keepalive. Unix sockets have buffers of 1 MiB if the
// system allows it. A write is one system call if the socket takes everything. With a Ring, the bytes of
// the ring follow those of the socket, and come before its end.
#pragma once

#include "runtime/io/loop/handle.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/endpoint.h"
#include "runtime/io/sockets/linger.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::io {

class Ring;

class SocketStream final : public Stream {
public:
    // Takes over a connected handle or file descriptor.
    static std::unique_ptr<Stream> adopt(Loop& loop, Handle<uv_stream_s> connected,
                                         Endpoint::Kind kind);
    static base::Result<std::unique_ptr<Stream>> adopt(Loop& loop, int connected,
                                                       Endpoint::Kind kind);
    ~SocketStream() override;

    void start_reading() override;
    void stop_reading() override;
    bool busy() const override { return unfinished_ != nullptr; }
    std::size_t write(std::vector<WriteChunk>&& chunks) override;
    std::size_t unfinished_bytes() const override;
    void limit_unsent(int bytes) override;
    void keep_alive(int seconds) override;
    void request_bbr() override;
    base::TcpStatistics tcp_statistics() const override;
    void offer_ring(base::ByteView frame) override;
    void end_writing() override;
    bool is_open() const override { return handle_ != nullptr; }
    void close() override;
    void reset(const base::Error& why) override;
    void reset_after(base::ByteView last_words, const base::Error& why) override;
    void reset_unless_ended() override { set_reset_on_close(true); }
    void end_with(base::Bytes last_words, base::Duration at_most) override;
    PeerCredentials peer_credentials() const override { return credentials_; }
    const std::string& peer_name() const override { return peer_name_; }
    const std::string& local_name() const override { return local_name_; }
    bool encrypted() const override { return false; }
    const std::vector<std::string>& certified() const override { return nobody_; }

private:
    struct WriteRequest;

    SocketStream(Loop& loop, Handle<uv_stream_s> handle, Endpoint::Kind kind);
    void fail(int uv_status, const char* doing);
    void on_write_failed(int uv_status);
    void on_eof();
    void on_bell();
    bool read_ring(std::size_t most = SIZE_MAX);
    void set_reset_on_close(bool resets);
    void forget_write();
    int descriptor() const;

    Loop& loop_;
    Handle<uv_stream_s> handle_;
    WriteRequest* unfinished_ = nullptr;  // owned by libuv until its callback
    std::shared_ptr<Ring> ring_;
    bool ending_ = false;  // our direction ends after the unfinished write
    bool reading_ = false;
    bool heard_end_ = false;
    base::TcpStatistics::Bbr bbr_ = base::TcpStatistics::Bbr::unasked;
    bool resets_on_close_ = false;
    int write_error_ = 0;  // the system reports a reset only once, to a read or to a write
    std::uint64_t last_read_turn_ = 0;
    PeerCredentials credentials_;
    std::string peer_name_;
    std::string local_name_;
    std::vector<std::string> nobody_;
};

}  // namespace jetway::io
