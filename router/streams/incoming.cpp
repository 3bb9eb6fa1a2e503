#include "router/streams/incoming.h"

namespace jetway::streams {

Incoming::Fresh Incoming::take(const Message& message, std::size_t room) {
    if (message.sequence > received_) {
        // One request for each gap is enough, unless the sender has sent it all again, and a part
        // is missing again.
        gap_ = gap_ || !early_ || message.sequence <= *early_;
        early_ = message.sequence;
        return {};
    }
    const std::uint64_t known = received_ - message.sequence;
    if (ended_ || known > message.bytes.size()) {
        return {};  // a repetition
    }
    Fresh fresh{.bytes = message.bytes.subspan(known), .end = message.has(Message::end)};
    room = std::min<std::uint64_t>(room, promised_ - received_);
    if (fresh.bytes.size() > room) {
        fresh = {fresh.bytes.first(room), false, fresh.bytes.size() - room};
    }
    received_ += fresh.bytes.size() + (fresh.end ? 1 : 0);
    // After a change of path, the old one fills the gap piece by piece. It stays the same gap.
    if (early_ && received_ >= *early_) {
        early_.reset();
        gap_ = false;
    }
    unread_ += fresh.bytes.size();
    ended_ = fresh.end;
    return fresh;
}

void Incoming::next(Message& message, std::size_t limit) const {
    message.received = received_;
    message.window = static_cast<std::uint32_t>(window(limit));
    message.flags |= gap_ ? Message::gap : 0;
}

void Incoming::on_sent(const Message& message) {
    told_ = received_ + message.window;
    promised_ = std::max(promised_, told_);
    gap_ = false;
}

}  // namespace jetway::streams
