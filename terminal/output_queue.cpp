#include "terminal/output_queue.h"

#include <algorithm>
#include <utility>

#include "base/ensure.h"
#include "terminal/run_pool.h"

namespace jetway::terminal {

namespace {

// A body that isn't copied keeps its whole buffer alive. A long queue of such bodies would take many
// times the memory that its limit allows.
bool is_spread_too_thinly(std::uint64_t queued, base::ByteView body, const base::Bytes& buffer) {
    constexpr std::uint64_t buffer_bytes_max = std::uint64_t{16} << 20U;
    return queued * buffer.size() > buffer_bytes_max * body.size() &&
           buffer.size() > 2 * body.size();
}

}  // namespace

void OutputQueue::end_chunk() {
    if (end_ > begin_) {
        chunks_.emplace_back().shared = {{run_->data() + begin_, end_ - begin_}, run_};
        copied_ += end_ - begin_;
        begin_ = end_;
    }
}

void OutputQueue::begin_run(std::size_t size) {
    end_chunk();
    run_ = take_run(std::max(size, std::min(std::max(copied_, last_copied_), run_size_max)));
    capacity_ = run_->size();
    begin_ = end_ = 0;
    keeps_run_ = false;
}

OutputQueue::Placed OutputQueue::push(const envelope::Header& header, base::ByteView head,
                                      base::ByteView rest,
                                      const std::shared_ptr<base::Bytes>* owner) {
    ensure(header.pin.size() <= 255, "a pin is at most 255 bytes");
    if (rest.size() < large || owner == nullptr || !*owner ||
        is_spread_too_thinly(size_, rest, **owner)) {
        return push_copy(header, head, rest);
    }
    Placed placed = place(header, head, {}, rest.size());
    placed.apart = {.view = rest, .owner = *owner};
    end_chunk();
    chunks_.emplace_back().shared = placed.apart;
    return placed;
}

void OutputQueue::push_shared(base::SharedView frames) {
    end_chunk();
    size_ += frames.view.size();
    chunks_.emplace_back().shared = std::move(frames);
}

void OutputQueue::take(std::vector<base::Chunk>& chunks) {
    end_chunk();
    if (keeps_taken_) [[unlikely]] {
        being_written_.insert(being_written_.end(), chunks_.begin(), chunks_.end());
    }
    chunks.swap(chunks_);
    last_copied_ = std::exchange(copied_, 0);
    taken_ = size_;
    if (!keeps_run_) {
        run_ = nullptr;
        capacity_ = begin_ = end_ = 0;
    }
}

std::vector<base::Chunk> OutputQueue::take() {
    std::vector<base::Chunk> chunks;
    take(chunks);
    return chunks;
}

void OutputQueue::for_each_unwritten(const std::function<void(const envelope::Frame&)>& visit) {
    end_chunk();
    std::vector<base::Chunk> all = being_written_;
    all.insert(all.end(), chunks_.begin(), chunks_.end());
    std::size_t left = 0;
    for (const base::Chunk& chunk : all) {
        left += chunk.view().size();
    }
    envelope::FrameReader reader(UINT32_MAX);
    for (const base::Chunk& chunk : all) {
        reader.feed(chunk.view(), nullptr, [&](const envelope::Frame& frame) {
            left -= envelope::header_size + frame.pin.size() + frame.body.size();
            if (left < size_) {
                visit(frame);
            }
            return true;
        });
    }
}

}  // namespace jetway::terminal
