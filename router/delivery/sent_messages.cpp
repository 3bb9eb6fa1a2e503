#include "router/delivery/sent_messages.h"

namespace jetway::router {

namespace {
constexpr std::size_t sent_block_size_max = std::size_t{64} << 10U;
constexpr std::size_t sent_block_overhead = 160;
}  // namespace

SentMessages::Block& SentMessages::open_block(std::shared_ptr<base::Bytes> data) {
    bytes_ += sent_block_overhead + (data != nullptr ? data->capacity() : 0);
    return blocks_
        .emplace_hint(blocks_.end(), next_, Block{.data = std::move(data), .records = {}})
        ->second;
}

void SentMessages::add_record(Block& block, const KeptMessage& message, std::size_t size) {
    const std::size_t end = block.data != nullptr ? block.data->size() : size;
    block.records.push_back(
        {message, static_cast<std::uint32_t>(end - size), static_cast<std::uint32_t>(size)});
    ++block.unsettled;
    ++unsettled_;
    ++next_;
    bytes_ += sizeof(Record);
}

// A block never grows, so views into it stay valid. Each is twice as large as the one that was full.
void SentMessages::add(const KeptMessage& message, base::ByteView head, base::ByteView rest) {
    const std::size_t size = head.size() + rest.size();
    if (tail_ == nullptr || tail_->data->size() + size > tail_->data->capacity()) {
        block_size_ = tail_ != nullptr ? 2 * block_size_ : block_size_ / 2;
        block_size_ = std::max(std::min(block_size_, sent_block_size_max), size);
        auto data = std::make_shared<base::Bytes>();
        data->reserve(block_size_);
        tail_ = &open_block(std::move(data));
        tail_->records.reserve(block_size_ / size);
    }
    base::append(*tail_->data, head);
    base::append(*tail_->data, rest);
    add_record(*tail_, message, size);
}

void SentMessages::add_shared(const KeptMessage& message, std::shared_ptr<base::Bytes> owner,
                              std::size_t body_size) {
    constexpr std::size_t bare_records_max = 256;
    tail_ = nullptr;
    auto last = blocks_.rbegin();
    const bool joins = owner == nullptr && last != blocks_.rend() && last->second.data == nullptr &&
                       last->first + last->second.records.size() == next_ &&
                       last->second.records.size() < bare_records_max;
    add_record(joins ? last->second : open_block(std::move(owner)), message, body_size);
}

SentMessages::Blocks::iterator SentMessages::block_from(std::uint64_t number) {
    const auto after =
        blocks_.upper_bound(static_cast<FlowNumber>(std::min<std::uint64_t>(number, UINT32_MAX)));
    return after == blocks_.begin() ? after : std::prev(after);
}

SentMessages::Blocks::iterator SentMessages::erase(Blocks::iterator block) {
    const auto& [data, records, unsettled] = block->second;
    bytes_ -= sent_block_overhead + (data != nullptr ? data->capacity() : 0) +
              records.size() * sizeof(Record);
    tail_ = tail_ == &block->second ? nullptr : tail_;
    return blocks_.erase(block);
}

FlowNumber SentMessages::first_from(FlowNumber number) const {
    auto one = blocks_.upper_bound(number);
    for (one = one == blocks_.begin() ? one : std::prev(one); one != blocks_.end(); ++one) {
        const std::vector<Record>& records = one->second.records;
        for (std::size_t i = number - std::min(number, one->first); i < records.size(); ++i) {
            if (!records[i].is_settled) {
                return one->first + static_cast<FlowNumber>(i);
            }
        }
    }
    return next_;
}

SentMessages::Copy SentMessages::at(FlowNumber number) const {
    const auto& [first, block] = *std::prev(blocks_.upper_bound(number));
    return block.copy_of(block.records[number - first]);
}

bool SentMessages::drop_oldest_data(FlowNumber received) {
    const auto oldest = blocks_.lower_bound(has_data_from_);
    if (oldest == blocks_.end() || oldest->first + oldest->second.records.size() > received + 1U) {
        return false;
    }
    Block& block = oldest->second;
    has_data_from_ = oldest->first + 1;
    bytes_ -= block.data != nullptr ? block.data->capacity() : 0;
    block.data = nullptr;
    tail_ = tail_ == &block ? nullptr : tail_;
    return true;
}

}  // namespace jetway::router
