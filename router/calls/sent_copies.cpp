#include "router/calls/sent_copies.h"

#include <algorithm>
#include <cstring>

#include "envelope/digest.h"

namespace jetway::router {

namespace {

// Blocks grow with the traffic, so a single copy takes little memory.
constexpr std::size_t copy_block_min = std::size_t{1} << 10U;
constexpr std::size_t copy_block_max = std::size_t{64} << 10U;

envelope::RequestKey request_of(const envelope::EnvelopeView& view) {
    return {view.answer_to(), view.answer_id()};
}

}  // namespace

SentCopies::State SentCopies::State::of(const Transit& transit) {
    return {transit.arrived, transit.expires, transit.from, transit.origin,
            transit.trust,   transit.flags,   transit.hops, transit.is_protected};
}

std::uint64_t SentCopies::fingerprint_of(const envelope::EnvelopeView& view) {
    return envelope::first_of_sha256(view.data) +
           envelope::first_of_sha256(base::as_bytes(view.source));
}

void SentCopies::add(const State& state, std::string_view machine, base::ByteView head,
                     base::ByteView rest, std::size_t bytes_max, base::Instant now) {
    const Record record{state, now, static_cast<std::uint32_t>(machine.size()),
                        static_cast<std::uint32_t>(head.size() + rest.size())};
    const std::size_t size = sizeof record + machine.size() + record.body_size;
    if (blocks_.empty() || blocks_.back().bytes.capacity() - blocks_.back().bytes.size() < size) {
        expire(now);
        const std::size_t usual = std::min({bytes_, bytes_max / 8, copy_block_max});
        blocks_.emplace_back().bytes.reserve(std::max({size, usual, copy_block_min}));
        bytes_ += blocks_.back().bytes.capacity();
        while (bytes_ > bytes_max && blocks_.size() > 1) {
            drop_oldest();
        }
    }
    Block& block = blocks_.back();
    block.expires = now + lifetime;
    const base::ByteView fixed(reinterpret_cast<const std::uint8_t*>(&record), sizeof record);
    for (const base::ByteView part : {fixed, base::as_bytes(machine), head, rest}) {
        block.bytes.insert(block.bytes.end(), part.begin(), part.end());
    }
}

SentCopies::Copy SentCopies::copy_at(const Block& block, std::size_t offset) {
    Copy copy;
    std::memcpy(&copy.record, block.bytes.data() + offset, sizeof(Record));
    const base::ByteView after = base::ByteView(block.bytes).subspan(offset + sizeof(Record));
    copy.machine = base::as_text(after.first(copy.record.machine_size));
    copy.body = after.subspan(copy.record.machine_size, copy.record.body_size);
    envelope::read_envelope(copy.body, copy.view);
    return copy;
}

void SentCopies::complete_index(Block& block) {
    while (block.indexed < block.bytes.size()) {
        const Copy copy = copy_at(block, block.indexed);
        block.offsets.emplace(request_of(copy.view).hash() + fingerprint_of(copy.view),
                              block.indexed);
        block.indexed += sizeof(Record) + copy.machine.size() + copy.body.size();
    }
}

std::optional<WaitingQueue::Entry> SentCopies::take(const Wanted& wanted) {
    for (auto block = blocks_.rbegin(); block != blocks_.rend(); ++block) {
        complete_index(*block);
        const auto [first, end] =
            block->offsets.equal_range(wanted.request.hash() + wanted.fingerprint);
        for (auto one = first; one != end; ++one) {
            const Copy copy = copy_at(*block, one->second);
            const State& state = copy.record.state;
            if (copy.machine != wanted.machine || request_of(copy.view) != wanted.request ||
                (!wanted.destination.empty() && copy.view.destination != wanted.destination) ||
                (state.is_protected && !wanted.may_be_protected)) {
                continue;
            }
            block->offsets.erase(one);
            auto body = std::make_shared<base::Bytes>(copy.body.begin(), copy.body.end());
            const Transit transit{.origin = state.origin,
                                  .from = state.from,
                                  .flags = state.flags,
                                  .hops = state.hops,
                                  .pin = {},
                                  .body = *body,
                                  .view = {},
                                  .arrived = state.arrived,
                                  .expires = state.expires,
                                  .trust = state.trust,
                                  .is_protected = state.is_protected,
                                  .has_left = true};
            return WaitingQueue::Entry{transit, {}, std::move(body), copy.record.sent};
        }
    }
    return std::nullopt;
}

void SentCopies::expire(base::Instant now) {
    while (!blocks_.empty() && blocks_.front().expires <= now) {
        drop_oldest();
    }
}

void SentCopies::drop_oldest() {
    bytes_ -= blocks_.front().bytes.capacity();
    blocks_.pop_front();
}

}  // namespace jetway::router
