// Lets one thread keep another one from waking when a socket has bytes.
#pragma once

#ifdef __linux__
#include <sys/epoll.h>
#endif

#include "jetway/detail/socket.h"

namespace jetway::detail {

// fd() is readable while the socket is, unless the gate is shut. A thread that waits for it notices
// no other change. Only Linux has gates; elsewhere, is_usable() stays false.
class Gate {
public:
    bool is_usable() const { return epoll_.is_open(); }
    int fd() const { return epoll_.get(); }

    void attach([[maybe_unused]] const Descriptor& socket) {
#ifdef __linux__
        epoll_ = Descriptor(::epoll_create1(EPOLL_CLOEXEC));
        socket_ = socket.get();
        is_shut_ = false;
        if (!control(EPOLL_CTL_ADD)) {
            detach();
        }
#endif
    }
    void detach() {
        epoll_ = {};
    }

    void set_shut([[maybe_unused]] bool is_shut) {
#ifdef __linux__
        if (is_usable() && std::exchange(is_shut_, is_shut) != is_shut) {
            control(EPOLL_CTL_MOD);
        }
#endif
    }

private:
#ifdef __linux__
    bool control(int operation) const {
        epoll_event event{};
        event.events = is_shut_ ? 0U : std::uint32_t{EPOLLIN};
        return ::epoll_ctl(epoll_.get(), operation, socket_, &event) == 0;
    }

    int socket_ = -1;
    bool is_shut_ = false;
#endif
    Descriptor epoll_;
};

}  // namespace jetway::detail
