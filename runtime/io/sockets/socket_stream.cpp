#include "runtime/io/sockets/socket_stream.h"

#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "base/ensure.h"
#include "runtime/io/loop/loop_state.h"
#include "runtime/io/sockets/ring.h"
#include "runtime/io/sockets/tcp_info.h"

namespace jetway::io {
namespace {

constexpr int unix_buffer_bytes = 1 << 20;
constexpr std::size_t ring_burst_bytes = 1024;
constexpr int keepalive_idle_seconds = 60;
constexpr int keepalive_interval_seconds = 15;

void enlarge_buffers(int fd) {
    const auto set = [fd](int forced, int plain) {
        // `forced` may exceed the system's limit, but needs a privilege.
        if (setsockopt(fd, SOL_SOCKET, forced, &unix_buffer_bytes, sizeof(unix_buffer_bytes)) !=
            0) {
            static_cast<void>(
                setsockopt(fd, SOL_SOCKET, plain, &unix_buffer_bytes, sizeof(unix_buffer_bytes)));
        }
    };
    set(SO_SNDBUFFORCE, SO_SNDBUF);
    set(SO_RCVBUFFORCE, SO_RCVBUF);
}

// Finds peers that have vanished. Behind a proxy, a server's own keepalive only reaches the proxy.
// Shorter times of the system are kept.
void enable_keepalive(int fd) {
    const auto at_most = [fd](int option, int seconds) {
        int present = 0;
        socklen_t length = sizeof(present);
        if (getsockopt(fd, IPPROTO_TCP, option, &present, &length) != 0 || present > seconds) {
            static_cast<void>(setsockopt(fd, IPPROTO_TCP, option, &seconds, sizeof(seconds)));
        }
    };
    at_most(TCP_KEEPIDLE, keepalive_idle_seconds);
    at_most(TCP_KEEPINTVL, keepalive_interval_seconds);
    const int on = 1;
    static_cast<void>(setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on)));
}

PeerCredentials credentials_of(int fd) {
    ucred peer{};
    socklen_t length = sizeof(peer);
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &length) != 0) {
        return {};
    }
    PeerCredentials known{true, peer.uid, peer.gid, peer.pid, std::vector<gid_t>(32)};
    // If there are more than 32, the kernel says how many, and we ask again.
    for (int tries = 0; tries < 2; ++tries) {
        length = static_cast<socklen_t>(known.groups.size() * sizeof(gid_t));
        if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, known.groups.data(), &length) == 0) {
            known.groups.resize(length / sizeof(gid_t));
            return known;
        }
        known.groups.resize(errno == ERANGE ? length / sizeof(gid_t) : 0);
    }
    known.groups.clear();
    return known;
}

std::string name_of(int fd, int (*ask)(int, sockaddr*, socklen_t*), const char* otherwise) {
    SocketAddress address;
    if (ask(fd, address.get(), &address.length) != 0) {
        return otherwise;
    }
    const Endpoint endpoint = address.endpoint();
    const bool unnamed = endpoint.host.empty() && endpoint.path.empty();
    return unnamed ? otherwise : endpoint.text();
}

}  // namespace

// A write that the socket did not take at once. It owns the bytes until libuv has written them.
struct SocketStream::WriteRequest {
    uv_write_t uv{};
    SocketStream* stream = nullptr;  // null once the stream is closed
    std::vector<WriteChunk> chunks;

    static void done(uv_write_t* uv, int status) {
        const std::unique_ptr<WriteRequest> request(static_cast<WriteRequest*>(uv->data));
        SocketStream* stream = request->stream;
        if (stream == nullptr) {
            return;
        }
        if (status < 0) {
            stream->on_write_failed(status);
            return;
        }
        stream->unfinished_ = nullptr;
        if (stream->ending_) {
            stream->end_writing();
        }
        if (stream->handler() != nullptr) {
            stream->handler()->on_writable();
        }
    }
};

std::unique_ptr<Stream> SocketStream::adopt(Loop& loop, Handle<uv_stream_s> connected,
                                            Endpoint::Kind kind) {
    return std::unique_ptr<Stream>(new SocketStream(loop, std::move(connected), kind));
}

