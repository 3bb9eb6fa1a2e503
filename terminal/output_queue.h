// OutputQueue: the frames that a terminal has not written yet.
//
// Small frames are copied one after the other into a run of bytes. A large body isn't copied: the
// queue refers to the buffer that it was read into. take() gives everything for one gathered write;
// the bytes count as queued until written() is called. A session shares the runs, and keeps them
// until the peer has acknowledged them.
#pragma once

#include <cstring>
#include <functional>
#include <vector>

#include "base/bytes.h"
#include "envelope/frame.h"

namespace jetway::terminal {

class OutputQueue {
public:
    // Bodies of this size or more aren't copied, if they have an owner.
    static constexpr std::size_t large = 8192;

    // Where a frame lies: in a part of a run, with its body perhaps elsewhere.
    struct Placed {
        const std::shared_ptr<base::Bytes>& run;
        std::size_t begin = 0;
        std::size_t end = 0;
        base::SharedView apart;  // the body, or empty if the whole frame lies in the run
    };

    // Appends a frame. `owner` owns the body, or is null. The result is valid until the next call.
    Placed push(const envelope::Header& header, base::ByteView body,
                const std::shared_ptr<base::Bytes>* owner) {
        return push(header, {}, body, owner);
    }
    // The same for a body that begins with `head`, which is copied. `owner` owns the rest. A session
    // can send such a frame again, but can't give it back.
    Placed push(const envelope::Header& header, base::ByteView head, base::ByteView rest,
                const std::shared_ptr<base::Bytes>* owner);

    // The same for a frame that is always copied.
    Placed push_copy(const envelope::Header& header, base::ByteView head, base::ByteView rest) {
        return place(header, head, rest, rest.size());
    }

    // Appends whole frames without copying them.
    void push_shared(base::SharedView frames);

    // Moves out everything that waits to be written. Call written() after writing it.
    std::vector<base::Chunk> take();
    // The same without an allocation. `chunks` must be empty.
    void take(std::vector<base::Chunk>& chunks);

    // A session keeps the present run anyway. So later frames shall fill it, also after take().
    void keep_run() { keeps_run_ = true; }
    void release_run() { keeps_run_ = false; }

    // Call it when `bytes` of the taken bytes have been written.
    void written(std::size_t bytes) {
        size_ -= bytes;
        taken_ -= bytes;
        if (keeps_taken_ && taken_ == 0) {
            being_written_.clear();
        }
    }

    // After keep_taken(), for_each_unwritten() visits each frame whose last byte isn't written yet.
    void keep_taken() { keeps_taken_ = true; }
    void for_each_unwritten(const std::function<void(const envelope::Frame&)>& visit);

    // Bytes that wait to be taken, or were taken and aren't written yet.
    std::size_t size() const { return size_; }

    bool has_waiting() const { return size_ != taken_; }

    // Bytes that wait to be taken.
    std::size_t waiting() const { return size_ - taken_; }

private:
    // Copies the header, `head` and `rest`. The body has `rest_size` bytes after `head`.
    [[gnu::always_inline]] Placed place(const envelope::Header& header, base::ByteView head,
                                        base::ByteView rest, std::size_t rest_size) {
        const std::size_t before_rest = envelope::header_size + header.pin.size() + head.size();
        const std::size_t copied = before_rest + rest.size();
        if (capacity_ - end_ < copied) {
            begin_run(copied);
        }
        const std::size_t begin = end_;
        end_ += copied;
        size_ += before_rest + rest_size;
        std::uint8_t* at = run_->data() + begin;
        envelope::write_header(at, header, head.size() + rest_size);
        at += envelope::header_size;
        put(put(put(at, base::as_bytes(header.pin)), head), rest);
        return {run_, begin, begin + copied, {}};
    }
    static std::uint8_t* put(std::uint8_t* at, base::ByteView bytes) {
        if (!bytes.empty()) {
            std::memcpy(at, bytes.data(), bytes.size());
        }
        return at + bytes.size();
    }
    void begin_run(std::size_t size);
    void end_chunk();

    std::shared_ptr<base::Bytes> run_;  // is being filled; never resized
    std::size_t capacity_ = 0;          // its size
    std::size_t begin_ = 0;             // its bytes from here to `end_` aren't in `chunks_` yet
    std::size_t end_ = 0;
    std::size_t size_ = 0;
    std::size_t taken_ = 0;  // bytes that were taken and aren't written yet
    std::vector<base::Chunk> chunks_;
    std::size_t copied_ = 0;       // bytes of runs in `chunks_`
    std::size_t last_copied_ = 0;  // the same at the latest take(): the next run has as many
    bool keeps_run_ = false;
    bool keeps_taken_ = false;
    std::vector<base::Chunk> being_written_;
};

}  // namespace jetway::terminal
