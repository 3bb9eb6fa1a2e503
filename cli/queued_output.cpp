#include "cli/queued_output.h"

#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "base/ensure.h"

namespace jetway::cli {

namespace {
QueuedOutput* active_output = nullptr;  // global, as stdout and stderr are
}  // namespace

QueuedOutput::QueuedOutput(io::Loop& loop) : out_(loop, STDOUT_FILENO), err_(loop, STDERR_FILENO) {
    ensure(active_output == nullptr, "a process has one QueuedOutput");
    active_output = this;
}

QueuedOutput::~QueuedOutput() {
    active_output = nullptr;
}

void QueuedOutput::write(std::FILE* to, std::string_view text) {
    if (active_output != nullptr) {
        active_output->queue(to == stdout ? active_output->out_ : active_output->err_, text);
        return;
    }
    std::fflush(to);
    while (!text.empty()) {
        pollfd output{.fd = ::fileno(to), .events = POLLOUT, .revents = 0};
        if (const ssize_t count = ::write(output.fd, text.data(), text.size()); count >= 0) {
            text.remove_prefix(static_cast<std::size_t>(count));
        } else if (errno == EAGAIN) {  // another program may have made the pipe non-blocking
            ::poll(&output, 1, -1);
        } else if (errno != EINTR) {
            std::fwrite(text.data(), 1, text.size(), to);  // fails too, and so sets ferror()
            std::fflush(to);
            return;
        }
    }
}

void QueuedOutput::queue(io::Output& to, std::string_view text) {
    if (!to.write(std::string(text))) {
        ++unreported_;
    } else if (unreported_ > 0 && err_.write("jetway: " + std::to_string(unreported_) +
                                             " lines were dropped because nobody read them\n")) {
        unreported_ = 0;
    }
}

}  // namespace jetway::cli
