#include "protocols/http/content.h"

#include <algorithm>
#include <array>

#include "base/utf8.h"

namespace jetway::http {

namespace {

// Browsers read ISO-8859-1 in this way, too. The two differ only from 0x80 to 0x9f.
std::string from_windows_1252(std::string_view bytes) {
    static constexpr std::array<unsigned, 32> from_0x80 = {
        0x20ac, 0x0081, 0x201a, 0x0192, 0x201e, 0x2026, 0x2020, 0x2021, 0x02c6, 0x2030, 0x0160,
        0x2039, 0x0152, 0x008d, 0x017d, 0x008f, 0x0090, 0x2018, 0x2019, 0x201c, 0x201d, 0x2022,
        0x2013, 0x2014, 0x02dc, 0x2122, 0x0161, 0x203a, 0x0153, 0x009d, 0x017e, 0x0178};
    std::string text;
    for (const unsigned byte : base::as_bytes(bytes)) {
        base::append_code_point(text, byte >= 0x80 && byte < 0xa0 ? from_0x80[byte - 0x80] : byte);
    }
    return text;
}

}  // namespace

bool MediaType::is_json() const {
    static constexpr std::array<std::string_view, 7> sequences = {
        "ndjson", "ldjson", "jsonl", "json-lines", "json-seq", "json-stream", "/stream+json"};
    const auto has = [this](std::string_view part) { return name.find(part) != std::string::npos; };
    return has("json") && std::none_of(sequences.begin(), sequences.end(), has);
}

MediaType parse_media_type(std::string_view value) {
    constexpr std::string_view charset = "charset=";
    const auto next_part = [&value] {
        const std::string_view part = value.substr(0, value.find(';'));
        value.remove_prefix(std::min(part.size() + 1, value.size()));
        return lower_case(trimmed(part));
    };
    MediaType type{.name = next_part(), .charset = {}};
    while (!value.empty()) {
        if (const std::string parameter = next_part(); parameter.starts_with(charset)) {
            type.charset = parameter.substr(charset.size());
            std::erase(type.charset, '"');
        }
    }
    return type;
}

MediaType media_type_of(const HttpHead& head) {
    const auto last = std::find_if(head.fields.rbegin(), head.fields.rend(),
                                   [](const auto& field) { return field.first == "content-type"; });
    return last != head.fields.rend() ? parse_media_type(last->second) : MediaType();
}

// Other words don't count: some servers write their character set into this field.
bool is_compressed(const HttpHead& head) {
    static constexpr std::array<std::string_view, 6> codings = {"br",   "compress", "deflate",
                                                                "gzip", "x-gzip",   "zstd"};
    return std::any_of(codings.begin(), codings.end(), [&](std::string_view coding) {
        return head.lists("content-encoding", coding);
    });
}

std::optional<std::string> to_utf8(std::string_view bytes, std::string_view charset) {
    if (charset == "iso-8859-1" || charset == "latin1" || charset == "latin-1" ||
        charset == "windows-1252" || charset == "cp1252") {
        return from_windows_1252(bytes);
    }
    const base::ByteView view = base::as_bytes(bytes);
    bool fits = false;
    if (charset.empty() || charset == "utf-8" || charset == "utf8" || charset == "us-ascii") {
        fits = base::is_utf8(view);
    } else if (!charset.starts_with("utf-") && !charset.starts_with("iso-2022")) {
        fits = std::all_of(view.begin(), view.end(), [](std::uint8_t byte) { return byte < 0x80; });
    }
    return fits ? std::optional<std::string>(bytes) : std::nullopt;
}

}  // namespace jetway::http
