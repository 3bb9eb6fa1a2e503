// PublisherNumbers: follows the numbers of one connection's published messages. It recognises those that
// an earlier connection of the session has brought, and knows behind which values some may be lost.
#pragma once

#include <algorithm>
#include <optional>
#include <utility>

#include "router/topics/publisher_sessions.h"

namespace jetway::router::topics {

class PublisherNumbers {
public:
    PublisherNumbers() = default;
    // `is_known`: the session is that of an earlier connection.
    PublisherNumbers(std::shared_ptr<PublisherSessions::Session> session, bool is_known)
        : session_(std::move(session)), is_known_(is_known) {}

    // The next message has this number. Returns true if messages before it may be lost.
    bool go_on_from(std::uint64_t number, bool is_repeated, bool is_continued,
                    bool may_have_forgotten) {
        skips_repeats_ = is_repeated && !is_known_ && !is_continued;
        const bool has_gap = number > session_->taken + 1 || skips_repeats_;
        const bool has_loss =
            has_gap && (is_known_ || is_continued || may_have_forgotten || number == 1);
        session_->taken = has_gap ? number - 1 : session_->taken;
        is_known_ = is_known_ || !is_repeated;
        next_ = number;
        return has_loss;
    }
    bool is_numbered() const { return next_ != 0; }
    // Counts the next message. Returns false if it is a repeat.
    bool take(std::size_t bytes) {
        if (!is_numbered()) {
            return true;
        }
        unconfirmed_bytes_ += bytes;
        const std::uint64_t number = next_++;
        std::uint64_t& taken = session_->taken;
        return std::exchange(taken, std::max(taken, number)) < number && !skips_repeats_;
    }

    bool must_confirm() const { return unconfirmed_bytes_ >= unconfirmed_bytes_max; }
    // The number of the last message, unless the client has heard it.
    std::optional<std::uint64_t> take_confirmation() {
        unconfirmed_bytes_ = 0;
        const std::uint64_t taken = session_->taken;
        return is_numbered() && std::exchange(confirmed_, taken) != taken ? std::optional(taken)
                                                                          : std::nullopt;
    }

    // Messages may be lost behind each value up to this serial.
    void note_loss(std::uint64_t serial, base::Instant now) {
        extend_loss(serial);
        doubts_until_ = now + resumption_time;
    }
    void extend_loss(std::uint64_t serial) { session_->doubted_serial = serial; }
    // `last_serial` is that of the topic's last message, or 0 if it has none.
    bool is_after_loss(std::uint64_t last_serial, base::Instant now) const {
        return last_serial != 0 ? last_serial <= session_->doubted_serial : now < doubts_until_;
    }

private:
    static constexpr std::size_t unconfirmed_bytes_max = std::size_t{256} << 10U;
    // A client sends what it has kept within this time after its reconnect.
    static constexpr base::Duration resumption_time = std::chrono::seconds(1);

    std::shared_ptr<PublisherSessions::Session> session_;
    std::uint64_t next_ = 0;       // 0 if the client uses no numbers
    std::uint64_t confirmed_ = 0;  // to the client
    std::size_t unconfirmed_bytes_ = 0;
    bool is_known_ = false;
    bool skips_repeats_ = false;  // it is unknown which of them a router has taken
    // Until then, restored values and new topics may follow lost messages, too.
    base::Instant doubts_until_ = base::Instant::min();
};

}  // namespace jetway::router::topics
