// Message: one published value, or the news that a value is gone. All stores and queues share it.
// Memory: counts the bytes of all messages, and chooses which ones to evict.
// Shares: chooses among publishers and topics, so that only those who have the most lose messages.
#pragma once

#include <algorithm>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

#include "base/bytes.h"
#include "base/local_ptr.h"
#include "base/time.h"

namespace jetway::router::topics {

// How many messages of a topic were skipped before this one.
using Missed = std::uint64_t;
inline constexpr Missed missed_unknown = std::numeric_limits<Missed>::max();

inline Missed add_missed(Missed a, Missed b) {
    return a > missed_unknown - b ? missed_unknown : a + b;
}

struct Origin {
    std::string machine;
    std::uint64_t incarnation = 0;
    std::string owner;  // of a share of memory: the machine, or a user of this one
};

// The numbers that the source gives a message (docs/protocol.md, "Feeds").
struct Stamp {
    std::uint64_t serial = 0;
    std::uint64_t previous = 0;
    std::uint64_t first = 0;
    std::uint64_t count = 0;  // 0 for a value that was restored after a restart
    std::uint64_t publisher = 0;
};

// A router's serials go on from those of a predecessor that has stopped gracefully, and otherwise from
// a random number above this one. So `first` identifies a count in all incarnations.
inline constexpr std::uint64_t lasting_serial_min = std::uint64_t{1} << 30U;

class Memory;

class Message {
public:
    enum class Use : std::uint8_t {
        watched,  // it is a topic's newest value, and a reader with `latest` has that topic
        current,  // it is the newest value of another topic
        last,     // it says that a value is gone, or it is that value
        history,
    };

    // Without `data`, the value is gone.
    Message(Memory& memory, base::LocalPtr<const Origin> from, const Stamp& numbers,
            std::string_view topic, std::optional<base::ByteView> data);
    Message(const Message&) = delete;
    Message& operator=(const Message&) = delete;
    ~Message();

    std::string_view topic() const { return base::as_text(bytes_).substr(0, topic_size_); }
    base::ByteView data() const { return base::ByteView(bytes_).subspan(topic_size_); }
    bool is_gone() const { return is_gone_; }
    // A hash of its source and topic.
    std::uint64_t key() const;
    // So many bytes count for limits.queue.
    std::size_t size() const { return bytes_.size() + 64; }
    // Lets a connection or a stream send data() without a copy.
    static std::shared_ptr<base::Bytes> owner(const base::LocalPtr<Message>& message) {
        return {std::make_shared<base::LocalPtr<Message>>(message), &message->bytes_};
    }

    // Hints for the processor's cache. The second one reads the fields.
    void prefetch_fields() const;
    void prefetch_bytes() const;

    // A holder adds the bytes of its own entry, and takes them back when it lets go.
    void hold(std::size_t bytes);
    void release(std::size_t bytes);
    void hold_as_current();
    void release_as_current(bool is_last);
    Use use() const {
        return stores_ > 0 ? (is_watched ? Use::watched : Use::current)
               : is_last_  ? Use::last
                           : Use::history;
    }
    // Holders must let go of an evicted message.
    bool is_evicted() const { return memory_ == nullptr; }

    base::LocalPtr<const Origin> origin;
    Stamp stamp;
    bool is_repeat = false;  // a restored value, which counts as no new message
    bool is_watched = true;  // Publications corrects it for its own values before an eviction

private:
    friend class Memory;
    void evict();

    base::Bytes bytes_;  // the topic, and then the data
    Memory* memory_;
    Message* older_;
    Message* newer_ = nullptr;
    std::size_t weight_ = 0;
    std::uint32_t stores_ = 0;
    std::uint16_t topic_size_;
    bool is_gone_;
    bool is_last_;
};

using MessagePtr = base::LocalPtr<Message>;

// A message can be larger than limits.queue, and must not be lost to the small one after it.
inline std::size_t widened_for(std::size_t largest_message, std::size_t bytes_max) {
    return std::max(bytes_max, 3 * largest_message);
}

// Max-min fairness among owners, then among each one's publishers, and then among each one's topics.
class Shares {
public:
    void add(const Message& message, std::size_t bytes);
    std::size_t total() const { return total_; }
    // Call it after all add().
    void limit_to(std::size_t bytes);
    // Call it for the same messages, the oldest first. True if this one must go.
    bool gives_up(const Message& message, std::size_t bytes);

private:
    struct Publisher {
        std::unordered_map<std::size_t, std::size_t> topics;  // bytes, by the topic's hash
        std::size_t bytes = 0;
        std::size_t level = 0;  // what each topic may keep
    };
    struct Owner {
        std::map<std::uint64_t, Publisher> publishers;
        std::size_t bytes = 0;
        std::size_t level = 0;  // what each publisher may keep
    };
    Owner& owner_of(const Message& message);

    std::map<std::string, Owner> owners_;
    base::LocalPtr<const Origin> recent_origin_;
    Owner* recent_owner_ = nullptr;
    std::size_t total_ = 0;
    std::size_t limit_ = 0;
};

class Memory {
public:
    Memory() = default;
    Memory(const Memory&) = delete;
    Memory& operator=(const Memory&) = delete;
    ~Memory();

    std::size_t used() const { return used_; }
    // True if evict() would take current values.
    bool has_too_many_values(std::size_t limit) const;
    // Marks messages as evicted, until an eighth of the limit is free. Current values may keep three
    // quarters, and unwatched ones give way to watched ones until they have an eighth. This visits
    // every message, and the free eighth makes that rare.
    void evict(std::size_t limit);

private:
    friend class Message;
    std::size_t limit_use(Message::Use use, Shares& shares, std::size_t bytes);

    base::Bytes spare_;  // the emptied bytes of the last message that has ended
    Message* oldest_ = nullptr;
    Message* newest_ = nullptr;
    std::size_t used_ = 0;
    std::size_t used_by_current_ = 0;
};

}  // namespace jetway::router::topics
