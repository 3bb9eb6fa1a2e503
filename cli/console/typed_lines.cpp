#include "cli/console/typed_lines.h"

#include <unistd.h>

#include <array>
#include <cerrno>

namespace jetway::cli {

namespace {

constexpr base::Duration look_again = std::chrono::seconds(1);

// If we read from a terminal in the background, the system would stop this process.
bool in_background() {
    return ::isatty(STDIN_FILENO) == 1 && ::tcgetpgrp(STDIN_FILENO) != ::getpgrp();
}

}  // namespace

TypedLines::TypedLines(io::Loop& loop)
    : loop_(loop), in_foreground_(loop, [this] { stdin_->start(); }) {
    auto watched = io::Readable::watch(loop, STDIN_FILENO, [this] { read_some(); });
    if (watched) {
        stdin_ = std::move(*watched);
    }
}

std::optional<std::string> TypedLines::next() {
    if (auto line = lines_.next()) {
        return std::move(line->text);
    }
    if (open() && !watching_) {
        watching_ = true;
        stdin_->start();
    }
    return std::nullopt;
}

void TypedLines::read_some() {
    stdin_->stop();
    if (in_background()) {
        in_foreground_.set(loop_.now() + look_again);
        return;
    }
    watching_ = false;
    std::array<std::uint8_t, 4'096> room{};
    const ssize_t count = ::read(STDIN_FILENO, room.data(), room.size());
    if (count > 0) {
        lines_.feed({room.data(), static_cast<std::size_t>(count)});
    } else if (count == 0 || errno != EINTR) {
        ended_ = true;
        lines_.end();
    }
}

}  // namespace jetway::cli
