// OutputQueue: the frames that a terminal has not written yet.
//
// Small frames are copied one after the other into a run of bytes. A large body isn't copied: the
// queue refers to the buffer that it was read into. take() gives everything for one gathered write;
// the bytes count as queued until written() is called. A session shares the runs, and keeps them
// until the peer has acknowledged them.
#pragma once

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

    // Appends whole frames without copying them.
    void push_shared(base::SharedView frames);

    // Moves out everything that waits to be written. Call written() after writing it.
    std::vector<base::Chunk> take();

    // Call it when `bytes` of the taken bytes have been written.
    void written(std::size_t bytes) {
        size_ -= bytes;
        taken_ -= bytes;
    }

    // Bytes that wait to be taken, or were taken and aren't written yet.
    std::size_t size() const { return size_; }

    bool has_waiting() const { return !pieces_.empty(); }

    // Bytes that wait to be taken.
    std::size_t waiting() const { return size_ - taken_; }

private:
    // A run that is being filled, or bytes that belong to others.
    struct Piece {
        std::shared_ptr<base::Bytes> run;
        base::SharedView shared;
    };
    std::shared_ptr<base::Bytes>& tail();

    std::vector<Piece> pieces_;
    std::size_t size_ = 0;
    std::size_t taken_ = 0;     // bytes that were taken and aren't written yet
    std::size_t last_run_ = 0;  // size of the latest run: the next one reserves as much
};

}  // namespace jetway::terminal
