#include "router/forwarding/stream_queues.h"

#include <algorithm>

#include "router/streams/message.h"

namespace jetway::router {

namespace {

constexpr base::Duration slow_queue_delay = std::chrono::milliseconds(500);
constexpr base::Duration fast_batch_time = std::chrono::milliseconds(20);
constexpr std::size_t first_frame_factor = 9;  // so the limit is above that of relayed frames
constexpr std::size_t batch_bytes_max = std::size_t{1} << 20U;

bool takes_batch(const Connection* connection) {
    return connection == nullptr ||
           connection->terminal.output().size() < StreamQueues::batch_bytes_min;
}

}  // namespace

bool StreamQueues::measure(const terminal::Terminal& to, base::Instant now) {
    if (queues_.contains(to.id())) {
        return true;
    }
    if (now >= prune_at_) {
        prune_at_ = now + std::chrono::minutes(1);
        std::erase_if(marks_,
                      [this](const auto& one) { return connections_.find(one.first) == nullptr; });
    }
    Mark& mark = marks_[to.id()];
    if (to.counters().bytes_out >= mark.bytes_out + to.output().size()) {
        mark = {to.counters().bytes_out, now};
    }
    return now - mark.at >= slow_queue_delay;
}

bool StreamQueues::push(const terminal::Terminal& to, const envelope::Header& header,
                        base::ByteView head, base::ByteView data, std::size_t most) {
    Frame frame{
        {"", std::string(header.pin)}, header.flags, header.hops, {head.begin(), head.end()}};
    base::append(frame.body, data);
    if (const std::optional<streams::Message> message =
            streams::read_message(frame.body, nullptr)) {
        frame.pair.first = message->machine;
    }
    // Only this router's own frames have a head. One of each pair gets more room, so that relayed
    // frames can't starve them.
    const auto found = queues_.find(to.id());
    const bool is_first = !head.empty() && (found == queues_.end() ||
                                            !found->second.last_finish.contains(frame.pair));
    if (to.output().size() + bytes(to.id()) + frame.body.size() >
        (is_first ? first_frame_factor * most : most)) {
        return false;
    }
    Queue& queue = queues_[to.id()];
    std::uint64_t& finish = queue.last_finish[frame.pair];
    finish = std::max(finish, queue.virtual_time) + frame.size();
    queue.bytes += frame.size();
    queue.frames.emplace(finish, std::move(frame));
    return true;
}

std::size_t StreamQueues::bytes(TerminalId terminal) const {
    const auto found = queues_.find(terminal);
    return found != queues_.end() ? found->second.bytes : 0;
}

bool StreamQueues::has_due() const {
    return std::ranges::any_of(
        queues_, [this](const auto& one) { return takes_batch(connections_.find(one.first)); });
}

// The batches grow while the connection is fast, so the queue soon ends after a stall.
void StreamQueues::send_batch(Queue& queue, terminal::Terminal& to, base::Instant now) {
    queue.batch_bytes = now - std::exchange(queue.sent_at, now) < fast_batch_time
                            ? std::min(2 * queue.batch_bytes, batch_bytes_max)
                            : batch_bytes_min;
    while (!queue.frames.empty() && to.output().size() < queue.batch_bytes) {
        const auto first = queue.frames.extract(queue.frames.begin());
        const Frame& frame = first.mapped();
        queue.virtual_time = first.key();
        queue.bytes -= frame.size();
        if (queue.last_finish.at(frame.pair) == first.key()) {
            queue.last_finish.erase(frame.pair);
        }
        to.send_stream({.kind = envelope::Kind::stream,
                        .flags = frame.flags,
                        .hops = frame.hops,
                        .pin = frame.pair.second},
                       {}, frame.body, nullptr, SIZE_MAX / 2, now);
    }
}

void StreamQueues::send(base::Instant now) {
    for (auto one = queues_.begin(); one != queues_.end();) {
        Connection* connection = connections_.find(one->first);
        const bool is_up = connection != nullptr && connection->terminal.up();
        if (is_up && takes_batch(connection)) {
            send_batch(one->second, connection->terminal, now);
            connections_.list_for_write(*connection);
        }
        one = is_up && !one->second.frames.empty() ? std::next(one) : queues_.erase(one);
    }
}

}  // namespace jetway::router
