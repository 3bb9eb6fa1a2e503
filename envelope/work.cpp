#include "envelope/work.h"

#include <algorithm>

#include "base/utf8.h"
#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "envelope/service_entry.h"

namespace jetway::envelope {

namespace {

template <typename ReadValue>
bool read_keys(Cursor& cursor, const ReadValue& read_value) {
    std::uint32_t keys = 0;
    if (!cursor.read_map(keys)) {
        return false;
    }
    for (std::string_view key; keys > 0; --keys) {
        if (!cursor.read_text(key) || !(cursor.read_nil() || read_value(key))) {
            return false;
        }
    }
    return true;
}

bool read_milliseconds(Cursor& cursor, std::uint64_t& to) {
    constexpr std::uint64_t year = 365ULL * 24 * 3'600'000;
    const bool is_read = cursor.read_unsigned(to);
    to = std::min(to, year);
    return is_read;
}

bool read_entry(Cursor& cursor, WorkReport::Service& service) {
    return read_keys(cursor, [&](std::string_view key) {
        return key == "name"       ? read_short_text(cursor, service.name)
               : key == "count"    ? cursor.read_unsigned(service.count)
               : key == "bytes"    ? cursor.read_unsigned(service.bytes)
               : key == "oldestMs" ? read_milliseconds(cursor, service.oldest_ms)
                                   : cursor.skip();
    });
}

bool read_entry(Cursor& cursor, BacklogReport::Times& times) {
    return read_keys(cursor, [&](std::string_view key) {
        return key == "name"        ? read_short_text(cursor, times.name)
               : key == "count"     ? cursor.read_unsigned(times.count)
               : key == "queueUs"   ? cursor.read_unsigned(times.queue_microseconds)
               : key == "handlerUs" ? cursor.read_unsigned(times.handler_microseconds)
                                    : cursor.skip();
    });
}

bool read_entry(Cursor& cursor, WorkReport::Job& job) {
    base::ByteView id = EnvelopeView::no_id();
    const bool is_read = read_keys(cursor, [&](std::string_view key) {
        return key == "service"     ? read_short_text(cursor, job.service)
               : key == "source"    ? read_short_text(cursor, job.source)
               : key == "replyTo"   ? read_short_text(cursor, job.reply_to)
               : key == "id"        ? cursor.read_raw(id)
               : key == "timeoutMs" ? read_milliseconds(cursor, job.timeout_ms.emplace())
               : key == "ageMs"     ? read_milliseconds(cursor, job.age_ms)
                                    : cursor.skip();
    });
    job.id.assign(id.begin(), id.end());
    const Cursor::Type type = Cursor(id).type();
    return is_read && (type == Cursor::Type::integer || type == Cursor::Type::text ||
                       type == Cursor::Type::binary);
}

template <typename Entry>
bool read_entries(Cursor& cursor, std::vector<Entry>& entries) {
    std::uint32_t count = 0;
    if (!cursor.read_array(count) || count > WorkReport::entries_max) {
        return false;
    }
    entries.assign(count, {});
    return std::ranges::all_of(entries, [&](Entry& entry) { return read_entry(cursor, entry); });
}

}  // namespace

std::optional<WorkReport> read_work(base::ByteView body) {
    WorkReport report;
    Cursor cursor(body);
    const bool is_read = read_keys(cursor, [&](std::string_view key) {
        return key == "services"   ? read_entries(cursor, report.services)
               : key == "jobs"     ? read_entries(cursor, report.jobs)
               : key == "unsent"   ? read_entries(cursor, report.unsent)
               : key == "finished" ? cursor.read_unsigned(report.finished)
               : key == "asked"    ? cursor.read_boolean(report.is_asked)
                                   : cursor.skip();
    });
    return is_read ? std::optional(std::move(report)) : std::nullopt;
}

std::optional<BacklogReport> read_backlog(base::ByteView body) {
    BacklogReport report;
    Cursor cursor(body);
    const bool is_read = read_keys(cursor, [&](std::string_view key) {
        return key == "services" ? read_entries(cursor, report.services)
               : key == "times"  ? read_entries(cursor, report.times)
               : key == "deep"   ? cursor.read_boolean(report.is_deep)
                                 : cursor.skip();
    });
    return is_read ? std::optional(std::move(report)) : std::nullopt;
}

std::optional<Discard> read_discard(base::ByteView body) {
    constexpr std::uint64_t count_max = UINT32_MAX;
    Discard discard;
    Cursor cursor(body);
    const auto read_cut = [&cursor](std::string& to) {
        std::string_view text;
        const bool is_text = cursor.read_text(text);
        to = base::utf8_prefix(text, 2 * max_address);
        return is_text;
    };
    const bool is_read = read_keys(cursor, [&](std::string_view key) {
        return key == "service"    ? read_cut(discard.service)
               : key == "source"   ? read_cut(discard.source)
               : key == "answerTo" ? read_cut(discard.answer_to)
               : key == "code"     ? read_cut(discard.code)
               : key == "message"  ? read_cut(discard.message)
               : key == "count"    ? cursor.read_unsigned(discard.count)
               : key == "notify"   ? cursor.read_boolean(discard.notifies)
                                   : cursor.skip();
    });
    return is_read && discard.count > 0 && discard.count <= count_max
               ? std::optional(std::move(discard))
               : std::nullopt;
}

void append_return(base::Bytes& to, base::ByteView body, const EnvelopeView& view,
                   std::string_view own_address, std::uint64_t number) {
    const bool is_request = view.timeout_at != 0 && !view.id.empty();
    base::Bytes entries;
    std::uint32_t count = 0;
    Cursor cursor(body);
    std::uint32_t keys = 0;
    std::string_view key;
    for (cursor.read_map(keys); keys > 0 && cursor.read_text(key); --keys) {
        base::ByteView value = cursor.rest();  // a router doesn't look into the last value
        if (keys > 1) {
            cursor.read_raw(value);
        }
        if (key != "destination" && !(key == "source" && view.source == own_address) &&
            !(is_request && (key == "id" || key == "timeoutMs"))) {
            Packer(entries).text(key).raw(value);
            ++count;
        }
    }
    Packer packer(to);
    packer.map(3U + (is_request ? 1U : 0U) + (number != 0 ? 1U : 0U));
    packer.text("destination").text(view.destination);
    if (number != 0) {
        packer.text("number").number(number);
    }
    if (is_request) {
        packer.text("id").raw(view.id);
    }
    packer.text("count").number(count).text("entries").binary(entries);
}

}  // namespace jetway::envelope
