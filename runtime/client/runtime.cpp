#include "runtime/client/runtime.h"

#include <algorithm>

namespace jetway::client {

namespace {

constexpr base::Duration longest_turn = std::chrono::seconds(60);

}  // namespace

Runtime::Runtime() : next_turn_(loop_, [] {}) {
    loop_.on_turn_end([this] { end_turn(); });
}

Runtime::~Runtime() {
    loop_.on_turn_end({});
}

base::Instant Runtime::now() {
    loop_.update();
    return loop_.now();
}

bool Runtime::wait_until(const std::function<bool()>& condition, base::Instant deadline) {
    bool was_true = false;
    const std::function<bool()> is_done = [&] { return was_true = was_true || condition(); };
    while (!is_done()) {
        const base::Instant moment = now();
        if (moment >= deadline) {
            return false;
        }
        condition_ = &is_done;
        loop_.run_once(deadline == base::never ? longest_turn
                                               : std::min(longest_turn, deadline - moment));
        condition_ = nullptr;
    }
    return true;
}

void Runtime::at_turn_end(TurnEnd& who) {
    waiting_.push_back(&who);
}

void Runtime::cancel(TurnEnd& who) {
    std::replace(waiting_.begin(), waiting_.end(), &who, static_cast<TurnEnd*>(nullptr));
    std::replace(ending_.begin(), ending_.end(), &who, static_cast<TurnEnd*>(nullptr));
}

void Runtime::end_turn() {
    ending_.swap(waiting_);
    // on_turn_end() may cancel later entries, which are null then.
    for (std::size_t i = 0; i < ending_.size(); ++i) {
        if (TurnEnd* who = ending_[i]) {
            who->on_turn_end();
        }
    }
    ending_.clear();
    // A turn also ends just before the loop sleeps. It must not sleep if there is more to do.
    if (!waiting_.empty() || (condition_ != nullptr && (*condition_)())) {
        next_turn_.set(base::Instant());
    }
}

}  // namespace jetway::client
