#include "terminal/session.h"

#include "base/ensure.h"
#include "terminal/reassembly.h"

namespace jetway::terminal {

namespace {

constexpr std::size_t length_size = 4;  // a frame's `length` doesn't count its own bytes

std::size_t whole_size(const base::Bytes& run, std::size_t at) {
    return length_size + base::read_be<std::uint32_t>(run.data() + at);
}

}  // namespace

void LinkSession::keep_anew(const OutputQueue::Placed& placed) {
    kept_.push_back({placed.run, placed.begin, placed.begin, 0, {}});
}

std::size_t LinkSession::frame_size(const Kept& kept, std::size_t at) {
    const std::size_t size = whole_size(*kept.run, at);
    return at + size > kept.end ? kept.end - at : size;  // then its body lies elsewhere
}

envelope::Frame LinkSession::frame_at(const Kept& kept, std::size_t at) {
    const base::ByteView whole = base::ByteView(*kept.run).subspan(at, frame_size(kept, at));
    const std::size_t pin = whole[envelope::header_size - 1];
    envelope::Frame frame;
    frame.kind = static_cast<envelope::Kind>(whole[4]);
    frame.flags = whole[5];
    frame.hops = whole[6];
    frame.pin = base::as_text(whole.subspan(envelope::header_size, pin));
    frame.body = whole.size() > envelope::header_size + pin
                     ? whole.subspan(envelope::header_size + pin)
                     : kept.apart.view;
    return frame;
}

void LinkSession::drop_front(std::uint64_t frames) {
    while (frames > 0) {
        Kept& front = kept_.front();
        if (front.frames <= frames) {
            frames -= front.frames;
            kept_bytes_ -= front.end - front.begin + front.apart.view.size();
            kept_.pop_front();
            continue;
        }
        for (; frames > 0; --frames, --front.frames) {
            const std::size_t size = frame_size(front, front.begin);
            front.begin += size;
            kept_bytes_ -= size;
        }
    }
}

bool LinkSession::on_ack(std::uint64_t count) {
    if (!numbered()) {
        return true;
    }
    if (!can_resume(count)) {
        return false;
    }
    drop_front(count - acknowledged_);
    acknowledged_ = count;
    withdrawn_.erase(withdrawn_.begin(), withdrawn_.upper_bound(count));
    return true;
}

void LinkSession::resume(std::uint64_t count, OutputQueue& queue) {
    ensure(on_ack(count), "resume() needs can_resume()");
    apart_ = {};
    unwritten_after_ = sent_;
    if (withdrawn_.empty() || !has_pieces()) {
        for (const Kept& kept : kept_) {
            queue_again(kept, kept.begin, kept.end, queue);
        }
        return;
    }
    for_each_frame([&](std::uint64_t number, const Kept& kept, std::size_t at) {
        if (withdrawn_.contains(number)) {
            const envelope::Frame frame = frame_at(kept, at);
            const std::uint8_t lane = frame.kind == envelope::Kind::piece ? frame.hops : whole_lane;
            queue.push(piece_header(lane, envelope::piece_cancel), cancel_body, nullptr);
        } else {
            queue_again(kept, at, at + frame_size(kept, at), queue);
        }
    });
}

void LinkSession::queue_again(const Kept& kept, std::size_t begin, std::size_t end,
                              OutputQueue& queue) {
    queue.push_shared(
        {.view = base::ByteView(*kept.run).subspan(begin, end - begin), .owner = kept.run});
    if (end == kept.end && !kept.apart.view.empty()) {
        queue.push_shared(kept.apart);
    }
}

}  // namespace jetway::terminal
