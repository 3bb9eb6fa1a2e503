// jetway-relay: the least that a router on libuv could do. It is the benchmarks' baseline, which
// docs/performance.md calls the floor.
//
//     jetway-relay ENDPOINT... [--next ENDPOINT]      unix://PATH or tcp://IP:PORT
//                  [--next-tls ENDPOINT]              the same with TLS
//                  [--certificate FILE]               accepted connections have TLS
//
// It pairs the first accepted connection with the second, the third with the fourth, and so on.
// With --next, it pairs each accepted connection with a new one to that endpoint. This makes a
// chain of relays. When one connection closes, it closes the other too.
//
// It reads each envelope as far as its `destination`, and passes the frame on, from 8 KiB without a
// copy. It has no table, checks nothing, counts nothing, and its queues have no bound.
#include <poll.h>
#include <uv.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <memory>
#include <optional>
#include <utility>

#include "envelope/cursor.h"
#include "envelope/frame.h"
#include "tests/bench/load.h"
#include "tests/bench/relay_tls.h"

namespace {

using namespace jetway;

constexpr int unix_buffer = 1 << 20;
constexpr std::size_t read_size = std::size_t{256} << 10U;

struct End {
    uv_any_handle socket{};
    End* other = nullptr;
    std::unique_ptr<bench::RelayTls> tls;
    envelope::FrameReader reader{UINT32_MAX};
    base::Bytes output;
    base::ByteView large;  // frames that follow `output`, where they were read

