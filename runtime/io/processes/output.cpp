#include "runtime/io/processes/output.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <thread>
#include <utility>

namespace jetway::io {

Output::Output(Loop& loop, int descriptor)
    : loop_(loop), descriptor_(descriptor), retry_timer_(loop, [this] { flush(); }) {
    struct stat about {};
    if (::fstat(descriptor, &about) != 0) {
        descriptor_ = -1;
    } else if (S_ISSOCK(about.st_mode)) {
        kind_ = Kind::socket;
    } else if (S_ISFIFO(about.st_mode) || ::isatty(descriptor) == 1) {
        // Opened again, it has flags of its own. That fails if it belongs to another user.
        const std::string path = "/proc/self/fd/" + std::to_string(descriptor);
        const int own = ::open(path.c_str(), O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
        kind_ = own < 0 ? Kind::shared : Kind::reopened;
        descriptor_ = own < 0 ? descriptor : own;
    }
}

Output::~Output() {
    const base::Instant deadline = loop_.fresh_now() + close_timeout;
    while (!is_flushed() && loop_.fresh_now() < deadline) {
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
        flush();
    }
    if (kind_ == Kind::reopened) {
        ::close(descriptor_);
    }
}

bool Output::write(std::string text) {
    flush();
    if (!text.empty() && !is_flushed() && queued_bytes_ + text.size() > queued_bytes_max) {
        ++dropped_;
        return false;
    }
    if (!text.empty()) {
        queued_bytes_ += text.size();
        queue_.push_back(std::move(text));
        flush();
    }
    return true;
}

// Each text has its own system call, so that it doesn't mix with those of other processes.
void Output::flush() {
    constexpr base::Duration retry_interval = std::chrono::milliseconds(20);
    while (!queue_.empty()) {
        const std::string_view text = queue_.front();
        const std::size_t taken = write_some(text.substr(written_));
        const bool reader_is_gone =
            taken == 0 && (errno == EPIPE || errno == EBADF || errno == EIO);
        if (taken == 0 && !reader_is_gone) {
            retry_timer_.set(loop_.now() + retry_interval);
            return;
        }
        written_ += taken;
        if (written_ == text.size() || reader_is_gone) {
            dropped_ += reader_is_gone ? 1 : 0;
            queued_bytes_ -= text.size();
            written_ = 0;
            queue_.pop_front();
        }
    }
}

// If it returns 0, errno says why.
std::size_t Output::write_some(std::string_view bytes) const {
    if (kind_ == Kind::shared) {
        pollfd room{.fd = descriptor_, .events = POLLOUT, .revents = 0};
        if (::poll(&room, 1, 0) != 1) {
            errno = EAGAIN;
            return 0;
        }
        // POLLOUT promises only this much room.
        bytes = bytes.substr(0, ::isatty(descriptor_) == 1 ? 1 : PIPE_BUF);
    }
    const ssize_t taken = kind_ == Kind::socket
                              ? ::send(descriptor_, bytes.data(), bytes.size(), MSG_DONTWAIT)
                              : ::write(descriptor_, bytes.data(), bytes.size());
    return taken < 0 ? 0 : static_cast<std::size_t>(taken);
}

}  // namespace jetway::io
