#include "terminal/output_queue.h"

#include <algorithm>
#include <utility>

namespace jetway::terminal {

namespace {
// Enough for the frames of one read of 256 KiB, and for the rest of an earlier frame.
constexpr std::size_t most_reserved = std::size_t{320} << 10U;
}  // namespace

// Inlined, because it runs for every envelope.
[[gnu::always_inline]] inline std::shared_ptr<base::Bytes>& OutputQueue::tail() {
    if (pieces_.empty() || !pieces_.back().run) {
        pieces_.push_back({std::make_shared<base::Bytes>(), {}});
        pieces_.back().run->reserve(std::min(last_run_, most_reserved));
    }
    return pieces_.back().run;
}

OutputQueue::Placed OutputQueue::push(const envelope::Header& header, base::ByteView head,
                                      base::ByteView rest,
                                      const std::shared_ptr<base::Bytes>* owner) {
    const std::shared_ptr<base::Bytes>& run = tail();
    base::Bytes& bytes = *run;
    Placed placed{.run = run, .begin = bytes.size(), .end = 0, .apart = {}};
    envelope::append_header(bytes, header, head.size() + rest.size());
    base::append(bytes, head);
    size_ += envelope::header_size + header.pin.size() + head.size() + rest.size();
    const bool apart = rest.size() >= large && owner != nullptr && *owner;
    if (!apart) {
        base::append(bytes, rest);
    }
    placed.end = bytes.size();
    if (apart) {
        placed.apart = {.view = rest, .owner = *owner};
        pieces_.push_back({nullptr, placed.apart});  // `run` moves with its piece
        return {pieces_[pieces_.size() - 2].run, placed.begin, placed.end, std::move(placed.apart)};
    }
    return placed;
}

void OutputQueue::push_shared(base::SharedView frames) {
    size_ += frames.view.size();
    pieces_.push_back({nullptr, std::move(frames)});
}

std::vector<base::Chunk> OutputQueue::take() {
    std::vector<base::Chunk> chunks;
    chunks.reserve(pieces_.size());
    for (Piece& piece : pieces_) {
        base::Chunk& chunk = chunks.emplace_back();
        if (piece.run) {
            last_run_ = piece.run->size();
            chunk.shared = {.view = *piece.run, .owner = std::move(piece.run)};
        } else {
            chunk.shared = std::move(piece.shared);
        }
    }
    pieces_.clear();
    taken_ = size_;
    return chunks;
}

}  // namespace jetway::terminal
