#include "router/links/fair_queue.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "terminal/reassembly.h"

namespace jetway::router {

namespace {

constexpr std::size_t whole_bytes_max = std::size_t{256} << 10U;
// The receiver copies a piece once more if it lies across two reads. Few short ones do.
constexpr std::size_t cut_bytes_max = std::size_t{32} << 10U;
constexpr std::size_t cut_bytes_min = 512;  // the first piece has the header, with its pin
constexpr std::size_t kernel_unsent_min = std::size_t{16} << 10U;
constexpr std::size_t entry_overhead = 64;  // so that the limits hold for tiny envelopes, too

}  // namespace

OwnedEnvelope::OwnedEnvelope(const envelope::Frame& frame)
    : flags(frame.flags), hops(frame.hops), pin(frame.pin), body(frame.body) {
    if (body.size() >= FairQueue::large && frame.owner != nullptr && *frame.owner) {
        owner = *frame.owner;
    } else {
        owner = std::make_shared<base::Bytes>(body.begin(), body.end());
        body = *owner;
    }
}

envelope::Frame OwnedEnvelope::frame() const {
    return {.flags = flags, .hops = hops, .pin = pin, .body = body, .owner = &owner};
}

bool FairQueue::has_window_for(std::size_t size) const {
    return !has_shares() && size <= whole_bytes_max && budget_.allows_more(in_flight_bytes_) &&
           in_flight_bytes_ + size <= budget_.bytes();
}

void FairQueue::on_sent_whole(std::size_t size, const terminal::LinkSession& session) {
    in_flight_.push_back({.number = session.sent(), .bytes = size});
    in_flight_bytes_ += size;
}

bool FairQueue::push(const ShareKey& key, const envelope::Frame& frame, std::size_t bytes) {
    Share& share = shares_[key];
    const std::size_t size = share.waiting.emplace_back(frame).size();
    share.bytes += size;
    unsent_bytes_ += size;
    kept_bytes_ += size + entry_overhead;
    sizes_.insert(size);
    return share.bytes > bytes / shares_.size();
}

void FairQueue::forget(const OwnedEnvelope& envelope) {
    kept_bytes_ -= envelope.size() + entry_overhead;
    sizes_.erase(sizes_.find(envelope.size()));
}

// A fast link sends such a rest at once, or else a steady sender would never get back to the bypass.
bool FairQueue::fits_bypass() const {
    return largest() < large && in_flight_bytes_ + unsent_bytes_ <= bypass_.bytes();
}

bool FairQueue::can_send(const terminal::Terminal& carrier) const {
    return has_unsent() && carrier.up() && carrier.pieces_written() &&
           (budget_.allows_more(in_flight_bytes_) || fits_bypass());
}

void FairQueue::send(terminal::Terminal& carrier, terminal::LinkSession& session,
                     std::uint32_t max_frame, std::size_t batch_max, base::Instant now) {
    for (const std::uint8_t lane : std::exchange(lanes_to_cancel_, {})) {
        carrier.send_piece(terminal::piece_header(lane, envelope::piece_cancel),
                           terminal::cancel_body, {}, nullptr, session, now);
    }
    if (!budget_.is_measured() && carrier.round_trip().samples() > 0) {
        budget_.on_answer(carrier.round_trip().least());
    }
    const bool sends_all = fits_bypass();
    const std::size_t batch =
        std::min(sends_all ? bypass_.bytes() : budget_.bytes() / 8, batch_max);
    carrier.set_unsent_limit(std::max(kernel_unsent_min, std::bit_floor(batch)));
    // This ends, because some share can always go on: it has a lane, or finds all of them free.
    for (std::size_t sent = 0;
         has_shares() && sent <= batch && (sends_all || budget_.allows_more(in_flight_bytes_));) {
        auto next = shares_.upper_bound(last_turn_);
        next = next != shares_.end() ? next : shares_.begin();
        last_turn_ = next->first;
        // A turn has as many small envelopes as a piece has room for.
        const std::size_t turn_end = sent + std::min(budget_.piece_bytes(), cut_bytes_max);
        Share& share = next->second;
        std::size_t size = 0;
        do {
            size = send_next(share, carrier, session, max_frame, batch_max, now);
            sent += size;
        } while (size > 0 && !share.waiting.empty() &&
                 sent + share.waiting.front().size() <= turn_end);
        if (next->second.waiting.empty()) {
            shares_.erase(next);
        }
    }
}

// Sends one piece, and returns its size. Returns 0 if the share has to wait.
std::size_t FairQueue::send_next(Share& share, terminal::Terminal& carrier,
                                 terminal::LinkSession& session, std::uint32_t max_frame,
                                 std::size_t batch_max, base::Instant now) {
    OwnedEnvelope& envelope = share.waiting.front();
    const std::size_t piece_max = std::max(
        cut_bytes_min, std::min<std::size_t>(batch_max, max_frame - envelope::least_length));
    const bool is_whole =
        share.sent == 0 &&
        envelope.size() <= std::min({budget_.bytes() / 4, whole_bytes_max, piece_max});
    if (share.sent == 0 && !is_whole && !take_lane(share, max_frame)) {
        return 0;
    }
    const std::size_t size = is_whole ? envelope.size()
                                      : std::min({budget_.piece_bytes(), cut_bytes_max, piece_max,
                                                  envelope.size() - share.sent});
    base::Bytes head;
    if (share.sent == 0) {
        envelope::append_header(
            head, {.flags = envelope.flags, .hops = envelope.hops, .pin = envelope.pin},
            envelope.body.size());
    }
    const std::size_t offset = share.sent + head.size() - (envelope.size() - envelope.body.size());
    carrier.send_piece(terminal::piece_header(is_whole ? terminal::whole_lane : share.lane), head,
                       envelope.body.subspan(offset, size - head.size()), &envelope.owner, session,
                       now);
    if (round_end_ == 0) {
        round_end_ = session.sent();
        budget_.begin_round(in_flight_bytes_, now);
    }
    const std::size_t frame_bytes = envelope::header_size + size;
    in_flight_.push_back({.number = session.sent(), .bytes = frame_bytes, .is_piece = true});
    in_flight_bytes_ += frame_bytes;
    piece_bytes_ += frame_bytes;
    unsent_bytes_ -= size;
    share.bytes -= size;
    share.sent += size;
    if (share.sent == envelope.size()) {
        if (!is_whole) {
            free_lane(share);
        }
        share.sent = 0;
        envelope.last_frame = session.sent();
        unacknowledged_.push_back(std::move(envelope));
        share.waiting.pop_front();
    }
    return size;
}

bool FairQueue::take_lane(Share& share, std::uint32_t max_frame) {
    const std::size_t size = share.waiting.front().size();
    if (begun_bytes_ + size > terminal::Reassembly::bytes_max(max_frame)) {
        return false;
    }
    for (std::size_t lane = terminal::whole_lane + 1; lane < lanes_max; ++lane) {
        if (!used_lanes_[lane]) {
            used_lanes_.set(lane);
            share.lane = static_cast<std::uint8_t>(lane);
            begun_bytes_ += size;
            return true;
        }
    }
    return false;
}

void FairQueue::free_lane(Share& share) {
    used_lanes_.reset(share.lane);
    begun_bytes_ -= share.waiting.front().size();
}

void FairQueue::on_ack(std::uint64_t count, base::Instant now) {
    std::size_t bytes = 0;
    for (; !in_flight_.empty() && in_flight_.front().number <= count; in_flight_.pop_front()) {
        bytes += in_flight_.front().bytes;
        piece_bytes_ -= in_flight_.front().is_piece ? in_flight_.front().bytes : 0;
    }
    if (bytes == 0) {
        return;
    }
    while (!unacknowledged_.empty() && unacknowledged_.front().last_frame <= count) {
        forget(unacknowledged_.front());
        unacknowledged_.pop_front();
    }
    budget_.on_received(bytes, in_flight_bytes_, now);
    in_flight_bytes_ -= bytes;
    acknowledged_bytes_ += bytes;
    if (round_end_ != 0 && count >= round_end_) {
        round_end_ = 0;
        budget_.end_round(in_flight_bytes_, now);
    }
}

void FairQueue::on_new_connection() {
    budget_.cancel_round();
    round_end_ = 0;
}

std::vector<OwnedEnvelope> FairQueue::take(
    const std::function<bool(const OwnedEnvelope&)>& is_wanted) {
    std::vector<OwnedEnvelope> taken;
    for (OwnedEnvelope& envelope : std::exchange(unacknowledged_, {})) {
        if (is_wanted(envelope)) {
            taken.push_back(std::move(envelope));
        } else {
            unacknowledged_.push_back(std::move(envelope));
        }
    }
    for (auto& [key, share] : shares_) {
        std::deque<OwnedEnvelope> staying;
        for (OwnedEnvelope& envelope : share.waiting) {
            if (!is_wanted(envelope)) {
                staying.push_back(std::move(envelope));
                continue;
            }
            std::size_t unsent = envelope.size();
            if (&envelope == &share.waiting.front() && share.sent > 0) {
                unsent -= std::exchange(share.sent, 0);
                lanes_to_cancel_.push_back(share.lane);
                free_lane(share);
            }
            share.bytes -= unsent;
            unsent_bytes_ -= unsent;
            taken.push_back(std::move(envelope));
        }
        share.waiting = std::move(staying);
    }
    std::erase_if(shares_, [](const auto& share) { return share.second.waiting.empty(); });
    for (const OwnedEnvelope& envelope : taken) {
        forget(envelope);
    }
    return taken;
}

void FairQueue::for_each(const std::function<void(base::ByteView)>& visit) const {
    std::ranges::for_each(unacknowledged_, visit, &OwnedEnvelope::body);
    for (const auto& [key, share] : shares_) {
        std::ranges::for_each(share.waiting, visit, &OwnedEnvelope::body);
    }
}

}  // namespace jetway::router
