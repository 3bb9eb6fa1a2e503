#include "runtime/io/processes/child_pipe.h"

#include <fcntl.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "runtime/io/sockets/socket_stream.h"

namespace jetway::io {

base::Result<ChildPipe> ChildPipe::open(Loop& loop, Use use) {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) {
        return system_error(errno, "can't make a pipe");
    }
    auto child_side = std::make_unique<Descriptor>(ends[use == Use::input ? 0 : 1]);
    const int own_side = ends[use == Use::input ? 1 : 0];
    auto stream = SocketStream::adopt(loop, own_side, Endpoint::Kind::unix_socket);
    if (!stream) {
        return stream.error();
    }
    return ChildPipe{std::move(*stream), std::move(child_side), own_side};
}

base::Bytes ChildPipe::take_rest() {
    base::Bytes rest;
    if (int size = 0; stream->is_open() && ::ioctl(own_side, FIONREAD, &size) == 0) {
        rest.resize(static_cast<std::size_t>(size));
        const ssize_t count = ::read(own_side, rest.data(), rest.size());
        rest.resize(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    }
    stream->close();
    child_side.reset();
    return rest;
}

}  // namespace jetway::io
