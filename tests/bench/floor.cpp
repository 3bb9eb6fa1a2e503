// jetway-floor: the least that a router on libuv could do.
//
//     jetway-floor PORT NEXT_PORT
//
// It pairs each connection to PORT with a new one to NEXT_PORT, both on loopback. It reads each
// envelope as far as its `destination`, and passes the frame on, from 8 KiB without a copy. It has
// no table, checks nothing, counts nothing, and its queues have no bound.
#include <uv.h>

#include <array>
#include <csignal>
#include <cstdio>
#include <string>

#include "base/ensure.h"
#include "envelope/cursor.h"
#include "envelope/frame.h"

namespace {

using namespace jetway;

struct End {
    uv_tcp_t tcp{};
    uv_connect_t dial{};
    End* other = nullptr;
    envelope::FrameReader reader{UINT32_MAX};
    base::Bytes output;
    base::ByteView large;  // frames that follow `output`, where they were read

    uv_stream_t* stream() { return reinterpret_cast<uv_stream_t*>(&tcp); }
    uv_handle_t* handle() { return reinterpret_cast<uv_handle_t*>(&tcp); }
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
    const std::array<uv_buf_t, 2> both{buffer_of(end.output), buffer_of(end.large)};
    const int written =
        std::max(0, uv_try_write(end.stream(), both.data(), end.large.empty() ? 1 : 2));
    if (static_cast<std::size_t>(written) < end.output.size() + end.large.size()) {
        base::append(end.output, end.large);
        auto* rest = new Write{.bytes = {end.output.begin() + written, end.output.end()}};
        rest->request.data = rest;
        const uv_buf_t buffer = buffer_of(rest->bytes);
        uv_write(&rest->request, end.stream(), &buffer, 1,
                 [](uv_write_t* done, int) { delete static_cast<Write*>(done->data); });
    }
    end.output.clear();
    end.large = {};
}

void on_read(uv_stream_t* stream, ssize_t count, const uv_buf_t* buffer) {
    End& from = *static_cast<End*>(stream->data);
    End& to = *from.other;
    if (count < 0) {
        for (End* end : {&from, &to}) {
            uv_close(end->handle(), [](uv_handle_t* one) { delete static_cast<End*>(one->data); });
        }
        return;
    }
    const base::ByteView bytes(reinterpret_cast<const std::uint8_t*>(buffer->base),
                               static_cast<std::size_t>(count));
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
    static base::Bytes space(std::size_t{256} << 10U);
    uv_tcp_nodelay(&end.tcp, 1);
    uv_read_start(
        end.stream(), [](uv_handle_t*, std::size_t, uv_buf_t* into) { *into = buffer_of(space); },
        on_read);
}

End* make_end() {
    auto* end = new End;
    uv_tcp_init(uv_default_loop(), &end->tcp);
    end->tcp.data = end;
    return end;
}

void on_connection(uv_stream_t* listener, int /*status*/) {
    End* accepted = make_end();
    End* dialled = make_end();
    accepted->other = dialled;
    dialled->other = accepted;
    uv_accept(listener, accepted->stream());
    uv_tcp_connect(&dialled->dial, &dialled->tcp, static_cast<const sockaddr*>(listener->data),
                   [](uv_connect_t* dial, int /*status*/) {  // a failure shows when it is read
                       End& end = *static_cast<End*>(dial->handle->data);
                       start_reading(end);
                       start_reading(*end.other);
                   });
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 3) {
        std::fprintf(stderr, "usage: jetway-floor PORT NEXT_PORT\n");
        return 2;
    }
    std::signal(SIGPIPE, SIG_IGN);
    static sockaddr_in own{};
    static sockaddr_in next{};
    uv_ip4_addr("127.0.0.1", std::stoi(argv[1]), &own);
    uv_ip4_addr("127.0.0.1", std::stoi(argv[2]), &next);
    static uv_tcp_t listener{};
    uv_tcp_init(uv_default_loop(), &listener);
    listener.data = &next;
    uv_tcp_bind(&listener, reinterpret_cast<const sockaddr*>(&own), 0);
    ensure(uv_listen(reinterpret_cast<uv_stream_t*>(&listener), 16, on_connection) == 0,
           "the port is free");
    return uv_run(uv_default_loop(), UV_RUN_DEFAULT);
}
