#include "gossip/own_machine.h"

#include <algorithm>
#include <utility>

namespace jetway::gossip {

namespace {

constexpr int pauses_between_raises = 4;
constexpr base::Duration first_wait = std::chrono::milliseconds(100);
constexpr base::Duration longest_wait = std::chrono::seconds(10);
constexpr base::Duration quiet = std::chrono::seconds(60);  // after this, it starts anew

}  // namespace

bool Overtaker::hear(std::uint64_t number, base::Instant now) {
    if (wait_ > base::Duration(0) && now - heard_at_ >= quiet) {
        wait_ = base::Duration(0);
        next_ = base::Instant::min();
    }
    heard_at_ = now;
    heard_ = std::max(heard_.value_or(0), number);
    return wait_ > base::Duration(0);
}

std::optional<std::uint64_t> Overtaker::take(base::Instant now) {
    if (!heard_ || now < next_) {
        return std::nullopt;
    }
    wait_ = std::clamp(2 * wait_, first_wait, longest_wait);
    next_ = now + wait_;
    return std::exchange(heard_, std::nullopt);
}

bool Overtaker::may_report(base::Instant now) {
    const bool may = !reported_ || now - *reported_ >= quiet;
    if (may) {
        reported_ = now;
    }
    return may;
}

bool OwnMachine::request(std::uint64_t sequence, base::Instant now, base::Duration pause) {
    wanted_ = std::max(wanted_, sequence);
    return on_deadline(now, pause);
}

bool OwnMachine::on_deadline(base::Instant now, base::Duration pause) {
    if (wanted_ <= sequence_ || now < raise_at_) {
        return false;
    }
    sequence_ = wanted_;
    raise_at_ = now + std::max(raise_interval, pauses_between_raises * pause);
    return true;
}

base::Instant OwnMachine::due() const {
    return std::min(
        {wanted_ > sequence_ ? raise_at_ : base::never, sequences.due(), incarnations.due()});
}

}  // namespace jetway::gossip
