#include "router/topics/message.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

namespace jetway::router::topics {

namespace {

constexpr std::size_t allocation_overhead = 48;
constexpr std::size_t spare_bytes_max = 16U << 10U;
constexpr std::size_t value_entry_bytes = 80;

// The most that each one may keep, so that the sum is within `limit`.
std::size_t fair_level(const auto& holders, const auto& bytes_of, std::size_t limit) {
    std::vector<std::size_t> amounts;
    amounts.reserve(holders.size());
    for (const auto& [key, holder] : holders) {
        amounts.push_back(bytes_of(holder));
    }
    std::ranges::sort(amounts);
    for (std::size_t i = 0; i < amounts.size(); ++i) {
        if (const std::size_t level = limit / (amounts.size() - i); amounts[i] > level) {
            return level;
        }
        limit -= amounts[i];
    }
    return SIZE_MAX;
}

// It includes the counters that malloc and shared_ptr keep beside the block.
[[gnu::always_inline]] inline void prefetch(const void* block, std::size_t size) {
    constexpr std::size_t cache_line = 64;
    constexpr std::size_t margin = 24;
    constexpr std::size_t prefetched_max = 2'048;
    const std::uintptr_t begin = reinterpret_cast<std::uintptr_t>(block) - margin;
    const std::uintptr_t end = begin + std::min(size, prefetched_max) + 2 * margin;
    for (std::uintptr_t at = begin - begin % cache_line; at < end; at += cache_line) {
        // NOLINTNEXTLINE(performance-no-int-to-ptr): a pointer must not leave its block
        __builtin_prefetch(reinterpret_cast<const void*>(at), 1);
    }
}

}  // namespace

[[gnu::flatten]] Message::Message(Memory& memory, base::LocalPtr<const Origin> from,
                                  const Stamp& numbers, std::string_view topic,
                                  std::optional<base::ByteView> data)
    : origin(std::move(from)),
      stamp(numbers),
      is_repeat(numbers.count == 0),
      memory_(&memory),
      older_(memory.newest_),
      topic_size_(static_cast<std::uint16_t>(topic.size())),
      is_gone_(!data),
      is_last_(!data) {
    const base::ByteView rest = data.value_or(base::ByteView());
    if (const std::size_t size = topic.size() + rest.size(); memory.spare_.capacity() == size) {
        bytes_.swap(memory.spare_);
    } else {
        bytes_.reserve(size);
    }
    base::append(bytes_, base::as_bytes(topic));
    base::append(bytes_, rest);
    (older_ != nullptr ? older_->newer_ : memory.oldest_) = this;
    memory.newest_ = this;
    hold(sizeof(Message) + allocation_overhead + bytes_.size());
}

// A full log drops one message for each new one, which often has the same size.
Message::~Message() {
    if (memory_ != nullptr && bytes_.size() <= spare_bytes_max) {
        bytes_.clear();
        bytes_.swap(memory_->spare_);
    }
    evict();
}

std::uint64_t Message::key() const {
    const std::hash<std::string_view> hash;
    return hash(topic()) + 31 * hash(origin->machine);
}

void Message::prefetch_fields() const {
    prefetch(this, sizeof(Message));
}

void Message::prefetch_bytes() const {
    prefetch(bytes_.data(), bytes_.size());
}

void Message::hold(std::size_t bytes) {
    if (memory_ != nullptr) {
        weight_ += bytes;
        memory_->used_ += bytes;
        memory_->used_by_current_ += stores_ > 0 ? bytes : 0;
    }
}

void Message::release(std::size_t bytes) {
    if (memory_ != nullptr) {
        weight_ -= bytes;
        memory_->used_ -= bytes;
        memory_->used_by_current_ -= stores_ > 0 ? bytes : 0;
    }
}

void Message::hold_as_current() {
    if (++stores_ == 1 && memory_ != nullptr) {
        memory_->used_by_current_ += weight_;
    }
    hold(value_entry_bytes);
}

void Message::release_as_current(bool is_last) {
    if (--stores_ == 0 && memory_ != nullptr) {
        memory_->used_by_current_ -= weight_;
    }
    is_last_ = is_last_ || is_last;
    release(value_entry_bytes);
}

void Message::evict() {
    if (memory_ != nullptr) {
        release(weight_);
        (older_ != nullptr ? older_->newer_ : memory_->oldest_) = newer_;
        (newer_ != nullptr ? newer_->older_ : memory_->newest_) = older_;
        memory_ = nullptr;
    }
}

Shares::Owner& Shares::owner_of(const Message& message) {
    if (recent_origin_ != message.origin) {
        recent_origin_ = message.origin;
        recent_owner_ = &owners_[message.origin->owner];
    }
    return *recent_owner_;
}

void Shares::add(const Message& message, std::size_t bytes) {
    Owner& owner = owner_of(message);
    Publisher& publisher = owner.publishers[message.stamp.publisher];
    publisher.topics[std::hash<std::string_view>()(message.topic())] += bytes;
    publisher.bytes += bytes;
    owner.bytes += bytes;
    total_ += bytes;
}

void Shares::limit_to(std::size_t bytes) {
    limit_ = bytes;
    const auto bytes_of = [](const auto& one) { return one.bytes; };
    const std::size_t level = fair_level(owners_, bytes_of, bytes);
    for (auto& [name, owner] : owners_) {
        owner.level = fair_level(owner.publishers, bytes_of, level);
        for (auto& [number, publisher] : owner.publishers) {
            publisher.level = fair_level(publisher.topics, std::identity(), owner.level);
        }
    }
}

bool Shares::gives_up(const Message& message, std::size_t bytes) {
    if (total_ <= limit_) {
        return false;
    }
    Owner& owner = owner_of(message);
    Publisher& publisher = owner.publishers[message.stamp.publisher];
    std::size_t& kept = publisher.topics[std::hash<std::string_view>()(message.topic())];
    if (publisher.bytes <= owner.level || kept <= publisher.level) {
        return false;
    }
    kept -= bytes;
    publisher.bytes -= bytes;
    total_ -= bytes;
    return true;
}

// A connection's output may outlive this object, and still have a message.
Memory::~Memory() {
    while (oldest_ != nullptr) {
        oldest_->evict();
    }
}

// Returns the bytes that are left for that use.
std::size_t Memory::limit_use(Message::Use use, Shares& shares, std::size_t bytes) {
    std::size_t left = shares.total();
    shares.limit_to(bytes);
    for (Message* one = oldest_; one != nullptr && left > bytes; one = one->newer_) {
        if (one->use() == use && shares.gives_up(*one, one->weight_)) {
            left -= one->weight_;
            one->evict();
        }
    }
    return left;
}

bool Memory::has_too_many_values(std::size_t limit) const {
    return used_by_current_ > limit / 4 * 3;
}

void Memory::evict(std::size_t limit) {
    using Use = Message::Use;
    std::map<Use, Shares> shares;
    for (const Message* one = oldest_; one != nullptr; one = one->newer_) {
        shares[one->use()].add(*one, one->weight_);
    }
    const auto keep = [&](Use use, std::size_t bytes) {
        return limit_use(use, shares[use], bytes);
    };
    const std::size_t for_values = limit / 4 * 3;
    const std::size_t unwatched = keep(
        Use::current, for_values - std::min(shares[Use::watched].total(), for_values - limit / 8));
    std::size_t room = limit / 8 * 7 - unwatched - keep(Use::watched, for_values - unwatched);
    room -= keep(Use::last, room - limit / 16);
    keep(Use::history, room);
}

}  // namespace jetway::router::topics
