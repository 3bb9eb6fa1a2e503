// A YAML text as a tree of plain values that know their line and column.
//
// parse_yaml never throws. It limits the size, the depth and the number of nodes, and counts each
// alias as if its text were written out. If a map has the same key twice, the second one is a
// problem, and the first one counts. Merge keys (`<<: *anchor`) are resolved, and each key stands
// where it is first written or merged. A tag that isn't of YAML's core schema is a problem. Callers
// interpret the values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/shared_list.h"
#include "config/problem.h"

namespace jetway::config {

struct YamlNode {
    enum class Kind { null, scalar, sequence, map };

    Kind kind = Kind::null;
    Place place;
    std::string text;                  // scalar
    base::SharedList<YamlNode> keys;   // map: unique scalars; the value of keys[i] is items[i]
    base::SharedList<YamlNode> items;  // sequence or map
    // Of a key: 0 unless it has its position from `<<`. The keys of a merged map have a higher rank
    // than those of the maps that override it.
    std::uint32_t merge_rank = 0;

    const YamlNode* find(std::string_view key) const;  // the value of a map's key, or nullptr

    // The place of the key, or of the map if it doesn't have the key.
    Place place_of(std::string_view key) const;
};

inline constexpr std::size_t max_yaml_bytes = 8U << 20U;
inline constexpr std::size_t max_yaml_nodes = 1'000'000;
inline constexpr std::size_t max_yaml_depth = 32;

// Where the keys from `<<` stand in their map. Routers before 0.3.0 put them last.
enum class MergedKeys { in_place, last };

// JSON writes a character above U+FFFF as two escapes. Releases up to 0.5.0 can't read those, so a
// file that is sent to other machines must not have them.
enum class SurrogatePairs : std::uint8_t { refused, allowed };

// The tree of the document in `text`, or nothing and a problem. Duplicate keys give a tree and
// problems. An empty text is a null node.
std::optional<YamlNode> parse_yaml(std::string_view text, Problems& problems,
                                   MergedKeys merged_keys = MergedKeys::in_place,
                                   SurrogatePairs pairs = SurrogatePairs::refused);

// Removes the keys of a map that start with `x-`. At the top of a file, they hold anchors, or data
// for other programs.
void remove_extension_keys(YamlNode& map);

}  // namespace jetway::config