base::Result<std::unique_ptr<Stream>> SocketStream::adopt(Loop& loop, int connected,
                                                          Endpoint::Kind kind) {
    Handle<uv_stream_s> handle;
    int status = 0;
    if (kind == Endpoint::Kind::tcp) {
        auto tcp = std::make_unique<uv_tcp_t>();
        ensure(uv_tcp_init(&loop.state().uv, tcp.get()) == 0, "libuv can make a TCP handle");
        status = uv_tcp_open(tcp.get(), connected);
        handle.reset(reinterpret_cast<uv_stream_t*>(tcp.release()));
    } else {
        auto pipe = std::make_unique<uv_pipe_t>();
        ensure(uv_pipe_init(&loop.state().uv, pipe.get(), 0) == 0, "libuv can make a pipe handle");
        status = uv_pipe_open(pipe.get(), connected);
        handle.reset(reinterpret_cast<uv_stream_t*>(pipe.release()));
    }
    if (status < 0) {
        ::close(connected);
        return uv_error(status, "can't take a connection");
    }
    return adopt(loop, std::move(handle), kind);
}

SocketStream::SocketStream(Loop& loop, Handle<uv_stream_s> handle, Endpoint::Kind kind)
    : loop_(loop), handle_(std::move(handle)) {
    handle_->data = this;
    const int fd = descriptor();
    if (kind == Endpoint::Kind::tcp) {
        uv_tcp_nodelay(reinterpret_cast<uv_tcp_t*>(handle_.get()), 1);
        enable_keepalive(fd);
        peer_name_ = name_of(fd, getpeername, "gone");
        local_name_ = name_of(fd, getsockname, "gone");
    } else {
        enlarge_buffers(fd);
        credentials_ = credentials_of(fd);
        peer_name_ =
            "uid " + std::to_string(credentials_.uid) + " pid " + std::to_string(credentials_.pid);
        local_name_ = name_of(fd, getsockname, "unix");
    }
}

SocketStream::~SocketStream() {
    close();
}

int SocketStream::descriptor() const {
    int fd = -1;
    ensure(uv_fileno(reinterpret_cast<uv_handle_t*>(handle_.get()), &fd) == 0,
           "a connected stream has a socket");
    return fd;
}

void SocketStream::start_reading() {
    ensure(handler() != nullptr, "a stream that is read has a handler");
    if (!handle_) {
        return;
    }
    const auto allocate = [](uv_handle_t* handle, std::size_t, uv_buf_t* into) {
        // libuv reads again and again while a read fills the buffer. We want one read in each turn.
        // If libuv gets no buffer, it leaves the rest in the socket until the next turn.
        auto* self = static_cast<SocketStream*>(handle->data);
        LoopState& state = self->loop_.state();
        if (self->last_read_turn_ == state.turn) {
            *into = uv_buf_init(nullptr, 0);
            return;
        }
        self->last_read_turn_ = state.turn;
        const auto space = state.read_buffer.space();
        const std::size_t size = std::min(space.size(), self->read_bytes_max_above());
        *into = uv_buf_init(reinterpret_cast<char*>(space.data()), static_cast<unsigned>(size));
    };
    const auto got = [](uv_stream_t* stream, ssize_t count, const uv_buf_t* buffer) {
        auto* self = static_cast<SocketStream*>(stream->data);
        if (self == nullptr || count == 0 || count == UV_ENOBUFS) {
            return;
        }
        if (count < 0 && !self->read_ring()) {
            return;
        }
        if (count == UV_EOF) {
            self->on_eof();
            return;
        }
        if (count < 0) {
            self->fail(static_cast<int>(count), "reading from ");
            return;
        }
        ReadBuffer& shared = self->loop_.state().read_buffer;
        const auto size = static_cast<std::size_t>(count);
        self->handler()->on_read({reinterpret_cast<const std::uint8_t*>(buffer->base), size},
                                 shared.owner());
        shared.shown(size);  // `self` may be gone
    };
    const int status = uv_read_start(handle_.get(), allocate, got);
    ensure(status == 0 || status == UV_EALREADY, "an open stream can be read");
    reading_ = true;
    if (ring_) {
        ring_->watch(true);
    }
}

void SocketStream::offer_ring(base::ByteView frame) {
    if (handle_ && handle_->type != UV_TCP && reading_ && !busy() && !ring_) {
        const auto rung = [](void* self) { static_cast<SocketStream*>(self)->on_bell(); };
        ring_ = Ring::offer(loop_.state(), descriptor(), frame, rung, this);
        start_reading();
    }
}

// During a burst, the bell stays unanswered. So the next turn looks again, and the peer needn't ring.
void SocketStream::on_bell() {
    if (!ring_->is_next(descriptor())) {
        return;
    }
    if (ring_->available().value_or(0) >= ring_burst_bytes) {
        read_ring(ReadBuffer::buffer_bytes);
    } else if (const bool is_open = ring_->answer_bell(); read_ring() && !is_open) {
        ring_.reset();
    }
}

