// SentMessages: the copies of one flow's messages, from their sending until their fate is known.
//
// Small messages share blocks, so that a copy costs no allocation. A block is freed when all its
// messages are settled.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <vector>

#include "base/time.h"
#include "envelope/flow.h"
#include "router/transit/report_to.h"

namespace jetway::router {

using envelope::FlowId;
using envelope::FlowNumber;

// A message that its first router keeps.
struct KeptMessage {
    std::uint64_t order = 0;
    ReportTo report_to{};
    std::uint8_t flags = 0;
    std::uint8_t hops = 0;
    std::uint8_t reruns = 0;
    std::uint8_t releases = 0;
    base::Instant since{};  // when its flow took it
};

class SentMessages {
public:
    // It is valid until its message is settled. `owner` is null if the data was dropped.
    struct Copy {
        const KeptMessage& message;
        base::ByteView body;
        const std::shared_ptr<base::Bytes>& owner;
    };

    FlowNumber next() const { return next_; }
    bool empty() const { return unsettled_ == 0; }
    std::size_t size() const { return unsettled_; }
    std::size_t bytes() const { return bytes_; }

    // Copies a message whose body is `head` and then `rest`.
    void add(const KeptMessage& message, base::ByteView head, base::ByteView rest);
    // Keeps `owner` instead, which has the body at its end. A null `owner` keeps no data.
    void add_shared(const KeptMessage& message, std::shared_ptr<base::Bytes> owner,
                    std::size_t body_size);
    // For a flow that is taken over: the messages before this one are settled.
    void skip_to(FlowNumber number) {
        tail_ = nullptr;
        next_ = std::max(next_, number);
    }

    // The first unsettled message that isn't before `number`, or next().
    FlowNumber first_from(FlowNumber number) const;
    // The first unsettled message from which on none has lost its data, or next().
    FlowNumber first_with_data() const {
        const auto block = blocks_.lower_bound(has_data_from_);
        return block != blocks_.end() ? first_from(block->first) : next_;
    }
    // The message must be unsettled.
    Copy at(FlowNumber number) const;

    // Calls visit(copy) for each unsettled message from `first` to before `end`, and forgets it.
    // `visit` must not use this object.
    template <typename Visit>
    void settle(std::uint64_t first, std::uint64_t end, const Visit& visit) {
        auto one = block_from(first);
        while (one != blocks_.end() && one->first < end) {
            Block& block = one->second;
            const std::size_t stop =
                std::min<std::uint64_t>(end - one->first, block.records.size());
            for (std::size_t i = first - std::min<std::uint64_t>(first, one->first); i < stop;
                 ++i) {
                if (Record& record = block.records[i]; !record.is_settled) {
                    record.is_settled = true;
                    --block.unsettled;
                    --unsettled_;
                    visit(block.copy_of(record));
                }
            }
            one = block.unsettled == 0 ? erase(one) : std::next(one);
        }
    }

    // Frees the data of the oldest block whose messages are all up to `received`. Returns false if
    // there is none.
    bool drop_oldest_data(FlowNumber received);

private:
    struct Record {
        KeptMessage message;
        std::uint32_t begin = 0;
        std::uint32_t size = 0;
        bool is_settled = false;
    };
    struct Block {
        std::shared_ptr<base::Bytes> data;
        std::vector<Record> records;
        std::size_t unsettled = 0;

        Copy copy_of(const Record& record) const {
            return {record.message,
                    data != nullptr ? base::ByteView(*data).subspan(record.begin, record.size)
                                    : base::ByteView(),
                    data};
        }
    };
    using Blocks = std::map<FlowNumber, Block>;  // by the number of the first message

    Block& open_block(std::shared_ptr<base::Bytes> data);
    void add_record(Block& block, const KeptMessage& message, std::size_t size);
    Blocks::iterator block_from(std::uint64_t number);
    Blocks::iterator erase(Blocks::iterator block);

    Blocks blocks_;
    Block* tail_ = nullptr;  // the block that takes the next small message
    std::size_t block_size_ = 0;
    FlowNumber next_ = 1;
    FlowNumber has_data_from_ = 1;
    std::size_t unsettled_ = 0;
    std::size_t bytes_ = 0;
};

}  // namespace jetway::router
