#include "router/control/rows.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/ensure.h"
#include "envelope/json.h"

namespace jetway::router {

void Rows::append_to(base::Bytes& to) const {
    struct Piece {
        std::string_view by;
        base::ByteView bytes;
    };
    std::vector<Piece> pieces;
    pieces.reserve(rows_.size());
    for (std::size_t i = 0; i < rows_.size(); ++i) {
        const std::size_t end = i + 1 < rows_.size() ? rows_[i + 1].begin : bytes_.size();
        pieces.push_back(
            {rows_[i].by, base::ByteView(bytes_).subspan(rows_[i].begin, end - rows_[i].begin)});
    }
    std::stable_sort(pieces.begin(), pieces.end(),
                     [](const Piece& a, const Piece& b) { return a.by < b.by; });
    to.reserve(to.size() + bytes_.size() + 5);
    envelope::Packer packer(to);
    packer.array(pieces.size());
    for (const Piece& piece : pieces) {
        packer.raw(piece.bytes);
    }
}

namespace {

bool has_only_utf8(const nlohmann::ordered_json& value) {
    return value.is_string()
               ? base::is_utf8(value.get_ref<const std::string&>())
               : !value.is_structured() || std::all_of(value.begin(), value.end(), has_only_utf8);
}

}  // namespace

base::Bytes packed(const nlohmann::ordered_json& fields,
                   std::initializer_list<std::pair<std::string_view, const Rows*>> lists) {
    base::Bytes data;
    if (has_only_utf8(fields)) {
        envelope::append_json(data, fields);
    } else {
        envelope::append_json(data, envelope::Json::parse(envelope::write_json(fields)));
    }
    if (lists.size() == 0) {
        return data;
    }
    constexpr std::size_t most_in_fixmap = 15;
    ensure(fields.size() + lists.size() <= most_in_fixmap,
           "an answer with lists has few fields, so the first byte counts them");
    data[0] = static_cast<std::uint8_t>(data[0] + lists.size());
    for (const auto& [name, rows] : lists) {
        envelope::Packer(data).text(name);
        rows->append_to(data);
    }
    return data;
}

}  // namespace jetway::router
