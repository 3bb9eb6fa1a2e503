#include "cli/input.h"

#include <cstdlib>
#include <cstring>

#include "runtime/io/files/plain_calls.h"

namespace jetway::cli {

std::string environment(const char* name) {
    const char* value = std::getenv(name);
    return value == nullptr ? "" : value;
}

base::Result<std::string> read_block(int descriptor) {
    std::string block(std::size_t{64} << 10U, '\0');
    ssize_t size = 0;
    while ((size = ::read(descriptor, block.data(), block.size())) < 0) {
        if (!io::can_retry(descriptor, POLLIN)) {
            return base::Error{"usage",
                               std::string("can't read the input: ") + std::strerror(errno)};
        }
    }
    block.resize(static_cast<std::size_t>(size));
    return block;
}

base::Result<std::string> read_stdin() {
    for (std::string all;;) {
        const base::Result<std::string> block = read_block(STDIN_FILENO);
        if (!block || block->empty()) {
            return block ? base::Result(std::move(all)) : block.error();
        }
        if (all.size() + block->size() > input_bytes_max) {
            return base::Error{"too-large", "more than 64 MiB came from stdin"};
        }
        all += *block;
    }
}

LineInput::LineInput(io::Loop* loop, Options options)
    : options_(options), has_loop_(loop != nullptr) {
    if (loop != nullptr) {
        auto watched = io::Readable::watch(*loop, STDIN_FILENO, [this] { watcher_->stop(); });
        watcher_ = watched ? std::move(*watched) : nullptr;
    }
}

// Returns false if nothing has come.
bool LineInput::read_more() {
    if (pollfd input{STDIN_FILENO, POLLIN, 0}; has_read_all_ || ::poll(&input, 1, 0) != 1) {
        if (watcher_ && !has_read_all_) {
            watcher_->start();
        }
        return false;
    }
    const base::Result<std::string> block = read_block(STDIN_FILENO);
    base::Result<std::string> text = block && !options_.is_raw ? decoder_.feed(*block) : block;
    if (!text) {
        failure_ = text.error();
        return false;
    }
    has_read_all_ = block->empty();
    *text += has_read_all_ && open_bytes_ + text->size() > 0 ? "\n" : "";
    unread_.erase(0, std::exchange(at_, 0));
    for (const char c : *text) {
        const bool is_cr = c == '\r' && !options_.is_raw;
        if (std::exchange(is_after_cr_, is_cr) && c == '\n') {
            continue;
        }
        if (c == '\n' || is_cr) {
            unread_ += '\n';
            open_bytes_ = 0;
            ++lines_read_;
        } else if (++open_bytes_ > input_bytes_max) {
            failure_ = {"too-large", "a line has more than 64 MiB"};
            return false;
        } else if (open_bytes_ <= options_.line_bytes_max + 1) {
            unread_ += c;
        }
    }
    return true;
}

std::optional<LineInput::Line> LineInput::next() {
    // Without a loop, it reads ahead, so that a map knows how many inputs wait.
    constexpr std::size_t ahead_bytes = std::size_t{512} << 10U;
    while (!failure_ &&
           (lines_taken_ == lines_read_ || (!has_loop_ && unread_.size() - at_ < ahead_bytes)) &&
           read_more()) {
    }
    if (failure_ || lines_taken_ == lines_read_) {
        return std::nullopt;
    }
    ++lines_taken_;
    const std::size_t size = unread_.find('\n', at_) - at_;
    const std::size_t start = std::exchange(at_, at_ + size + 1);
    return size > options_.line_bytes_max ? Line{{}, true} : Line{unread_.substr(start, size)};
}

}  // namespace jetway::cli
