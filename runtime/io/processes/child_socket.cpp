#include "runtime/io/processes/child_socket.h"

#include <sys/socket.h>

#include <array>
#include <cerrno>

#include "runtime/io/sockets/socket_stream.h"

namespace jetway::io {

base::Result<ChildSocket> ChildSocket::open(Loop& loop) {
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0) {
        return system_error(errno, "can't make a socket pair");
    }
    auto child_side = std::make_unique<Descriptor>(ends[1]);
    auto stream = SocketStream::adopt(loop, ends[0], Endpoint::Kind::unix_socket);
    if (!stream) {
        return stream.error();
    }
    return ChildSocket{std::move(*stream), std::move(child_side)};
}

void ChildSocket::end_child_side() {
    ::shutdown(child_side->get(), SHUT_WR);
    child_side.reset();
}

}  // namespace jetway::io
