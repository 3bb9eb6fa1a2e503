#include "cli/queued_output.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <string>

#include "base/ensure.h"
#include "runtime/io/files/plain_calls.h"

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
    if (!io::write_all(::fileno(to), text)) {
        std::fwrite(text.data(), 1, text.size(), to);  // fails too, and so sets ferror()
        std::fflush(to);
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

ReaderWatch::ReaderWatch(io::Loop& loop, std::function<void()> on_gone) {
    if (struct stat about{}; ::fstat(STDOUT_FILENO, &about) == 0 && S_ISFIFO(about.st_mode) &&
                             (::fcntl(STDOUT_FILENO, F_GETFL) & O_ACCMODE) == O_WRONLY) {
        auto watched =
            io::Readable::watch(loop, STDOUT_FILENO, [this, on_gone = std::move(on_gone)] {
                is_gone_ = true;
                pipe_->stop();
                on_gone();
            });
        if (watched) {
            pipe_ = std::move(*watched);
            pipe_->start();
        }
    }
}

}  // namespace jetway::cli
