// Section: a map of the file, read key by key.
//
// Every read_ function returns nothing when the key is missing, and when its value is wrong. In the
// second case it has added the problem.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "config/problem.h"
#include "config/yaml.h"

namespace jetway::config {

struct CountRange {
    std::uint64_t min;
    std::uint64_t max;
};

struct DurationRange {
    base::Duration min;
    base::Duration max;
};

// A rule for the items of a list: its text, such as "the name of a machine", and its check.
struct ItemRule {
    std::string_view expected;
    bool (*valid)(std::string_view);
};

class Section {
public:
    // `what` completes the problem "expected …" when the node is no map. An empty value
    // (`limits:`) is an empty map.
    Section(const YamlNode& node, std::string_view what, Problems& problems);

    // Every key that isn't in `known` is a problem. It names the known key that was probably meant,
    // or the path in `elsewhere` (`gossip.hello`) where the key belongs.
    void check_keys(const std::vector<std::string_view>& known,
                    const std::vector<std::string_view>& elsewhere = {}) const;

    const YamlNode* find(std::string_view key) const { return node_->find(key); }
    Place place_of(std::string_view key) const { return node_->place_of(key); }
    const YamlNode& node() const { return *node_; }
    bool is_map() const { return node_->kind == YamlNode::Kind::map; }
    Problems& problems() const { return *problems_; }

    std::optional<std::uint64_t> read_count(std::string_view key, CountRange range) const;
    std::optional<std::uint64_t> read_size(std::string_view key, CountRange range) const;
    std::optional<base::Duration> read_duration(std::string_view key, DurationRange range) const;
    // The position of the value in `choices`, which are in lower case. The value's case doesn't matter.
    std::optional<std::size_t> read_choice(std::string_view key,
                                           const std::vector<std::string_view>& choices) const;
    std::optional<bool> read_bool(std::string_view key) const;
    // 1 to `longest` bytes; `expected` completes "expected …".
    std::optional<std::string> read_text(std::string_view key, std::string_view expected,
                                         std::size_t longest = 128) const;
    std::optional<std::string> read_path(std::string_view key, std::string_view expected) const;
    // A list of texts. An empty value is no list: `[]` must be written.
    std::optional<std::vector<std::string>> read_list(std::string_view key, ItemRule rule) const;

private:
    void add_problem(std::string_view key, const YamlNode& node, std::string_view expected) const;
    // The scalar at `key`; nullptr, with a problem, when it is something else.
    const YamlNode* scalar(std::string_view key, std::string_view expected) const;

    const YamlNode* node_;
    Problems* problems_;
};

// "expected `expected`, not a list"
std::string expected_not(std::string_view expected, const YamlNode& node);

// "`a`, `b` or `c`"
std::string any_of(const std::vector<std::string_view>& choices);

// The text of a scalar of 1 to 128 bytes, or nothing and a problem.
std::optional<std::string> text_of(const YamlNode& node, std::string_view expected,
                                   Problems& problems);

// `unwritten`: the scheme to use if the address has none.
std::optional<Address> address_of(const YamlNode& node, Problems& problems,
                                  Address::Scheme unwritten = Address::Scheme::tcp);

// The same for an address to listen at, which may leave out its host: `:9001`.
std::optional<Address> listen_address_of(YamlNode node, Problems& problems,
                                         Address::Scheme unwritten = Address::Scheme::tcp);

// Like list_of, but a scalar counts as a list of one.
std::span<const YamlNode> one_or_list_of(const YamlNode& node, std::string_view expected,
                                         Problems& problems);

// The items of a list. Any other value has none, and adds a problem unless it is empty
// (`services:`).
const std::vector<YamlNode>& list_of(const YamlNode& node, std::string_view expected,
                                     Problems& problems);

// Checks the name of a machine, service or terminal: 1 to 128 characters of A-Z a-z 0-9 . _ -,
// starting with a letter or digit. `what` is "a machine".
bool check_name(const std::string& name, Place at, std::string_view what, Problems& problems);

}  // namespace jetway::config
