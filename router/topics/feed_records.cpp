#include "router/topics/feed_records.h"

#include <algorithm>
#include <array>

#include "envelope/cursor.h"
#include "envelope/frame.h"
#include "envelope/packer.h"

namespace jetway::router::topics {

namespace {

// Every message is written with this. Packer would grow the vector for each number.
class HeadWriter {
public:
    // It leaves room for so many bytes at the front.
    explicit HeadWriter(std::size_t room = 0) : size_(room) {}

    std::uint8_t* front() { return buffer_.data(); }
    void write(const char* bytes, std::size_t size) {
        std::memcpy(buffer_.data() + size_, bytes, size);
        size_ += size;
    }
    // The usual forms of a message's numbers are written inline.
    void number(std::uint64_t value) {
        if (value < 0x80) {
            buffer_[size_++] = static_cast<std::uint8_t>(value);
        } else if (value > UINT16_MAX && value <= UINT32_MAX) {
            buffer_[size_] = 0xce;
            base::write_be(&buffer_[size_ + 1], static_cast<std::uint32_t>(value));
            size_ += 5;
        } else {
            pack.pack_uint64(value);
        }
    }
    void missed(Missed count) {
        count == missed_unknown ? static_cast<void>(pack.pack_nil()) : number(count);
    }
    void text(std::string_view text) {
        const auto size = static_cast<std::uint32_t>(std::min<std::size_t>(text.size(), 1'024));
        pack.pack_str(size);
        if (size > 0) {
            pack.pack_str_body(&text.front(), size);
        }
    }
    void data(std::optional<base::ByteView> bytes) {
        bytes ? pack.pack_bin(static_cast<std::uint32_t>(bytes->size())) : pack.pack_nil();
    }
    base::ByteView written() const { return {buffer_.data(), size_}; }

    msgpack::packer<HeadWriter> pack{*this};

private:
    std::array<std::uint8_t, envelope::header_size + record_head_max> buffer_;
    std::size_t size_;
};

// A message has eight numbers, so their usual forms are read inline.
inline bool read_number(envelope::Cursor& from, std::uint64_t& number) {
    const base::ByteView rest = from.rest();
    if (!rest.empty() && rest[0] < 0x80) {
        number = rest[0];
        from = envelope::Cursor(rest.subspan(1));
    } else if (rest.size() >= 5 && rest[0] == 0xce) {
        number = base::read_be<std::uint32_t>(&rest[1]);
        from = envelope::Cursor(rest.subspan(5));
    } else {
        return from.read_unsigned(number);
    }
    return true;
}

bool read_message_record(envelope::Cursor& from, Record& record) {
    std::uint32_t numbers = 0;
    if (!from.read_array(numbers) || numbers % 2 != 0 || numbers > 2 * targets_max) {
        return false;
    }
    record.targets.assign(numbers / 2, {0, missed_unknown});
    for (Record::Target& target : record.targets) {
        if (!read_number(from, target.want) ||
            !(read_number(from, target.missed) || from.read_nil())) {
            return false;
        }
    }
    Stamp& stamp = record.stamp;
    const auto read_data = [&] {
        if (!from.read_binary(record.data.emplace())) {
            record.data.reset();
        }
        return record.data || from.read_nil();
    };
    return read_number(from, stamp.serial) && read_number(from, stamp.previous) &&
           read_number(from, stamp.first) && read_number(from, stamp.count) &&
           read_number(from, stamp.publisher) && from.read_text(record.topic) && stamp.serial > 0 &&
           read_data();
}

}  // namespace

[[gnu::flatten]] bool read_record(base::ByteView body, Record& record) {
    using Verb = Record::Verb;
    envelope::Cursor from(body);
    std::uint32_t size = 0;
    std::uint64_t verb = 0;
    if (!from.read_array(size) || !read_number(from, verb)) {
        return false;
    }
    record.verb = static_cast<Verb>(std::min(verb, static_cast<std::uint64_t>(Verb::unknown)));
    switch (record.verb) {
        case Verb::want:
            return from.read_unsigned(record.want) && from.read_text(record.source) &&
                   from.read_unsigned(record.incarnation) && from.read_text(record.topic) &&
                   from.read_unsigned(record.number) && from.read_unsigned(record.age_ms) &&
                   (size < 8 || from.read_unsigned(record.max_frame));
        case Verb::cancel:
            return from.read_unsigned(record.want);
        case Verb::message:
            return read_message_record(from, record);
        case Verb::horizon:
        case Verb::dropped:
            return from.read_unsigned(record.want) && from.read_unsigned(record.number);
        case Verb::refusal:
            return from.read_unsigned(record.want) && from.read_text(record.code) &&
                   from.read_text(record.why);
        default:
            return true;
    }
}

[[gnu::flatten]] void append_record(base::Bytes& to, const Record& record) {
    using Verb = Record::Verb;
    constexpr std::array<std::uint32_t, 7> sizes = {8, 2, 9, 3, 3, 4, 2};
    HeadWriter head(envelope::header_size);
    const auto verb = static_cast<std::uint8_t>(record.verb);
    head.pack.pack_array(sizes[verb]).pack_uint8(verb);
    if (record.verb == Verb::message) {
        head.pack.pack_array(static_cast<std::uint32_t>(2 * record.targets.size()));
        for (const Record::Target& target : record.targets) {
            head.number(target.want);
            head.missed(target.missed);
        }
        const Stamp& stamp = record.stamp;
        for (const std::uint64_t number :
             {stamp.serial, stamp.previous, stamp.first, stamp.count, stamp.publisher}) {
            head.number(number);
        }
        head.text(record.topic);
        head.data(record.data);
    } else {
        head.pack.pack_uint64(record.want);
    }
    if (record.verb == Verb::want) {
        head.text(record.source);
        head.pack.pack_uint64(record.incarnation);
        head.text(record.topic);
        head.pack.pack_uint64(record.number).pack_uint64(record.age_ms);
        head.pack.pack_uint64(record.max_frame);
    } else if (record.verb == Verb::horizon || record.verb == Verb::dropped) {
        head.pack.pack_uint64(record.number);
    } else if (record.verb == Verb::refusal) {
        head.text(record.code);
        head.text(record.why);
    }
    const std::size_t size = head.written().size() + (record.data ? record.data->size() : 0);
    envelope::write_header(head.front(), {.kind = envelope::Kind::topic, .pin = {}},
                           size - envelope::header_size);
    base::append(to, head.written());
}

[[gnu::flatten]] void append_for_client(base::Bytes& to, std::string_view topic, Missed missed,
                                        std::optional<base::ByteView> data) {
    HeadWriter head;
    head.pack.pack_array(3);
    head.text(topic);
    head.missed(missed);
    head.data(data);
    base::append(to, head.written());
}

base::Instant time_before(base::Instant now, std::uint64_t age_ms) {
    constexpr std::uint64_t age_ms_max = std::uint64_t{1} << 38U;  // more could overflow
    return now - std::chrono::milliseconds(std::min(age_ms, age_ms_max));
}

}  // namespace jetway::router::topics
