#include "runtime/io/processes/standard_stream.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "runtime/io/files/plain_calls.h"
#include "runtime/io/loop/handle.h"
#include "runtime/io/sockets/socket_stream.h"

namespace jetway::io {
namespace {

// Returns false if nobody reads the copy any more.
bool copy(int from, int to, const StandardStream::Filter& filter,
          std::atomic<int>* read_error = nullptr) {
    std::array<char, std::size_t{64} << 10U> buffer;
    while (true) {
        const ssize_t size = ::read(from, buffer.data(), buffer.size());
        const std::string_view bytes(buffer.data(), size > 0 ? static_cast<std::size_t>(size) : 0);
        if (size >= 0 && !(filter ? write_all(to, filter(bytes)) : write_all(to, bytes))) {
            return false;
        }
        if (size == 0 || (size < 0 && !can_retry(from, POLLIN))) {
            if (size < 0 && read_error != nullptr) {
                *read_error = errno;
            }
            return true;
        }
    }
}

}  // namespace

base::Result<std::unique_ptr<StandardStream>> StandardStream::open(Loop& loop, Filter filter) {
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0) {
        return system_error(errno, "can't make a socket pair");
    }
    auto stream = SocketStream::adopt(loop, ends[0], Endpoint::Kind::unix_socket);
    if (!stream) {
        ::close(ends[1]);
        return stream.error();
    }
    return std::unique_ptr<StandardStream>(
        new StandardStream(std::move(*stream), ends[1], std::move(filter)));
}

StandardStream::StandardStream(std::unique_ptr<Stream> stream, int socket, Filter filter)
    : stream_(std::move(stream)), writer_([this, socket, filter = std::move(filter)] {
          if (!copy(socket, STDOUT_FILENO, filter)) {
              write_error_ = errno;
              ::shutdown(socket, SHUT_RDWR);  // whoever writes to the Stream finds out
          }
          ::close(STDOUT_FILENO);
      }) {
    // It may wait for input until the process ends.
    std::thread([socket, error = read_error_] {
        copy(STDIN_FILENO, socket, {}, error.get());
        ::shutdown(socket, SHUT_WR);
    }).detach();
}

StandardStream::~StandardStream() {
    static_cast<void>(finish());
}

base::Result<void> StandardStream::check_input() const {
    if (*read_error_ != 0) {
        return system_error(*read_error_, "can't read the input");
    }
    if (write_error_ != 0) {
        return system_error(write_error_, "can't write to stdout");
    }
    return {};
}

base::Result<void> StandardStream::finish() {
    if (writer_.joinable()) {
        writer_.join();
    }
    if (write_error_ != 0 && write_error_ != EPIPE) {  // a reader such as `head` may have enough
        return system_error(write_error_, "can't write to stdout");
    }
    return {};
}

}  // namespace jetway::io
