#include "runtime/daemon/streams/stream_socket.h"

#include <iterator>
#include <utility>

namespace jetway::daemon {

namespace {
constexpr std::size_t least_shared = streams::Outgoing::least_shared;
// A write is finished as a whole. So a slow program gets its bytes in parts, and the stream learns
// early that it has taken some.
constexpr std::size_t most_written = std::size_t{256} << 10U;
}  // namespace

StreamSocket::StreamSocket(Owner& owner, io::Loop& loop, std::unique_ptr<io::Stream> socket,
                           std::function<void()> on_opened)
    : owner_(owner), loop_(loop), on_opened_(std::move(on_opened)), socket_(std::move(socket)) {
    socket_->reset_unless_ended();
}

void StreamSocket::join(std::shared_ptr<router::StreamEnd> end) {
    end_ = std::move(end);
    socket_->set_handler(&program_);
    socket_->start_reading();
}

void StreamSocket::join(std::shared_ptr<router::StreamEnd> end, base::Bytes first_bytes,
                        bool has_ended) {
    end_ = std::move(end);
    socket_->set_handler(&program_);
    if (!has_ended) {
        socket_->start_reading();
    }
    if (!first_bytes.empty()) {
        send_first(std::move(first_bytes));
    }
    if (has_ended) {
        program_.on_end();
    }
}

void StreamSocket::send_first(base::Bytes bytes) {
    const auto owner = std::make_shared<base::Bytes>(std::move(bytes));
    program_.on_read(*owner, owner);
}

void StreamSocket::abort(const base::Error& why) {
    to_write_.clear();
    socket_->reset(why);
    end_->reset(why, loop_.now());
    owner_.on_gone(*end_);
}

// --- From the program

void StreamSocket::send_watched(base::ByteView bytes) {
    std::string passed;
    const base::Result<void> allowed = watch_->feed(base::as_text(bytes), passed);
    if (allowed) {
        if (!passed.empty()) {
            end_->send(base::as_bytes(passed), nullptr, loop_.now());
        }
        if (end_->room() == 0) {
            socket_->stop_reading();
        }
        return;
    }
    const base::Error why{"no-instance",
                          "the service's HTTP rules need HAProxy at this machine, and "
                          "`jetway doctor` says what is missing: " +
                              allowed.error().detail};
    // A client would take the status for that of an earlier request which still waits.
    if (!passed.empty() || !to_write_.empty() || socket_->busy()) {
        return abort(why);
    }
    const std::string response =
        "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Type: text/plain\r\n"
        "X-Error: no-haproxy\r\nContent-Length: " +
        std::to_string(why.detail.size() + 1) + "\r\n\r\n" + why.detail + "\n";
    socket_->end_with({response.begin(), response.end()}, std::chrono::seconds(2));
    end_->reset(why, loop_.now());
    owner_.on_gone(*end_);
}

void StreamSocket::Program::on_read(base::ByteView bytes,
                                    const std::shared_ptr<base::Bytes>& owner) {
    if (of.watch_) {
        return of.send_watched(bytes);
    }
    of.end_->send(bytes, &owner, of.loop_.now());
    if (of.end_->room() == 0) {
        of.socket_->stop_reading();
    }
}

std::size_t StreamSocket::Program::read_bytes_max() const {
    return of.end_ ? of.end_->read_bytes_max() : SIZE_MAX;
}

bool StreamSocket::Program::on_end() {
    of.has_ended_ = true;
    of.end_->end(of.loop_.now());
    return true;
}

void StreamSocket::Program::on_writable() {
    of.end_->passed_on(std::exchange(of.unfinished_, 0));
    of.flush();
}

void StreamSocket::Program::on_closed(const base::Error& why) {
    if (why.code == "EOF") {
        return;  // after both directions have ended
    }
    of.to_write_.clear();
    of.end_->reset_after_sent(why, of.loop_.now());
}

// --- From the other end of the stream

void StreamSocket::on_opened() {
    if (on_opened_) {
        on_opened_();
    }
}

void StreamSocket::on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) {
    list();
    if (owner != nullptr && bytes.size() >= least_shared) {
        to_write_.emplace_back().shared = {bytes, *owner};
        return;
    }
    if (to_write_.empty() || to_write_.back().own.empty() ||
        to_write_.back().own.size() + bytes.size() > least_shared) {
        to_write_.emplace_back();
    }
    base::append(to_write_.back().own, bytes);
}

void StreamSocket::on_end() {
    to_end_ = true;
    list();
}

void StreamSocket::list() {
    if (!std::exchange(is_listed_, true)) {
        owner_.flush_later(*this);
    }
}

void StreamSocket::flush() {
    is_listed_ = false;
    while (!socket_->busy() && !to_write_.empty()) {
        write();
    }
    if (to_write_.empty() && std::exchange(to_end_, false)) {
        socket_->end_writing();
    }
}

void StreamSocket::write() {
    std::size_t size = 0;
    auto end = to_write_.begin();
    while (end != to_write_.end() && size < most_written) {
        size += end->view().size();
        ++end;
    }
    std::vector<io::WriteChunk> part;
    if (end == to_write_.end()) {
        part.swap(to_write_);
    } else {
        part.assign(std::make_move_iterator(to_write_.begin()), std::make_move_iterator(end));
        to_write_.erase(to_write_.begin(), end);
    }
    socket_->write(std::move(part));
    unfinished_ = socket_->busy() ? size : 0;  // an unfinished write keeps all its chunks
    end_->passed_on(size - unfinished_);
}

void StreamSocket::on_room() {
    if (!has_ended_) {
        socket_->start_reading();
    }
}

void StreamSocket::on_finished() {
    flush();
    if (socket_->busy()) {
        socket_->shutdown_then_close();
    } else {
        socket_->close();
    }
    owner_.on_gone(*end_);
}

void StreamSocket::on_broken(const base::Error& why) {
    // If the socket is busy, the stream has waited for this program long enough.
    if (socket_->busy() || end_->was_cut()) {
        to_write_.clear();
        socket_->reset(why);
    } else {
        flush();
        socket_->reset_after({}, why);
    }
    owner_.on_gone(*end_);
}

}  // namespace jetway::daemon
