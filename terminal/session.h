// LinkSession: a link between two routers that outlives its connections. So no frame is lost or
// doubled when a connection breaks (docs/protocol.md, "Reliable sessions between routers").
//
//   sending      Frames are numbered from 1 and kept until the peer has acknowledged them.
//   receiving    Frames are counted. ack_due() says when to send an ACK.
//   resuming     The HELLOs on a new connection say how many frames each side has received.
//                resume() queues the others again.
//   rerouting    withdraw() marks a frame whose envelope has taken another route.
//   giving up    give_back() returns the envelopes that the peer may not have received.
//
// It shares the memory of the output queue and copies nothing.
// Left to others: limiting kept_bytes().
#pragma once

#include <deque>
#include <set>

#include "base/bytes.h"
#include "base/time.h"
#include "envelope/frame.h"
#include "terminal/output_queue.h"

namespace jetway::terminal {

class LinkSession {
public:
    static constexpr std::size_t id_size = 16;  // random bytes
    // An ACK is due after this many frames or bytes, or this long after the first of them.
    static constexpr std::uint64_t ack_frames = 512;
    static constexpr std::size_t ack_bytes = 256U << 10U;
    static constexpr base::Duration ack_delay = std::chrono::milliseconds(20);

    // An empty id means that the peer doesn't support sessions. Then nothing is kept or
    // acknowledged.
    explicit LinkSession(base::Bytes id) : id_(std::move(id)) {}

    const base::Bytes& id() const { return id_; }
    bool numbered() const { return !id_.empty(); }
    bool has_pieces() const { return numbered(); }

    // Sending.

    // Keeps the frame that was just pushed to the connection's queue.
    [[gnu::always_inline]] void keep(const OutputQueue::Placed& placed) {
        if (!numbered()) {
            return;
        }
        ++sent_;
        kept_bytes_ += placed.end - placed.begin + placed.apart.view.size();
        if (kept_.empty() || kept_.back().run != placed.run || kept_.back().end != placed.begin ||
            !kept_.back().apart.view.empty()) {
            keep_anew(placed);
        }
        Kept& last = kept_.back();
        last.end = placed.end;
        ++last.frames;
        if (!placed.apart.view.empty()) {
            last.apart = placed.apart;
        }
    }
    // Keeps a frame while there is no connection.
    void keep_apart(const envelope::Header& header, base::ByteView body,
                    const std::shared_ptr<base::Bytes>* owner) {
        unwritten_after_ = unwritten_end_ == sent_ ? unwritten_after_ : sent_;
        keep(apart_.push(header, body, owner));
        unwritten_end_ = sent_;
    }
    // False if no connection has ever had the frame with this number.
    bool was_written(std::uint64_t number) const {
        return unwritten_end_ != sent_ || number <= unwritten_after_;
    }
    std::uint64_t sent() const { return sent_; }
    std::uint64_t acknowledged() const { return acknowledged_; }
    std::size_t kept_bytes() const { return kept_bytes_; }

    // The peer says that it has received `count` frames. Returns false if that can't be true.
    bool on_ack(std::uint64_t count);
    // True if a peer that has received `count` frames can continue this session.
    bool can_resume(std::uint64_t count) const { return count >= acknowledged_ && count <= sent_; }
    // Queues all frames after the first `count` on a new connection. Needs can_resume().
    void resume(std::uint64_t count, OutputQueue& queue);
    // Calls visit(number, frame) for each ENVELOPE that is neither acknowledged nor withdrawn.
    template <typename Visit>
    void for_each_envelope(Visit&& visit) const {
        for_each_frame([&](std::uint64_t number, const Kept& kept, std::size_t at) {
            const envelope::Frame frame = frame_at(kept, at);
            if (frame.kind == envelope::Kind::envelope && !withdrawn_.contains(number)) {
                visit(number, frame);
            }
        });
    }
    // On a new connection, a PIECE that cancels takes the place of this frame, if the peer
    // understands that. The present connection may still deliver the frame.
    void withdraw(std::uint64_t number) { withdrawn_.insert(number); }
    // Calls visit(frame) for each of these envelopes, in order, and drops all frames.
    template <typename Visit>
    void give_back(Visit&& visit) {
        for_each_envelope([&](std::uint64_t, const envelope::Frame& frame) { visit(frame); });
        kept_.clear();
        kept_bytes_ = 0;
    }

    // Receiving.

    // Call it for each ENVELOPE or PIECE that came. `bytes` is the frame's size.
    void receive(std::size_t bytes, base::Instant now) {
        if (received_++ == told_) {
            unacknowledged_since_ = now;
        }
        unacknowledged_bytes_ += bytes;
    }
    // The sender of a PIECE waits for the ACK, so that is due at once.
    void receive_piece(base::Instant now) { receive(ack_bytes, now); }
    std::uint64_t received() const { return received_; }
    // When a frame last came, to within the delay of an ACK.
    base::Instant last_received() const { return unacknowledged_since_; }
    // When the next ACK is due; base::never if there is nothing to acknowledge.
    base::Instant ack_due() const {
        return received_ == told_ ? base::never
               : received_ - told_ >= ack_frames || unacknowledged_bytes_ >= ack_bytes
                   ? unacknowledged_since_
                   : unacknowledged_since_ + ack_delay;
    }
    // Call it when received() was sent to the peer, in an ACK or a HELLO.
    void ack_sent() {
        told_ = received_;
        unacknowledged_bytes_ = 0;
    }

private:
    // Whole frames, one after the other in a run. The body of the last one may lie elsewhere.
    struct Kept {
        std::shared_ptr<const base::Bytes> run;
        std::size_t begin = 0;
        std::size_t end = 0;
        std::uint64_t frames = 0;
        base::SharedView apart;
    };
    void keep_anew(const OutputQueue::Placed& placed);
    // How many bytes of the frame at `at` lie in the run.
    static std::size_t frame_size(const Kept& kept, std::size_t at);
    static envelope::Frame frame_at(const Kept& kept, std::size_t at);
    // Calls visit(number, kept, at) for each frame that isn't acknowledged, in order.
    template <typename Visit>
    void for_each_frame(Visit&& visit) const {
        std::uint64_t number = acknowledged_;
        for (const Kept& one : kept_) {
            for (std::size_t at = one.begin; at < one.end; at += frame_size(one, at)) {
                visit(++number, one, at);
            }
        }
    }
    void drop_front(std::uint64_t frames);
    static void queue_again(const Kept& kept, std::size_t begin, std::size_t end,
                            OutputQueue& queue);

    base::Bytes id_;
    std::set<std::uint64_t> withdrawn_;
    std::deque<Kept> kept_;
    std::size_t kept_bytes_ = 0;
    std::uint64_t sent_ = 0;
    std::uint64_t unwritten_after_ = 0;  // the frames between these two were kept apart
    std::uint64_t unwritten_end_ = 0;
    std::uint64_t acknowledged_ = 0;
    OutputQueue apart_;  // holds frames that are sent while there is no connection
    std::uint64_t received_ = 0;
    std::uint64_t told_ = 0;
    std::size_t unacknowledged_bytes_ = 0;
    base::Instant unacknowledged_since_{};
};

}  // namespace jetway::terminal
