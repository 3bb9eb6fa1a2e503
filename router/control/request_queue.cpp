#include "router/control/request_queue.h"

#include <algorithm>

namespace jetway::router {

namespace {

// Moves the first of `turns` to the end, or removes it if it has nothing more.
template <typename Map>
void next_turn(std::deque<std::string>& turns, Map& map, bool done) {
    std::string first = std::move(turns.front());
    turns.pop_front();
    if (done) {
        map.erase(first);
    } else {
        turns.push_back(std::move(first));
    }
}

}  // namespace

// Who has too many requests here already; empty if there is room for one more of this asker.
std::string RequestQueue::over_limit(const Asker& asker) const {
    if (const auto peer = peers_.find(asker.peer); peer != peers_.end()) {
        const auto source = peer->second.sources.find(asker.source);
        if (source != peer->second.sources.end() && source->second.size() >= most_of_source) {
            return asker.source;
        }
        if (peer->second.waiting >= most_of_peer) {
            return asker.peer;
        }
    }
    return waiting_ >= most ? "others" : "";
}

std::optional<std::string> RequestQueue::add(const Asker& asker, Work work, base::Instant now) {
    if (!over_limit(asker).empty()) {
        run(now);
    }
    if (const std::string whose = over_limit(asker); !whose.empty()) {
        ++counters_.refused;
        return "too many requests of " + whose +
               " wait for answers here: wait for those before you ask again";
    }
    Peer& peer = peers_[asker.peer];
    std::deque<Work>& queue = peer.sources[asker.source];
    if (peer.waiting == 0) {
        turns_.push_back(asker.peer);
    }
    if (queue.empty()) {
        peer.turns.push_back(asker.source);
    }
    queue.push_back(std::move(work));
    ++peer.waiting;
    ++waiting_;
    return std::nullopt;
}

RequestQueue::Work RequestQueue::take() {
    Peer& peer = peers_.find(turns_.front())->second;
    std::deque<Work>& queue = peer.sources.find(peer.turns.front())->second;
    Work work = std::move(queue.front());
    queue.pop_front();
    --peer.waiting;
    --waiting_;
    next_turn(peer.turns, peer.sources, queue.empty());
    next_turn(turns_, peers_, peer.waiting == 0);
    return work;
}

base::Duration RequestQueue::carry_out(const Work& work) {
    const base::Instant began = clock_ ? clock_() : base::Instant();
    const base::Duration sending = per_byte * work();
    const base::Duration time = (clock_ ? clock_() : base::Instant()) - began;
    ++counters_.answered;
    counters_.time += time;
    return time + sending;
}

void RequestQueue::run(base::Instant now) {
    while (waiting_ > 0 && share_.has_time(now)) {
        share_.spend(carry_out(take()));
    }
}

base::Instant RequestQueue::next_deadline() const {
    return waiting_ == 0 ? base::never : share_.next();
}

}  // namespace jetway::router
