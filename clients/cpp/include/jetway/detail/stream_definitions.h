// The methods of Stream. The compiled library has them, and other programs compile them inline.
#pragma once

#include "jetway/detail/channel.h"
#include "jetway/stream.h"

#ifdef JETWAY_COMPILED_LIB
#define JETWAY_INLINE
#else
#define JETWAY_INLINE inline
#endif

namespace jetway {

JETWAY_INLINE Stream::~Stream() {
    if (!channel_ || !on_cancel_) {
        return;
    }
    try {
        channel_->has_heard_end() ? channel_->end() : cancel();
    } catch (const std::exception&) {
        channel_->abort();
    }
}

JETWAY_INLINE std::optional<Value> Stream::read() {
    return after_begin([&] { return channel_->read(); });
}

JETWAY_INLINE void Stream::write(const Value& part) {
    after_begin([&] { channel_->write(part); });
}

JETWAY_INLINE void Stream::finish() {
    if (on_cancel_) {
        after_begin([&] { channel_->end(); });
    }
}

JETWAY_INLINE void Stream::cancel() {
    channel_->abort();
    if (on_cancel_) {
        on_cancel_();
    }
}

}  // namespace jetway
