#include "runtime/io/lookup/dns_channel.h"

#include <ares.h>
#include <sys/time.h>
#include <uv.h>

#include <utility>

#include "base/ensure.h"
#include "runtime/io/loop/loop_state.h"

namespace jetway::io {

static_assert(ARES_SOCKET_BAD == -1);

DnsChannel::DnsChannel(Loop& loop, std::function<void()> after)
    : loop_(loop), after_(std::move(after)), timer_(loop, [this] { wake(); }) {}

DnsChannel::~DnsChannel() {
    ares_destroy(dns_);
}

int DnsChannel::open(ares_options& options, int mask) {
    options.sock_state_cb = &DnsChannel::watch;
    options.sock_state_cb_data = this;
    return ares_init_options(&dns_, &options, mask | ARES_OPT_SOCK_STATE_CB);
}

// c-ares calls this to say what it waits for at a socket: nothing any more before it closes it.
void DnsChannel::watch(void* self, int socket, int readable, int writable) {
    auto& sockets = static_cast<DnsChannel*>(self)->sockets_;
    if (readable == 0 && writable == 0) {
        sockets.erase(socket);
        return;
    }
    Handle<uv_poll_s>& poll = sockets[socket];
    if (!poll) {
        auto made = std::make_unique<uv_poll_t>();
        ensure(uv_poll_init(&static_cast<DnsChannel*>(self)->loop_.state().uv, made.get(),
                            socket) == 0,
               "libuv can poll a socket");
        made->data = self;
        poll.reset(made.release());
    }
    const int events = (readable != 0 ? UV_READABLE : 0) | (writable != 0 ? UV_WRITABLE : 0);
    uv_poll_start(poll.get(), events, [](uv_poll_t* handle, int failed, int ready) {
        int fd = ARES_SOCKET_BAD;
        if (handle->data == nullptr ||
            uv_fileno(reinterpret_cast<uv_handle_t*>(handle), &fd) != 0) {
            return;
        }
        static_cast<DnsChannel*>(handle->data)
            ->process(failed < 0 || (ready & UV_READABLE) != 0 ? fd : ARES_SOCKET_BAD,
                      failed < 0 || (ready & UV_WRITABLE) != 0 ? fd : ARES_SOCKET_BAD);
    });
}

// Lets c-ares read and write, and send again what was not answered in time.
void DnsChannel::process(int readable, int writable) {
    ares_process_fd(dns_, readable, writable);
    timeval space{};
    if (const timeval* left = ares_timeout(dns_, nullptr, &space)) {
        timer_.set(loop_.fresh_now() + std::chrono::seconds(left->tv_sec) +
                   std::chrono::microseconds(left->tv_usec));
    } else {
        timer_.cancel();
    }
    after_();
}

}  // namespace jetway::io
