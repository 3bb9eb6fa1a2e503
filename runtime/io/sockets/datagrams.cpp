#include "runtime/io/sockets/datagrams.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/ensure.h"
#include "runtime/io/loop/loop_state.h"

namespace jetway::io {

namespace {
constexpr int most_received_a_turn = 32;  // so that a flood leaves time for others
constexpr std::size_t longest_datagram = 65'535;

// Room for the control message with the local address: see ip(7) and ipv6(7).
struct alignas(cmsghdr) PacketInfo {
    std::array<char, CMSG_SPACE(sizeof(in6_pktinfo))> bytes{};
};

msghdr message_header(SocketAddress& remote, iovec& data, PacketInfo& info) {
    msghdr message{};
    message.msg_name = remote.get();
    message.msg_namelen = remote.length;
    message.msg_iov = &data;
    message.msg_iovlen = 1;
    message.msg_control = info.bytes.data();
    message.msg_controllen = info.bytes.size();
    return message;
}

SocketAddress local_address(const msghdr& message) {
    SocketAddress local;
    const cmsghdr* control = CMSG_FIRSTHDR(&message);
    if (control != nullptr && control->cmsg_level == IPPROTO_IP) {
        in_pktinfo info{};
        std::memcpy(&info, CMSG_DATA(control), sizeof(info));
        reinterpret_cast<sockaddr_in*>(local.get())->sin_addr = info.ipi_spec_dst;
    } else if (control != nullptr) {
        in6_pktinfo info{};
        std::memcpy(&info, CMSG_DATA(control), sizeof(info));
        reinterpret_cast<sockaddr_in6*>(local.get())->sin6_addr = info.ipi6_addr;
    }
    local.storage.ss_family = static_cast<const sockaddr*>(message.msg_name)->sa_family;
    return local;
}

template <typename Info>
void set_control(msghdr& message, int level, int type, const Info& info) {
    auto* control = static_cast<cmsghdr*>(message.msg_control);
    control->cmsg_level = level;
    control->cmsg_type = type;
    control->cmsg_len = CMSG_LEN(sizeof(info));
    std::memcpy(CMSG_DATA(control), &info, sizeof(info));
    message.msg_controllen = CMSG_SPACE(sizeof(info));
}

// `attach` is bind or connect.
base::Result<int> udp_socket(const Endpoint& at, int (*attach)(int, const sockaddr*, socklen_t),
                             const std::string& doing) {
    const std::vector<SocketAddress> addresses = numeric_addresses(at);
    if (addresses.empty()) {
        return base::Error{"EINVAL", at.text() + " is no IP address"};
    }
    const SocketAddress& address = addresses.front();
    const bool ipv4 = address.family() == AF_INET;
    const int on = 1;
    const int fd = ::socket(address.family(), SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 ||
        ::setsockopt(fd, ipv4 ? IPPROTO_IP : IPPROTO_IPV6, ipv4 ? IP_PKTINFO : IPV6_RECVPKTINFO,
                     &on, sizeof(on)) != 0 ||
        attach(fd, address.get(), address.length) != 0) {
        const base::Error why = system_error(errno, doing + at.text());
        if (fd >= 0) {
            ::close(fd);
        }
        return why;
    }
    return fd;
}

Endpoint bound_endpoint(int fd) {
    SocketAddress bound;
    ensure(::getsockname(fd, bound.get(), &bound.length) == 0, "a socket that is bound has a name");
    return bound.endpoint();
}

}  // namespace

base::Result<std::unique_ptr<Datagrams>> Datagrams::open(Loop& loop, const Endpoint& at,
                                                         OnDatagram on_datagram) {
    const base::Result<int> fd = udp_socket(at, ::bind, "can't listen on UDP ");
    if (!fd) {
        return fd.error();
    }
    return std::unique_ptr<Datagrams>(
        new Datagrams(loop, *fd, bound_endpoint(*fd), std::move(on_datagram)));
}

base::Result<std::unique_ptr<Datagrams>> Datagrams::connect(Loop& loop, const Endpoint& server,
                                                            OnDatagram on_datagram,
                                                            OnError on_error) {
    const base::Result<int> fd = udp_socket(server, ::connect, "can't send to UDP ");
    if (!fd) {
        return fd.error();
    }
    std::unique_ptr<Datagrams> made(
        new Datagrams(loop, *fd, bound_endpoint(*fd), std::move(on_datagram)));
    made->on_error_ = std::move(on_error);
    return made;
}

Datagrams::Datagrams(Loop& loop, int socket, Endpoint bound, OnDatagram on_datagram)
    : socket_(socket), bound_(std::move(bound)), on_datagram_(std::move(on_datagram)) {
    auto poll = std::make_unique<uv_poll_t>();
    ensure(uv_poll_init(&loop.state().uv, poll.get(), socket_) == 0, "libuv can poll a socket");
    poll->data = this;
    poll_.reset(poll.release());
    uv_poll_start(poll_.get(), UV_READABLE, [](uv_poll_t* handle, int, int) {
        if (handle->data != nullptr) {
            static_cast<Datagrams*>(handle->data)->receive();
        }
    });
}

Datagrams::~Datagrams() {
    uv_poll_stop(poll_.get());
    poll_.reset();
    ::close(socket_);
}

void Datagrams::receive() {
    std::array<std::uint8_t, longest_datagram> buffer;
    const std::weak_ptr<bool> alive = alive_;
    const OnDatagram on_datagram = on_datagram_;
    for (int i = 0; i < most_received_a_turn && !alive.expired(); ++i) {
        Path from;
        iovec data{buffer.data(), buffer.size()};
        PacketInfo info;
        msghdr message = message_header(from.remote, data, info);
        const ssize_t size = ::recvmsg(socket_, &message, 0);
        if (size < 0) {
            if (errno != EAGAIN && on_error_) {
                uv_poll_stop(poll_.get());
                std::exchange(on_error_, nullptr)();
            }
            return;
        }
        from.remote.length = message.msg_namelen;
        from.local = local_address(message);
        on_datagram(base::ByteView(buffer).first(static_cast<std::size_t>(size)), from);
    }
}

// Clients only accept an answer from the address that they have asked (RFC 2181, 4.1).
void Datagrams::send(base::ByteView bytes, const Path& to) const {
    SocketAddress remote = to.remote;
    iovec data{const_cast<std::uint8_t*>(bytes.data()), bytes.size()};
    PacketInfo info;
    msghdr message = message_header(remote, data, info);
    if (remote.family() == AF_INET) {
        in_pktinfo source{};
        source.ipi_spec_dst = reinterpret_cast<const sockaddr_in*>(to.local.get())->sin_addr;
        set_control(message, IPPROTO_IP, IP_PKTINFO, source);
    } else {
        in6_pktinfo source{};
        source.ipi6_addr = reinterpret_cast<const sockaddr_in6*>(to.local.get())->sin6_addr;
        set_control(message, IPPROTO_IPV6, IPV6_PKTINFO, source);
    }
    static_cast<void>(::sendmsg(socket_, &message, 0));
}

void Datagrams::send(base::ByteView bytes) const {
    static_cast<void>(::send(socket_, bytes.data(), bytes.size(), 0));
}

}  // namespace jetway::io
