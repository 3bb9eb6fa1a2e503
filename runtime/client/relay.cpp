#include "runtime/client/relay.h"

#include <utility>

namespace jetway::client {

Relay::Relay(std::unique_ptr<io::Stream> one, std::unique_ptr<io::Stream> other, Done on_done)
    : on_done_(std::move(on_done)),
      one_(*this, other_, std::move(one)),
      other_(*this, one_, std::move(other)) {
    one_.stream->start_reading();
    other_.stream->start_reading();
}

Relay::Side::Side(Relay& owner, Side& opposite, std::unique_ptr<io::Stream> own)
    : relay(owner), to(opposite), stream(std::move(own)) {
    stream->set_handler(this);
    stream->reset_unless_ended();
}

void Relay::Side::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) {
    read += bytes.size();
    to.waiting.emplace_back().shared = {bytes, owner};
    to.write();
    if (to.stream->busy()) {
        stream->stop_reading();
    }
}

void Relay::Side::write() {
    if (stream->busy()) {
        return;
    }
    if (!waiting.empty()) {
        stream->write(std::exchange(waiting, {}));
    }
    if (to.ended && !std::exchange(said_end, true)) {
        stream->end_writing();
    }
    if (is_done() && to.is_done()) {
        relay.finish(nullptr);
    }
}

void Relay::Side::on_writable() {
    write();
    if (!stream->busy() && !to.ended) {
        to.stream->start_reading();
    }
}

bool Relay::Side::on_end() {
    if (this == &relay.one_ && relay.check_) {
        if (const base::Result<void> whole = relay.check_(); !whole) {
            on_closed(whole.error());
            return true;
        }
    }
    ended = true;
    if (this == &relay.other_ && relay.ends_with_second_ && !std::exchange(to.ended, true)) {
        to.stream->stop_reading();
        write();
    }
    to.write();
    return true;
}

void Relay::Side::on_closed(const base::Error& why) {
    if (!relay.on_done_) {
        return;  // both directions have ended
    }
    base::Bytes rest;
    for (const io::WriteChunk& chunk : std::exchange(to.waiting, {})) {
        base::append(rest, chunk.view());
    }
    to.stream->reset_after(rest, why);
    relay.finish(&why);
}

void Relay::finish(const base::Error* why) {
    if (on_done_) {
        std::exchange(on_done_, {})(why);
    }
}

}  // namespace jetway::client
