// FairQueue: lets envelopes take turns on a link, in pieces (docs/protocol.md, "PIECE").
//
//     fits into its window ───────────────────────────────────────┐
//     otherwise ──► its share ──► a piece of each share in turn ────┴──► session and connection
//
// The window is the Budget that streams use. It keeps the link busy and the queue before it short,
// also where that queue lies in a proxy. So a small envelope waits for a few round trips at most.
// Small envelopes have a wider window of their own, the BypassWindow.
//
// Promises: the envelopes of a share leave in order. An envelope is kept until its last piece is
// acknowledged. The peer's limit for unfinished frames is never exceeded.
// Left to Transmitter: limiting the memory, and passing small envelopes by.
#pragma once

#include <algorithm>
#include <bitset>
#include <compare>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "router/links/bypass_window.h"
#include "router/streams/budget.h"
#include "terminal/terminal.h"

namespace jetway::router {

// The envelopes that must stay in order. Both members are hashes: a collision only joins two shares.
struct ShareKey {
    std::size_t sender = 0;  // with the machine that it sends to
    std::size_t service = 0;

    friend auto operator<=>(const ShareKey&, const ShareKey&) = default;
};

// An ENVELOPE frame that owns its bytes.
struct OwnedEnvelope {
    // Shares a large body, and copies a small one.
    explicit OwnedEnvelope(const envelope::Frame& frame);
    envelope::Frame frame() const;
    std::size_t size() const { return envelope::header_size + pin.size() + body.size(); }

    std::uint8_t flags;
    std::uint8_t hops;
    std::string pin;
    base::ByteView body;
    std::shared_ptr<base::Bytes> owner;
    std::uint64_t last_frame = 0;  // its number in the session; 0 until all of it is sent
};

class FairQueue {
public:
    // Shorter envelopes wait here only behind earlier ones of their share, or if the bypass is full.
    static constexpr std::size_t large = terminal::OutputQueue::large;

    bool has_shares() const { return !shares_.empty(); }
    // True if an envelope of this share has to wait behind another one.
    bool has_earlier(const ShareKey& key) const { return shares_.contains(key); }
    bool may_bypass(const terminal::LinkSession& session) const {
        return session.kept_bytes() <= bypass_.bytes() + in_flight_bytes_ || !session.has_pieces();
    }
    BypassWindow& bypass() { return bypass_; }
    // True if a large envelope may go at once, and whole. Then call on_sent_whole().
    bool has_window_for(std::size_t size) const;
    void on_sent_whole(std::size_t size, const terminal::LinkSession& session);
    // Returns true if the share now has more than its share of `bytes`.
    bool push(const ShareKey& key, const envelope::Frame& frame, std::size_t bytes);

    bool has_unsent() const { return has_shares() || !lanes_to_cancel_.empty(); }
    bool can_send(const terminal::Terminal& carrier) const;
    // Needs can_send(). Queues about `batch_max` bytes at most.
    void send(terminal::Terminal& carrier, terminal::LinkSession& session, std::uint32_t max_frame,
              std::size_t batch_max, base::Instant now);
    void on_ack(std::uint64_t count, base::Instant now);
    // The neighbour's ACKs wait behind what it sends.
    void on_reverse_traffic(std::size_t bytes) { budget_.on_reverse_traffic(bytes); }
    void on_new_connection();

    // Removes and returns the envelopes for which `is_wanted` is true, those of a share in order.
    using Filter = std::function<bool(const envelope::Frame&)>;
    std::vector<OwnedEnvelope> take(const std::function<bool(const OwnedEnvelope&)>& is_wanted);
    // True if `is_wanted` is true for the next envelope of some share.
    bool has_share(const Filter& is_wanted) const {
        return std::ranges::any_of(shares_, [&](const auto& one) {
            return is_wanted(one.second.waiting.front().frame());
        });
    }

    // Visits the body of each envelope that the neighbour has not yet acknowledged.
    void for_each(const std::function<void(base::ByteView)>& visit) const;

    std::size_t envelopes() const { return sizes_.size(); }
    std::size_t largest() const { return sizes_.empty() ? 0 : *sizes_.rbegin(); }
    std::size_t kept_bytes() const { return kept_bytes_; }
    std::size_t unsent_bytes() const { return unsent_bytes_; }
    std::uint64_t acknowledged_bytes() const { return acknowledged_bytes_; }
    // The session counts these bytes as kept, too.
    std::size_t piece_bytes() const { return piece_bytes_; }

private:
    static constexpr std::size_t lanes_max = 64;

    struct Share {
        std::deque<OwnedEnvelope> waiting;
        std::size_t bytes = 0;
        std::size_t sent = 0;   // of the first envelope
        std::uint8_t lane = 0;  // if `sent` is above 0
    };
    // A frame that takes a part of the window.
    struct InFlight {
        std::uint64_t number = 0;
        std::size_t bytes = 0;
        bool is_piece = false;
    };

    bool fits_bypass() const;
    std::size_t send_next(Share& share, terminal::Terminal& carrier, terminal::LinkSession& session,
                          std::uint32_t max_frame, std::size_t batch_max, base::Instant now);
    bool take_lane(Share& share, std::uint32_t max_frame);
    void free_lane(Share& share);
    void forget(const OwnedEnvelope& envelope);

    std::map<ShareKey, Share> shares_;
    ShareKey last_turn_;
    std::bitset<lanes_max> used_lanes_;
    std::vector<std::uint8_t> lanes_to_cancel_;
    std::size_t begun_bytes_ = 0;  // the sizes of the envelopes that have a lane
    std::deque<OwnedEnvelope> unacknowledged_;
    std::multiset<std::size_t> sizes_;
    std::size_t kept_bytes_ = 0;
    std::size_t unsent_bytes_ = 0;

    streams::Budget budget_;
    BypassWindow bypass_;
    std::uint64_t acknowledged_bytes_ = 0;
    std::deque<InFlight> in_flight_;
    std::size_t in_flight_bytes_ = 0;
    std::size_t piece_bytes_ = 0;
    std::uint64_t round_end_ = 0;  // the frame whose ACK ends the budget's round, or 0
};

}  // namespace jetway::router
