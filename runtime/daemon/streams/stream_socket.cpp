#include "runtime/daemon/streams/stream_socket.h"

#include <iterator>
#include <utility>

namespace jetway::daemon {

namespace {
constexpr std::size_t least_shared = streams::Outgoing::least_shared;
// A write is finished as a whole. So a slow program gets its bytes in parts, and the stream learns
// early that it has taken some.
constexpr std::size_t most_written = std::size_t{256} << 10U;
// If a program sends more before the other one is reached, its connection isn't tried again.
constexpr std::size_t most_early = std::size_t{16} << 10U;
}  // namespace

StreamSocket::StreamSocket(Owner& owner, streams::Streams& streams,
                           std::unique_ptr<io::Stream> socket, std::function<void()> on_opened)
    : owner_(owner),
      streams_(&streams),
      on_opened_(std::move(on_opened)),
      socket_(std::move(socket)) {
    socket_->set_handler(&program_);
    socket_->reset_unless_ended();
}

void StreamSocket::join(streams::Streams& streams, streams::StreamId stream, bool reached) {
    streams_ = &streams;
    stream_ = stream;
    reached_ = reached;
    socket_->start_reading();
}

void StreamSocket::send_first(base::Bytes bytes) {
    const auto owner = std::make_shared<base::Bytes>(std::move(bytes));
    program_.on_read(*owner, owner);
}

void StreamSocket::try_again(streams::Streams& streams, streams::StreamId stream) {
    streams_ = &streams;
    stream_ = stream;
    if (!early_.empty()) {
        tell(Event::sent);
        streams_->send(stream, early_, nullptr);
    }
    if (has_ended_) {
        streams_->end(stream);
    }
    read_more();
}

void StreamSocket::read_more() {
    if (!has_ended_) {
        socket_->start_reading();
    }
}

void StreamSocket::keep_early(base::ByteView bytes) {
    can_repeat_ = can_repeat_ && early_.size() + bytes.size() <= most_early;
    if (can_repeat_) {
        base::append(early_, bytes);
    } else {
        early_ = {};
    }
}

// --- From the program

void StreamSocket::Program::on_read(base::ByteView bytes,
                                    const std::shared_ptr<base::Bytes>& owner) {
    of.bytes_read_ += bytes.size();
    of.tell(Event::sent, bytes);
    of.streams_->send(of.stream_, bytes, &owner);
    if (!of.reached_) {
        of.keep_early(bytes);
    }
    if (of.streams_->room(of.stream_) == 0) {
        of.socket_->stop_reading();
    }
}

bool StreamSocket::Program::on_end() {
    of.has_ended_ = true;
    of.tell(Event::ended_here);
    of.streams_->end(of.stream_);
    return true;
}

void StreamSocket::Program::on_writable() {
    of.streams_->passed_on(of.stream_, std::exchange(of.unfinished_, 0));
    of.flush();
}

void StreamSocket::Program::on_closed(const base::Error& why) {
    if (why.code == "EOF") {
        return;  // after both directions have ended
    }
    of.tell(Event::ended_here);
    of.can_repeat_ = false;
    of.to_write_.clear();
    of.streams_->reset_after_sent(of.stream_, why);
}

// --- From the other end of the stream

void StreamSocket::on_opened() {
    reached_ = true;
    early_ = {};
    owner_.on_reached(*this);
    if (on_opened_) {
        on_opened_();
    }
}

void StreamSocket::on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) {
    bytes_for_program_ += bytes.size();
    tell(Event::received, bytes);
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
    tell(Event::ended_there);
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
    const std::size_t done = socket_->write(std::move(part));
    unfinished_ = socket_->busy() ? size - done : 0;
    streams_->passed_on(stream_, size - unfinished_);
}

void StreamSocket::on_room() {
    read_more();
}

void StreamSocket::on_finished() {
    flush();
    if (socket_->busy()) {
        socket_->shutdown_then_close();
    } else {
        socket_->close();
    }
    owner_.on_gone(*this, nullptr);
}

void StreamSocket::on_broken(const base::Error& why) {
    if (!reached_ && can_repeat_ && owner_.on_refused(*this, why)) {
        return;
    }
    if (reached_) {
        tell(Event::ended_there);
    }
    if (socket_->busy()) {  // the stream has waited for this program long enough
        socket_->reset(why);
    } else {
        flush();
        socket_->reset_after({}, why);
    }
    owner_.on_gone(*this, &why);
}

}  // namespace jetway::daemon
