// File descriptors: the connection to the router, and how threads wake each other.
#pragma once

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "jetway/detail/endpoint.h"
#include "jetway/detail/fork.h"

namespace jetway::detail {

class Descriptor {
public:
    Descriptor() = default;
    explicit Descriptor(int number) : number_(number) {}
    Descriptor(Descriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
    Descriptor& operator=(Descriptor&& other) noexcept {
        std::swap(number_, other.number_);
        return *this;
    }
    Descriptor(const Descriptor&) = delete;
    Descriptor& operator=(const Descriptor&) = delete;
    ~Descriptor() {
        if (number_ >= 0) {
            ::close(number_);
        }
    }

    int get() const { return number_; }
    bool is_open() const { return number_ >= 0; }

    // Reads and writes never wait, and programs that this one starts don't inherit the descriptor.
    void prepare() const {
        ::fcntl(number_, F_SETFL, ::fcntl(number_, F_GETFL) | O_NONBLOCK);
        ::fcntl(number_, F_SETFD, FD_CLOEXEC);
    }

private:
    int number_ = -1;
};

// A descriptor that is readable from raise() until clear().
class Signal {
public:
    Signal() {
        int ends[2] = {-1, -1};
#ifdef __linux__
        const int result = ::pipe2(ends, O_CLOEXEC);
#else
        const int result = ::pipe(ends);
#endif
        if (result != 0) {
            throw JetwayError("no-router",
                              std::string("can't make a pipe: ") + std::strerror(errno));
        }
        reader_ = Descriptor(ends[0]);
        writer_ = Descriptor(ends[1]);
        reader_.prepare();
        writer_.prepare();
    }

    int fd() const { return reader_.get(); }
    int writer() const { return writer_.get(); }

    void raise() const {  // if the pipe is full, it is readable anyway
        static_cast<void>(!::write(writer_.get(), "", 1));
    }
    void clear() const {
        char bytes[64];
        while (::read(reader_.get(), bytes, sizeof bytes) == sizeof bytes) {
        }
    }

private:
    Descriptor reader_;
    Descriptor writer_;
};

// Closes a socket of begin_connect().
inline void disconnect(Descriptor& socket) {
    const ForkGuard guard;
    guard.forget(socket.get());
    socket = {};
}

// Begins to connect. The socket is writable when that has ended. Returns 0, or the operating system's number for
// an error.
inline int begin_connect(const SocketAddress& address, Descriptor& socket) {
#ifdef SOCK_CLOEXEC
    constexpr int type = SOCK_STREAM | SOCK_CLOEXEC;  // posix_spawn() doesn't wait for the guard
#else
    constexpr int type = SOCK_STREAM;
#endif
    const ForkGuard guard;
    socket = Descriptor(::socket(address.get()->sa_family, type, 0));
    if (!socket.is_open()) {
        return errno;
    }
    guard.close_in_children(socket.get());
    socket.prepare();
#ifdef SO_NOSIGPIPE
    const int yes = 1;
    ::setsockopt(socket.get(), SOL_SOCKET, SO_NOSIGPIPE, &yes, sizeof yes);
#endif
    if (address.get()->sa_family != AF_UNIX) {
        const int at_once = 1;  // small frames don't wait for more
        ::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &at_once, sizeof at_once);
    }
    return ::connect(socket.get(), address.get(), address.size) == 0 || errno == EINPROGRESS
               ? 0
               : errno;
}

// What came of begin_connect(): 0, or the operating system's number for an error.
inline int connect_error(const Descriptor& socket) {
    int error = 0;
    socklen_t size = sizeof error;
    return ::getsockopt(socket.get(), SOL_SOCKET, SO_ERROR, &error, &size) == 0 ? error : errno;
}

// The result of one read, with the descriptors that the other side has attached.
struct Received {
    ssize_t count = -1;
    int error = EAGAIN;
    std::array<Descriptor, 2> attached;
};

inline Received read_some(const Descriptor& socket, std::uint8_t* buffer, std::size_t size) {
#ifdef MSG_CMSG_CLOEXEC
    constexpr int flags = MSG_CMSG_CLOEXEC;
#else
    constexpr int flags = 0;
#endif
    std::array<int, 2> numbers{-1, -1};
    alignas(cmsghdr) char control[CMSG_SPACE(sizeof numbers)];
    iovec bytes{buffer, size};
    msghdr message{};
    message.msg_iov = &bytes;
    message.msg_iovlen = 1;
    message.msg_control = control;
    message.msg_controllen = sizeof control;
    const ssize_t count = ::recvmsg(socket.get(), &message, flags);
    const int error = errno;
    if (const cmsghdr* rights = count > 0 ? CMSG_FIRSTHDR(&message) : nullptr;
        rights != nullptr && rights->cmsg_type == SCM_RIGHTS) {
        std::memcpy(numbers.data(), CMSG_DATA(rights), rights->cmsg_len - CMSG_LEN(0));
    }
    return {count, error, {Descriptor(numbers[0]), Descriptor(numbers[1])}};
}

// Writes without SIGPIPE if the other side is gone.
inline ssize_t write_some(const Descriptor& socket, const std::uint8_t* bytes, std::size_t size) {
#ifdef MSG_NOSIGNAL
    return ::send(socket.get(), bytes, size, MSG_NOSIGNAL);
#else
    return ::send(socket.get(), bytes, size, 0);
#endif
}

}  // namespace jetway::detail