    uv_stream_t* stream() { return &socket.stream; }
    uv_handle_t* handle() { return &socket.handle; }
};

struct Relay {
    // Without `next`, accepted connections are paired with each other.
    std::optional<io::SocketAddress> next;
    bool has_tls_to_next = false;
    std::string certificate;
    End* waiting = nullptr;  // it is read only when it has a partner
};

struct Write {
    uv_write_t request{};
    base::Bytes bytes;
};

bool has_destination(base::ByteView body) {
    envelope::Cursor cursor(body);
    std::uint32_t entries = 0;
    std::string_view text;
    for (cursor.read_map(entries); entries > 0 && cursor.read_text(text); --entries) {
        const bool is_destination = text == "destination";
        if (!cursor.read_text(text) && !cursor.skip()) {
            return false;
        }
        if (is_destination) {
            return true;
        }
    }
    return false;
}

uv_buf_t buffer_of(base::ByteView bytes) {
    return uv_buf_init(const_cast<char*>(base::as_text(bytes).data()),
                       static_cast<unsigned>(bytes.size()));
}

void flush(End& end) {
    const base::ByteView first =
        end.tls ? end.tls->encrypt(end.output, end.large) : base::ByteView(end.output);
    const base::ByteView second = end.tls ? base::ByteView() : end.large;
    const std::array<uv_buf_t, 2> both{buffer_of(first), buffer_of(second)};
    const auto written = static_cast<std::size_t>(
        std::max(0, uv_try_write(end.stream(), both.data(), second.empty() ? 1 : 2)));
    if (written < first.size() + second.size()) {
        auto* rest = new Write;
        const std::size_t of_first = std::min(written, first.size());
        base::append(rest->bytes, first.subspan(of_first));
        base::append(rest->bytes, second.subspan(written - of_first));
        rest->request.data = rest;
        const uv_buf_t buffer = buffer_of(rest->bytes);
        uv_write(&rest->request, end.stream(), &buffer, 1,
                 [](uv_write_t* done, int) { delete static_cast<Write*>(done->data); });
    }
    end.output.clear();
    end.large = {};
}

void close_end(End& end) {
    uv_close(end.handle(), [](uv_handle_t* one) { delete static_cast<End*>(one->data); });
}

void on_read(uv_stream_t* stream, ssize_t count, const uv_buf_t* buffer) {
    End& from = *static_cast<End*>(stream->data);
    End& to = *from.other;
    if (count < 0) {
        close_end(from);
        close_end(to);
        return;
    }
    base::ByteView bytes(reinterpret_cast<const std::uint8_t*>(buffer->base),
                         static_cast<std::size_t>(count));
    if (from.tls) {
        static base::Bytes plain(2 * read_size);
        bytes = from.tls->decrypt(bytes, plain);
    }
    from.reader.feed(bytes, nullptr, [&to](const envelope::Frame& frame) {
        if (!has_destination(frame.body)) {
            return false;
        }
        const std::uint8_t* begin = frame.body.data() - frame.pin.size() - envelope::header_size;
        const std::uint8_t* end = frame.body.data() + frame.body.size();
        if (!to.large.empty() || (frame.body.size() >= 8192 && frame.owner == nullptr)) {
            to.large = {to.large.empty() ? begin : to.large.data(), end};
        } else {
            base::append(to.output, {begin, end});
        }
        return true;
    });
    if (!to.output.empty() || !to.large.empty()) {
        flush(to);
    }
}

void start_reading(End& end) {
    static base::Bytes space(read_size);
    if (end.handle()->type == UV_TCP) {
        uv_tcp_nodelay(&end.socket.tcp, 1);
    } else {
        int size = unix_buffer;
        uv_send_buffer_size(end.handle(), &size);
        uv_recv_buffer_size(end.handle(), &size);
    }
    uv_read_start(
        end.stream(), [](uv_handle_t*, std::size_t, uv_buf_t* into) { *into = buffer_of(space); },
        on_read);
}

void pair(End& one, End& other) {
    one.other = &other;
    other.other = &one;
    start_reading(one);
    start_reading(other);
}

End& make_end(uv_handle_type type) {
    auto* end = new End;
    if (type == UV_TCP) {
        uv_tcp_init(uv_default_loop(), &end->socket.tcp);
    } else {
        uv_pipe_init(uv_default_loop(), &end->socket.pipe, 0);
    }
    end->handle()->data = end;
    return *end;
}

void check(int status, const char* what) {
    if (status < 0) {
        errx(1, "%s: %s", what, uv_strerror(status));
    }
}

// Hands a socket for this address to libuv.
End& adopt(int fd, const io::SocketAddress& address) {
    const bool is_tcp = address.family() != AF_UNIX;
    End& end = make_end(is_tcp ? UV_TCP : UV_NAMED_PIPE);
    check(is_tcp ? uv_tcp_open(&end.socket.tcp, fd) : uv_pipe_open(&end.socket.pipe, fd), "open");
    return end;
}

void start_tls(End& end, const std::string& certificate) {
    int fd = -1;
    uv_fileno(end.handle(), &fd);
    end.tls = std::make_unique<bench::RelayTls>(fd, certificate);
}

bool has_hung_up(End& end) {
    pollfd state{.fd = -1, .events = POLLRDHUP, .revents = 0};
    uv_fileno(end.handle(), &state.fd);
    return ::poll(&state, 1, 0) > 0;
}

void on_connection(uv_stream_t* listener, int status) {
    check(status, "accept");
    Relay& relay = *static_cast<Relay*>(listener->loop->data);
    End& accepted = make_end(listener->type);
    uv_accept(listener, accepted.stream());
    if (!relay.certificate.empty()) {
        start_tls(accepted, relay.certificate);
    }
    if (relay.next) {
        End& next = adopt(bench::dial(*relay.next), *relay.next);
        if (relay.has_tls_to_next) {
            start_tls(next, {});
        }
        pair(next, accepted);
    } else if (relay.waiting == nullptr) {
        relay.waiting = &accepted;
    } else if (has_hung_up(*relay.waiting)) {
        close_end(*std::exchange(relay.waiting, &accepted));
    } else {
        pair(*std::exchange(relay.waiting, nullptr), accepted);
    }
}

}  // namespace

int main(int argc, char** argv) {
    std::signal(SIGPIPE, SIG_IGN);
    static Relay relay;
    uv_default_loop()->data = &relay;
    for (int i = 1; i < argc; ++i) {
        const std::string_view word = argv[i];
        if ((word == "--next" || word == "--next-tls") && i + 1 < argc) {
            relay.next = bench::address_of(argv[++i]);
            relay.has_tls_to_next = word == "--next-tls";
        } else if (word == "--certificate" && i + 1 < argc) {
            relay.certificate = argv[++i];
        } else {
            const io::SocketAddress address = bench::address_of(argv[i]);
            End& listener = adopt(bench::listen_at(address), address);
            check(uv_listen(listener.stream(), 64, on_connection), "listen");
        }
    }
    if (uv_loop_alive(uv_default_loop()) == 0) {  // nothing listens
        errx(2, "expected ENDPOINT... [--next ENDPOINT], each unix://PATH or tcp://IP:PORT");
    }
    return uv_run(uv_default_loop(), UV_RUN_DEFAULT);
}
