// The envelopes that were written, until the router has confirmed them (docs/protocol.md, "Client sessions").
#pragma once

#include <cstdint>
#include <deque>
#include <utility>

#include "jetway/detail/call.h"

namespace jetway::detail {

class Unconfirmed {
public:
    struct Kept {
        std::uint64_t number =
            0;                 // on its connection, from 1. A batch has that of its last message
        std::uint64_t id = 0;  // of its call
        Call call;
    };

    void add(Kept&& kept) {
        count(kept, true);
        kept_.push_back(std::move(kept));
        while (bytes_ > bytes_max && kept_.size() > 1) {
            drop_oldest();
        }
    }

    // The router has taken the envelopes up to this number.
    void confirm(std::uint64_t number) {
        while (!kept_.empty() && kept_.front().number <= number) {
            drop_oldest();
        }
    }

    std::deque<Kept> take_all() {
        bytes_ = one_way_ = 0;
        return std::exchange(kept_, {});
    }

    // True if it has answers or one-way envelopes, whose loss nobody here would notice.
    bool has_one_way() const { return one_way_ > 0; }

private:
    static constexpr std::size_t bytes_max = std::size_t{32} << 20U;

    void count(const Kept& kept, bool is_added) {
        const std::size_t size = sizeof kept + kept.call.rest.size();
        const std::size_t one_way = kept.call.asks() ? 0 : 1;
        bytes_ = is_added ? bytes_ + size : bytes_ - size;
        one_way_ = is_added ? one_way_ + one_way : one_way_ - one_way;
    }
    void drop_oldest() {
        count(kept_.front(), false);
        kept_.pop_front();
    }

    std::deque<Kept> kept_;
    std::size_t bytes_ = 0;
    std::size_t one_way_ = 0;
};

}  // namespace jetway::detail
