// Window: the first messages of a queue, which are in memory. All others are only on the disk.
#pragma once

#include <deque>

#include "router/outbox/format.h"

namespace jetway::router::outbox {

class Window {
public:
    static constexpr std::size_t count_max = 8'192;

    struct Message {
        enum class State : std::uint8_t { waits, under_way, gone };

        Serial serial = 0;
        std::size_t size = 0;  // of its row
        Letter letter{};
        State state = State::waits;
        bool lacks_data = false;
    };

    explicit Window(Serial first) : read_from_(first) {}

    // The first message from this serial on that isn't gone, or null.
    Message* from(Serial serial);
    Message* find(Serial serial);
    const Message* front() const { return all_.empty() ? nullptr : &all_.front(); }
    // No earlier message is here, or still to be read.
    Serial first() const { return all_.empty() ? read_from_ : all_.front().serial; }
    Serial read_from() const { return read_from_; }
    std::size_t size() const { return all_.size(); }
    std::size_t under_way() const { return under_way_; }

    // What to read next, if at least half of the room is free.
    std::optional<Read> next_read(const QueueRecord& queue, std::size_t bytes_max) const;
    void add(const Read& read, std::vector<Row> rows);
    void begin(Message& message);
    void remove(Message& message);
    // Forgets all messages, so that they are read again.
    void reset(Serial first) { *this = Window(first); }
    // For a queue that waits: keeps only what the choice of a way needs of the first message.
    void shrink();

private:
    std::deque<Message> all_;
    Serial read_from_;
    std::size_t bytes_ = 0;
    std::size_t under_way_ = 0;
};

}  // namespace jetway::router::outbox