// Returns false if the stream has been closed meanwhile. It may then be gone.
bool SocketStream::read_ring(std::size_t most) {
    const std::shared_ptr<Ring> ring = ring_;
    const std::optional<std::size_t> available = ring ? ring->available() : 0;
    if (!available) {
        fail(UV_EPROTO, "reading the ring of ");
        return false;
    }
    ReadBuffer& shared = loop_.state().read_buffer;
    for (std::size_t left = std::min(*available, most); left > 0;) {
        const auto space = shared.space();
        const auto bytes = space.first(std::min({left, space.size(), read_bytes_max_above()}));
        ring->take(bytes);
        left -= bytes.size();
        handler()->on_read(bytes, shared.owner());
        shared.shown(bytes.size());
        if (ring.use_count() == 1) {
            return false;
        }
    }
    return true;
}

// libuv also reports an end if a reset has come together with the last bytes, or if a write has
// taken the error.
void SocketStream::on_eof() {
    int error = -write_error_;
    socklen_t length = sizeof(error);
    if (error == 0) {
        static_cast<void>(getsockopt(descriptor(), SOL_SOCKET, SO_ERROR, &error, &length));
    }
    if (error != 0 && error != EPIPE) {  // EPIPE: the reset came after the end
        fail(-error, "reading from ");
        return;
    }
    heard_end_ = true;
    stop_reading();
    if (!handler()->on_end()) {
        fail(UV_EOF, "reading from ");
    }
}

// The peer may have said why it has closed. The stream stays busy while the handler gets that.
void SocketStream::on_write_failed(int uv_status) {
    const int error = write_error_ != 0 ? write_error_ : uv_status;
    const WriteRequest& request = *unfinished_;  // it shows if the handler closes or destroys this
    ReadBuffer& shared = loop_.state().read_buffer;
    if (handle_->type != UV_TCP) {  // its peer may only have stopped reading, and go on sending
        static_cast<void>(::shutdown(descriptor(), SHUT_RD));
    }
    while (request.stream != nullptr && handler() != nullptr && !heard_end_ &&
           (reading_ || handler()->takes_last_bytes())) {
        const auto space = shared.space();
        const ssize_t count = ::recv(descriptor(), space.data(), space.size(), MSG_DONTWAIT);
        if (count == 0 && error == UV_EPIPE && handle_->type == UV_TCP) {
            static_cast<void>(handler()->on_end());
        }
        if (count <= 0) {
            break;
        }
        handler()->on_read({space.data(), static_cast<std::size_t>(count)}, shared.owner());
        shared.shown(static_cast<std::size_t>(count));
    }
    if (request.stream != nullptr && (!reading_ || read_ring())) {
        fail(error, "writing to ");
    }
}

void SocketStream::stop_reading() {
    reading_ = false;
    if (ring_) {
        ring_->watch(false);
    }
    if (handle_) {
        uv_read_stop(handle_.get());
    }
}

std::size_t SocketStream::write(std::vector<WriteChunk>&& chunks) {
    ensure(!busy(), "one write at a time");
    if (!handle_) {
        chunks.clear();
        return 0;
    }
    auto& views = loop_.state().write_views;
    views.clear();
    std::size_t total = 0;
    for (const WriteChunk& chunk : chunks) {
        const base::ByteView bytes = chunk.view();
        if (!bytes.empty()) {
            // libuv only reads from these buffers, but takes no const ones.
            views.push_back(
                {const_cast<char*>(reinterpret_cast<const char*>(bytes.data())), bytes.size()});
            total += bytes.size();
        }
    }
    if (total == 0) {
        chunks.clear();
        return 0;
    }
    const int tried =
        uv_try_write(handle_.get(), views.data(), static_cast<unsigned>(views.size()));
    const std::size_t written = tried > 0 ? static_cast<std::size_t>(tried) : 0;
    if (written == total) {
        chunks.clear();
        return total;
    }

    std::size_t skip = written;
    std::size_t first = 0;
    while (skip >= views[first].len) {
        skip -= views[first].len;
        ++first;
    }
    views[first].base += skip;
    views[first].len -= skip;

    // If uv_try_write failed, this fails in the same way, and the callback gets the error.
    write_error_ = tried < 0 && tried != UV_EAGAIN ? tried : 0;
    auto request = std::make_unique<WriteRequest>();
    request->uv.data = request.get();
    request->stream = this;
    request->chunks = std::move(chunks);
    chunks.clear();
    const int status = uv_write(&request->uv, handle_.get(), views.data() + first,
                                static_cast<unsigned>(views.size() - first), &WriteRequest::done);
    ensure(status == 0, "an open stream takes a write");
    unfinished_ = request.release();
    return written;
}

