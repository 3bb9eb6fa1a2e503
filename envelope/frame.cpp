#include "envelope/frame.h"

#include <algorithm>
#include <array>

#include "base/ensure.h"

namespace jetway::envelope {

namespace {
constexpr std::size_t kept_capacity = std::size_t{64} << 10U;  // larger buffers are freed at once
constexpr std::size_t trust_factor = 64;
}

void append_header(base::Bytes& to, const Header& header, std::size_t body_size) {
    ensure(header.pin.size() <= 255, "a pin is at most 255 bytes");
    std::array<std::uint8_t, header_size> bytes;
    write_header(bytes.data(), header, body_size);
    base::append(to, bytes);
    if (!header.pin.empty()) {
        base::append(to, base::as_bytes(header.pin));
    }
}

void append_frame(base::Bytes& to, const Header& header, base::ByteView body) {
    append_header(to, header, body.size());
    base::append(to, body);
}

std::size_t FrameReader::missing() {
    const base::ByteView held = pending();
    if (held.size() < 4) {
        return 4 - held.size();
    }
    const std::size_t size = frame_size(held);
    return fault_ == FrameFault::none ? size - held.size() : 0;
}

std::size_t FrameReader::complete(base::ByteView bytes) {
    std::size_t moved = 0;
    while (moved < bytes.size() && fault_ == FrameFault::none) {
        const std::size_t step = std::min(missing(), bytes.size() - moved);
        if (step == 0) {
            break;
        }
        grow_for(held() + step, held() + missing());
        base::append(*pending_, bytes.subspan(moved, step));
        moved += step;
    }
    return moved;
}

void FrameReader::keep(base::ByteView bytes, std::size_t size) {
    if (!pending_) {
        pending_ = std::make_shared<base::Bytes>();
    }
    grow_for(bytes.size(), size);
    pending_->resize(headroom);
    base::append(*pending_, bytes);
}

// A frame gets its whole buffer early, so that little is copied twice. A header alone still can't
// claim much memory.
void FrameReader::grow_for(std::size_t held, std::size_t size) {
    if (headroom + held > pending_->capacity()) {
        pending_->reserve(headroom + (size <= trust_factor * held
                                          ? std::max({size, held, header_size})
                                          : 2 * held));
    }
}

void FrameReader::release() {
    if (pending_.use_count() > 1 || pending_->capacity() > kept_capacity) {
        pending_.reset();  // a receiver keeps the frame, or the buffer is too large
    } else {
        pending_->resize(headroom);
    }
}

}  // namespace jetway::envelope
