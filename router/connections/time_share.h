// TimeShare: the time that some kind of work may take, as a part of all time. What isn't used is
// saved up for later, but never more than 100 ms. Work that takes too long is made up for by a
// pause. It counts as 100 ms at most, so that the pause isn't endless.
//
// In one turn, no new piece of work begins after 5 ms, so that everything else goes on.
//
// TimeShares: a TimeShare for each user and address.
#pragma once

#include <algorithm>
#include <cstddef>
#include <map>
#include <string>

#include "base/time.h"

namespace jetway::router {

class TimeShare {
public:
    static constexpr base::Duration most_saved = std::chrono::milliseconds(100);
    static constexpr base::Duration most_in_turn = std::chrono::milliseconds(5);

    // The work may take one part in `parts` of the time.
    explicit TimeShare(int parts) : parts_(parts) {}

    // True if the next piece of work may begin. `now` doesn't change during a turn.
    bool has_time(base::Instant now) {
        if (now > counted_) {
            saved_ = std::min(most_saved, saved_ + (now - counted_) / parts_);
            used_ = {};
            counted_ = now;
        }
        return saved_ > base::Duration::zero() && used_ < most_in_turn;
    }
    void spend(base::Duration time) {
        saved_ = std::max(-most_saved, saved_ - time);
        used_ += time;
    }
    // When has_time() will be true again.
    base::Instant next() const {
        constexpr base::Duration least(1);
        return counted_ + std::max(least, (least - saved_) * parts_);
    }
    // True if the work must pause for longer than this turn.
    bool is_used_up() const { return saved_ <= base::Duration::zero(); }
    // True if the work has not used its share for a while.
    bool is_idle(base::Instant now) const {
        return saved_ + (now - counted_) / parts_ >= most_saved;
    }

private:
    int parts_;
    base::Instant counted_{};
    base::Duration used_{};              // in this turn
    base::Duration saved_ = most_saved;  // below 0: the pause isn't over
};

class TimeShares {
public:
    static constexpr std::size_t most = 256;  // further owners share one TimeShare

    // Each owner may take one part in `parts` of the time.
    explicit TimeShares(int parts) : parts_(parts) {}

    // `owner`: see owner_of(). The result is valid until the next call.
    TimeShare& of(const std::string& owner, base::Instant now) {
        const auto found = shares_.find(owner);
        if (found != shares_.end()) {
            return found->second;
        }
        if (shares_.size() >= most) {
            std::erase_if(shares_, [now](const auto& one) { return one.second.is_idle(now); });
        }
        return shares_.try_emplace(shares_.size() < most ? owner : "others", parts_).first->second;
    }

private:
    int parts_;
    std::map<std::string, TimeShare> shares_;
};

}  // namespace jetway::router
