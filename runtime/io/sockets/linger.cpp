#include "runtime/io/sockets/linger.h"

#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <uv.h>

#include <algorithm>
#include <array>

#include "runtime/io/files/file.h"
#include "runtime/io/loop/loop_state.h"

namespace jetway::io {

namespace {

// No event says that the peer has acknowledged everything.
constexpr base::Duration delivery_poll_min = std::chrono::milliseconds(2);
constexpr base::Duration delivery_poll_max = std::chrono::milliseconds(250);
// A peer that sends and doesn't read may be blocked in a write, which only the reset ends.
constexpr base::Duration blocked_writer_timeout = std::chrono::seconds(2);
constexpr base::Duration slow_reader_timeout = std::chrono::seconds(60);
// The sender has ended its data in order, and can't learn any more that the rest was dropped.
constexpr base::Duration whole_data_timeout = std::chrono::hours(1);

// `queue` is SIOCINQ or SIOCOUTQ.
std::size_t queued_in_kernel(const uv_stream_s& stream, unsigned long queue) {
    int socket = -1;
    int bytes = 0;
    if (uv_fileno(reinterpret_cast<const uv_handle_t*>(&stream), &socket) == 0) {
        static_cast<void>(::ioctl(socket, queue, &bytes));
    }
    return static_cast<std::size_t>(bytes);
}

base::Duration reader_timeout_of(const uv_stream_s& stream) {
    int socket = -1;
    std::uint8_t state = 0;  // the first field of tcp_info
    socklen_t size = sizeof state;
    const bool has_sent_end =
        uv_fileno(reinterpret_cast<const uv_handle_t*>(&stream), &socket) == 0 &&
        ::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &state, &size) == 0 && state == TCP_FIN_WAIT1;
    return has_sent_end ? whole_data_timeout : slow_reader_timeout;
}

// Bytes that were written to the stream, and that a reset would drop.
std::size_t undelivered_bytes(const uv_stream_s& stream) {
    return uv_stream_get_write_queue_size(&stream) +
           (stream.type == UV_TCP ? queued_in_kernel(stream, SIOCOUTQ) : 0);
}

}  // namespace

void Linger::deliver(Loop& loop, Handle<uv_stream_s> stream, base::ByteView last_words) {
    auto linger = std::make_unique<Linger>(loop, std::move(stream));
    Linger* const self = linger.get();
    self->stream_->data = self;
    if (!last_words.empty()) {
        self->write({last_words.begin(), last_words.end()});
    }
    self->undelivered_ = SIZE_MAX;
    make_room(loop.state());
    loop.state().lingering.emplace(self, std::move(linger));
    self->on_deadline();
}

void Linger::on_deadline() {
    const std::size_t left = undelivered_ > 0 ? undelivered_bytes(*stream_) : 0;
    if (left < undelivered_) {
        undelivered_ = left;
        until_ = loop_.now() + blocked_writer_timeout;
    }
    const base::Duration stalled = loop_.now() - (until_ - blocked_writer_timeout);
    const bool peer_sends = queued_in_kernel(*stream_, SIOCINQ) > 0;
    if (left == 0 ||
        stalled >= (peer_sends ? blocked_writer_timeout : reader_timeout_of(*stream_))) {
        finish();
    } else {
        deadline_.set(loop_.now() + std::clamp(stalled, delivery_poll_min, delivery_poll_max));
    }
}

void Linger::start(Loop& loop, Handle<uv_stream_s> stream, base::Bytes last_words,
                   base::Duration at_most) {
    auto linger = std::make_unique<Linger>(loop, std::move(stream));
    make_room(loop.state());
    if (linger->begin(std::move(last_words), loop.now() + at_most)) {
        Linger* key = linger.get();
        loop.state().lingering.emplace(key, std::move(linger));
    }
}

void Linger::make_room(LoopState& state) {
    const std::size_t most = std::clamp<std::size_t>(most_open_files() / 16, 4, 256);
    if (state.lingering.size() >= most) {
        state.lingering.erase(std::min_element(state.lingering.begin(), state.lingering.end(),
                                               [](const auto& one, const auto& other) {
                                                   return one.second->until_ < other.second->until_;
                                               }));
    }
}

Linger::Linger(Loop& loop, Handle<uv_stream_s> stream)
    : loop_(loop), stream_(std::move(stream)), deadline_(loop, [this] { on_deadline(); }) {}

// Errors show in the shutdown that follows.
void Linger::write(base::Bytes last_words) {
    struct Request {
        uv_write_t uv{};
        base::Bytes bytes;
    };
    auto request = std::make_unique<Request>();
    request->bytes = std::move(last_words);
    request->uv.data = request.get();
    const uv_buf_t view = uv_buf_init(reinterpret_cast<char*>(request->bytes.data()),
                                      static_cast<unsigned>(request->bytes.size()));
    const int status = uv_write(&request->uv, stream_.get(), &view, 1, [](uv_write_t* done, int) {
        delete static_cast<Request*>(done->data);
    });
    if (status == 0) {
        static_cast<void>(request.release());
    }
}

bool Linger::begin(base::Bytes last_words, base::Instant deadline) {
    stream_->data = this;
    if (!last_words.empty()) {
        write(std::move(last_words));
    }
    auto request = std::make_unique<uv_shutdown_t>();
    const int status = uv_shutdown(request.get(), stream_.get(), [](uv_shutdown_t* done, int how) {
        auto* self = static_cast<Linger*>(done->handle->data);
        delete done;
        if (self != nullptr && how < 0) {
            self->finish();
        }
    });
    if (status < 0) {
        return false;
    }
    static_cast<void>(request.release());

    const auto discard = [](uv_handle_t* handle, std::size_t, uv_buf_t* into) {
        static std::array<char, 16384> nowhere;
        auto* self = static_cast<Linger*>(handle->data);
        if (self == nullptr || self->last_read_turn_ == self->loop_.state().turn) {
            *into = uv_buf_init(nullptr, 0);  // it has read in this turn already
            return;
        }
        self->last_read_turn_ = self->loop_.state().turn;
        *into = uv_buf_init(nowhere.data(), nowhere.size());
    };
    const int reading = uv_read_start(stream_.get(), discard,
                                      [](uv_stream_t* stream, ssize_t got, const uv_buf_t*) {
                                          auto* self = static_cast<Linger*>(stream->data);
                                          if (self != nullptr && got < 0 && got != UV_ENOBUFS) {
                                              self->finish();
                                          }
                                      });
    deadline_.set(deadline);
    until_ = deadline;
    return reading == 0;
}

void Linger::finish() {
    loop_.state().lingering.erase(this);
}

}  // namespace jetway::io
