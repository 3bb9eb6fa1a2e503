#include "router/outbox/format.h"

#include <tuple>

#include "envelope/cursor.h"
#include "envelope/packer.h"

namespace jetway::router::outbox {

namespace {

using envelope::Cursor;
using envelope::Packer;

void put(Packer& to, std::uint64_t number) {
    to.number(number);
}
void put(Packer& to, bool flag) {
    to.boolean(flag);
}
void put(Packer& to, const std::string& text) {
    to.text(text);
}
void put(Packer& to, const base::Bytes& bytes) {
    to.binary(bytes);
}
void put(Packer& to, const envelope::SharedError& error) {
    base::Bytes map;
    if (error != nullptr) {
        envelope::append_error(map, *error);
    }
    error != nullptr ? to.raw(map) : to.nil();
}

bool get(Cursor& from, std::uint64_t& number) {
    return from.read_unsigned(number);
}
bool get(Cursor& from, bool& flag) {
    return from.read_boolean(flag);
}
bool get(Cursor& from, std::string& text) {
    std::string_view view;
    const bool is_read = from.read_text(view);
    text = view;
    return is_read;
}
bool get(Cursor& from, base::Bytes& bytes) {
    base::ByteView view;
    const bool is_read = from.read_binary(view);
    bytes.assign(view.begin(), view.end());
    return is_read;
}
bool get(Cursor& from, envelope::SharedError& error) {
    base::ByteView map;
    if (from.read_nil()) {
        return true;
    }
    const bool is_read = from.read_raw(map);
    error = envelope::shared_error(envelope::read_error(map));
    return is_read;
}

// The order of these three lists is the format.
auto meta_fields(auto& meta) {
    return std::tie(meta.format, meta.clock, meta.wall_ms, meta.next);
}
auto queue_fields(auto& one) {
    auto& [waiting, dead, orphans] = one.stocks.all;
    return std::tie(one.destination, waiting.count, waiting.bytes, dead.count, dead.bytes,
                    orphans.count, orphans.bytes, one.first, one.next, one.oldest_at, one.flow,
                    one.machine, one.base, one.reach, one.is_protected, one.was_plain,
                    one.marked_to, one.condemned_to, one.trial_to, one.failures, one.pauses);
}
auto letter_fields(auto& one) {
    return std::tie(one.stored_at, one.expires_at, one.is_marked, one.died_at, one.error,
                    one.envelope);
}

template <typename... Fields>
base::Bytes pack_fields(const std::tuple<Fields&...>& fields, std::size_t expected_size = 0) {
    base::Bytes bytes;
    bytes.reserve(expected_size + 32);
    Packer packer(bytes);
    packer.array(sizeof...(Fields));
    std::apply([&packer](const auto&... one) { (put(packer, one), ...); }, fields);
    return bytes;
}

template <typename... Fields>
bool read_fields(const Row& row, const std::tuple<Fields&...>& fields) {
    Cursor cursor(row.value);
    std::uint32_t count = 0;
    return !row.is_damaged && cursor.read_array(count) &&
           std::apply([&cursor](auto&... one) { return (get(cursor, one) && ...); }, fields);
}

}  // namespace

base::Bytes pack(const Meta& meta) {
    return pack_fields(meta_fields(meta));
}

base::Bytes pack(const QueueRecord& queue) {
    return pack_fields(queue_fields(queue));
}

base::Bytes pack(const Letter& letter) {
    return pack_fields(letter_fields(letter), letter.envelope.size());
}

// Of a later format, only the number is known.
std::optional<Meta> read_meta(const Row& row) {
    Meta meta;
    return read_fields(row, meta_fields(meta)) || meta.format > format ? std::optional(meta)
                                                                       : std::nullopt;
}

std::optional<QueueRecord> read_queue(const Row& row) {
    QueueRecord queue{.id = row.key};
    return read_fields(row, queue_fields(queue)) ? std::optional(queue) : std::nullopt;
}

Letter read_letter(Row row) {
    if (Letter letter; read_fields(row, letter_fields(letter))) {
        return letter;
    }
    return {
        .error = envelope::shared_error({"damaged", "its bytes on the disk are damaged", {}, {}}),
        .envelope = std::move(row.value)};
}

}  // namespace jetway::router::outbox