std::size_t SocketStream::unfinished_bytes() const {
    return handle_ && busy() ? uv_stream_get_write_queue_size(handle_.get()) : 0;
}

void SocketStream::forget_write() {
    if (unfinished_ != nullptr) {
        unfinished_->stream = nullptr;
        unfinished_ = nullptr;
    }
}

void SocketStream::close() {
    forget_write();
    ring_.reset();
    handle_.reset();
}

// After a probe, the kernel waits for TCP_KEEPINTVL even if the probe is answered.
void SocketStream::keep_alive(int seconds) {
    if (!handle_) {
        return;
    }
    for (const auto& [option, value] :
         {std::pair(TCP_KEEPIDLE, seconds),
          std::pair(TCP_KEEPINTVL, std::min(seconds, keepalive_interval_seconds))}) {
        static_cast<void>(setsockopt(descriptor(), IPPROTO_TCP, option, &value, sizeof(value)));
    }
}

void SocketStream::limit_unsent(int bytes) {
    if (handle_) {  // a Unix socket doesn't know this option
        static_cast<void>(
            ::setsockopt(descriptor(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes)));
    }
}

void SocketStream::request_bbr() {
    if (!handle_ || bbr_ != base::TcpStatistics::Bbr::unasked) {
        return;
    }
    constexpr std::string_view wanted = "bbr";
    const auto has_bbr = [this, wanted] {
        std::array<char, 16> name{};
        socklen_t length = sizeof(name) - 1;
        return ::getsockopt(descriptor(), IPPROTO_TCP, TCP_CONGESTION, name.data(), &length) == 0 &&
               std::string_view(name.data()).starts_with(wanted);  // also a later version
    };
    const bool is_granted =
        has_bbr() || ::setsockopt(descriptor(), IPPROTO_TCP, TCP_CONGESTION, wanted.data(),
                                  static_cast<socklen_t>(wanted.size())) == 0;
    bbr_ = is_granted ? base::TcpStatistics::Bbr::granted : base::TcpStatistics::Bbr::refused;
}

base::TcpStatistics SocketStream::tcp_statistics() const {
    if (!handle_ || handle_->type != UV_TCP) {
        return {};
    }
    base::TcpStatistics statistics = tcp_statistics_of(descriptor());
    statistics.bbr = bbr_;
    return statistics;
}

// Errors show when the stream is read.
void SocketStream::end_writing() {
    ending_ = busy();
    if (handle_ && !ending_) {
        set_reset_on_close(false);
        static_cast<void>(::shutdown(descriptor(), SHUT_WR));
    }
}

// With this option, closing a TCP socket sends a reset and drops what is unsent.
void SocketStream::set_reset_on_close(bool resets) {
    if (handle_ && std::exchange(resets_on_close_, resets) != resets) {
        const linger option{.l_onoff = resets ? 1 : 0, .l_linger = 0};
        static_cast<void>(
            ::setsockopt(descriptor(), SOL_SOCKET, SO_LINGER, &option, sizeof(option)));
    }
}

void SocketStream::reset(const base::Error& /*why*/) {
    set_reset_on_close(true);
    close();
}

void SocketStream::reset_after(base::ByteView last_words, const base::Error& /*why*/) {
    if (!handle_) {
        return;
    }
    set_reset_on_close(true);
    forget_write();
    ring_.reset();
    uv_read_stop(handle_.get());
    Linger::deliver(loop_, std::move(handle_), last_words);
}

void SocketStream::end_with(base::Bytes last_words, base::Duration at_most) {
    if (!handle_) {
        return;
    }
    set_reset_on_close(false);
    forget_write();
    ring_.reset();
    uv_read_stop(handle_.get());
    Linger::start(loop_, std::move(handle_), std::move(last_words), at_most);
}

void SocketStream::fail(int uv_status, const char* doing) {
    const base::Error why = uv_status == UV_EOF
                                ? base::Error{"EOF", peer_name_ + " closed the connection"}
                                : uv_error(uv_status, doing + peer_name_);
    close();
    if (handler() != nullptr) {
        handler()->on_closed(why);  // may destroy this
    }
}

}  // namespace jetway::io
