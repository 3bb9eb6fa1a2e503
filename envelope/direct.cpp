#include "envelope/direct.h"

#include <algorithm>
#include <array>

#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "envelope/service_entry.h"

namespace jetway::envelope {

namespace {

constexpr std::array<std::string_view, 13> direct_kinds = {
    "want",  "offer", "answer", "punch",   "ready", "sync",   "failed",
    "probe", "echo",  "marker", "arrived", "stop",  "stopped"};

bool read_direct_addresses(Cursor& cursor, std::vector<std::string>& addresses) {
    std::uint32_t count = 0;
    if (!cursor.read_array(count) || count > DirectNotice::addresses_max) {
        return false;
    }
    addresses.resize(count);
    return std::ranges::all_of(
        addresses, [&cursor](std::string& one) { return read_short_text(cursor, one); });
}

}  // namespace

std::optional<DirectNotice> read_direct_notice(base::ByteView body) {
    Cursor cursor(body);
    DirectNotice notice;
    std::string_view kind;
    std::uint32_t keys = 0;
    bool is_whole = cursor.read_map(keys);
    for (std::uint32_t i = 0; is_whole && i < keys; ++i) {
        std::string_view key;
        is_whole = cursor.read_text(key) &&
                   (key == "kind"           ? cursor.read_text(kind)
                    : key == "number"       ? cursor.read_unsigned(notice.number)
                    : key == "addresses"    ? read_direct_addresses(cursor, notice.addresses)
                    : key == "why"          ? read_short_text(cursor, notice.why)
                    : key == "waitMs"       ? cursor.read_unsigned(notice.wait_ms)
                    : key == "canPunch"     ? cursor.read_boolean(notice.can_punch)
                    : key == "changesPorts" ? cursor.read_boolean(notice.changes_ports)
                    : key == "doubtful"     ? cursor.read_boolean(notice.is_doubtful)
                    : key == "useless"      ? cursor.read_boolean(notice.is_useless)
                                            : cursor.skip());
    }
    const auto* known = std::ranges::find(direct_kinds, kind);
    if (!is_whole || !cursor.at_end() || known == direct_kinds.end()) {
        return std::nullopt;
    }
    notice.kind = static_cast<DirectNotice::Kind>(known - direct_kinds.begin());
    return notice;
}

base::Bytes write_direct_notice(const DirectNotice& notice) {
    const std::array<std::pair<std::string_view, bool>, 4> flags = {
        {{"canPunch", notice.can_punch},
         {"changesPorts", notice.changes_ports},
         {"doubtful", notice.is_doubtful},
         {"useless", notice.is_useless}}};
    const auto set = std::ranges::count_if(flags, [](const auto& flag) { return flag.second; });
    base::Bytes body;
    Packer packer(body);
    packer.map(2U + static_cast<std::size_t>(set) + (notice.addresses.empty() ? 0U : 1U) +
               (notice.why.empty() ? 0U : 1U) + (notice.wait_ms == 0 ? 0U : 1U));
    packer.text("kind").text(direct_kinds[static_cast<std::size_t>(notice.kind)]);
    packer.text("number").number(notice.number);
    if (!notice.addresses.empty()) {
        packer.text("addresses").array(notice.addresses.size());
        for (const std::string& address : notice.addresses) {
            packer.text(address);
        }
    }
    if (!notice.why.empty()) {
        packer.text("why").text(notice.why);
    }
    if (notice.wait_ms != 0) {
        packer.text("waitMs").number(notice.wait_ms);
    }
    for (const auto& [key, is_set] : flags) {
        if (is_set) {
            packer.text(key).boolean(true);
        }
    }
    return body;
}

bool is_direct_notice(const EnvelopeView& view) {
    return !view.error.empty() && view.source.starts_with("router@") &&
           view.destination.starts_with("router@") &&
           read_error(view.error).code == DirectNotice::error_code;
}

}  // namespace jetway::envelope
