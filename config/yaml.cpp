// Only this file uses yaml-cpp, which throws exceptions. It catches them all.
#include "config/yaml.h"

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/exceptions.h>
#include <yaml-cpp/mark.h>
#include <yaml-cpp/parser.h>

#include <algorithm>
#include <cctype>
#include <exception>
#include <map>
#include <sstream>
#include <utility>

#include "base/text_decoder.h"
#include "config/yaml_survey.h"
#include "config/yaml_text.h"

namespace jetway::config {
namespace {

Place place_at(const YAML::Mark& mark) {
    return {std::max(mark.line, 0) + 1, std::max(mark.column, 0) + 1};
}

struct TreeSize {
    std::size_t nodes = 0;
    std::size_t text_bytes = 0;

    void add(const TreeSize& more) {
        nodes += more.nodes;
        text_bytes += more.text_bytes;
    }
};

TreeSize tree_size(const YamlNode& node) {
    TreeSize size{1, node.text.size()};
    for (const auto* children : {&node.keys, &node.items}) {
        for (const YamlNode& child : *children) {
            size.add(tree_size(child));
        }
    }
    return size;
}

// Stored files may be as large as any release has allowed, so don't lower these limits.
constexpr TreeSize tree_size_max{.nodes = max_yaml_nodes, .text_bytes = std::size_t{256} << 20U};

std::size_t depth_of(const YamlNode& node) {
    std::size_t deepest = 0;
    for (const YamlNode& item : node.items) {
        deepest = std::max(deepest, depth_of(item));
    }
    return deepest + 1;
}

std::string too_deep() {
    return "nested deeper than " + std::to_string(max_yaml_depth) + " levels";
}

// `!!str` for `tag:yaml.org,2002:str`.
std::string short_tag(const std::string& tag) {
    constexpr std::string_view prefix = "tag:yaml.org,2002:";
    return tag.starts_with(prefix) ? "!!" + tag.substr(prefix.size()) : tag;
}

// yaml-cpp ends a text between brackets at `?`, as in `{http: /health?full=1}`. YAML 1.2 doesn't
// (7.3.3). So a `?` inside a word passes the parser as a byte that UTF-8 never has. Returns the byte
// that stands for `?` now.
char mask_question_marks(std::string& text) {
    constexpr char mask = '\xff';
    if (text.find(mask) != std::string::npos) {
        return '?';
    }
    for (std::size_t at = text.find('?', 1); at != std::string::npos; at = text.find('?', at + 1)) {
        if (std::isalnum(static_cast<unsigned char>(text[at - 1])) != 0 || text[at - 1] == '/') {
            text[at] = mask;
        }
    }
    return mask;
}

// Builds the tree from yaml-cpp's events. To refuse the text, it throws a ParserException, because
// a handler can't stop the parser in another way.
class TreeBuilder : public YAML::EventHandler {
public:
    TreeBuilder(Problems& problems, char question_mark, MergedKeys merged_keys,
                bool has_masked_pairs)
        : problems_(problems),
          question_mark_(question_mark),
          has_masked_pairs_(has_masked_pairs),
          merged_keys_(merged_keys) {}

    YamlNode take() { return std::move(root_); }

    void OnDocumentStart(const YAML::Mark& mark) override {
        if (documents_++ > 0) {
            throw YAML::ParserException(mark,
                                        "expected one document, and here a second one starts");
        }
    }
    void OnDocumentEnd() override {}

    void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
        finish(start(YamlNode::Kind::null, mark), anchor);
    }

    void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                  const std::string& value) override {
        if (short_tag(tag) == "!!null" && (value.empty() || value == "null" || value == "~")) {
            OnNull(mark, anchor);
            return;
        }
        check_tag(tag, {"!!str", "!!int", "!!float", "!!bool", "!!merge"}, mark);
        YamlNode node = start(YamlNode::Kind::scalar, mark);
        spend({.text_bytes = value.size()}, mark);
        node.text = value;
        std::replace(node.text.begin(), node.text.end(), question_mark_, '?');
        if (has_masked_pairs_) {
            node.text = unmask_surrogate_pairs(node.text);
        }
        finish(std::move(node), anchor);
    }

    void OnAlias(const YAML::Mark& mark, YAML::anchor_t anchor) override {
        const auto found = anchors_.find(anchor);
        if (found == anchors_.end()) {
            throw YAML::ParserException(mark, "an alias can't stand inside its own anchor");
        }
        spend(tree_size(found->second), mark);
        if (open_.size() + depth_of(found->second) > max_yaml_depth) {
            throw YAML::ParserException(mark, too_deep());
        }
        YamlNode copy = found->second;
        copy.place = place_at(mark);
        finish(std::move(copy), 0);
    }

    void OnSequenceStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                         YAML::EmitterStyle::value /*style*/) override {
        check_tag(tag, {"!!seq"}, mark);
        open(YamlNode::Kind::sequence, mark, anchor);
    }
    void OnSequenceEnd() override { close(); }

    void OnMapStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                    YAML::EmitterStyle::value /*style*/) override {
        check_tag(tag, {"!!map"}, mark);
        open(YamlNode::Kind::map, mark, anchor);
    }
    void OnMapEnd() override { close(); }

private:
    struct Open {
        YamlNode node;
        YAML::anchor_t anchor = 0;
        std::optional<YamlNode> key;  // of a map: the key whose value comes next
        std::map<std::string, int> lines_of_keys;
        std::vector<YamlNode> merged;  // of a map: the values of `<<`
        std::size_t keys_before_merge = 0;
    };

    // A value without a tag has `?`, or `!` if it is in quotes.
    void check_tag(const std::string& tag, std::initializer_list<std::string_view> known,
                   const YAML::Mark& mark) {
        if (!tag.empty() && tag != "?" && tag != "!" &&
            std::find(known.begin(), known.end(), short_tag(tag)) == known.end()) {
            spend({.text_bytes = tag.size()}, mark);  // %TAG can make each one long
            problems_.add(place_at(mark), "the tag " + in_quotes(short_tag(tag)) +
                                              " isn't supported here: write the value itself, in "
                                              "quotes if it starts with `!`");
        }
    }

    // The map's own values win, and then those of the source that comes first.
    void merge(Open& map) {
        YamlNode own = std::exchange(map.node, {});
        map.node.kind = own.kind;
        map.node.place = own.place;
        if (merged_keys_ == MergedKeys::last) {
            map.keys_before_merge = own.keys.size();
        }
        std::map<std::string, std::size_t> positions;
        const auto add = [&](YamlNode& from, std::size_t i) {
            const auto [at, is_new] = positions.emplace(from.keys[i].text, positions.size());
            if (is_new) {
                map.node.keys.push_back(std::move(from.keys.edit()[i]));
                map.node.items.push_back(std::move(from.items.edit()[i]));
            } else if (&from == &own) {
                from.keys.edit()[i].merge_rank = map.node.keys[at->second].merge_rank;
                map.node.keys.edit()[at->second] = std::move(from.keys.edit()[i]);
                map.node.items.edit()[at->second] = std::move(from.items.edit()[i]);
            }
        };
        for (std::size_t i = 0; i < map.keys_before_merge; ++i) {
            add(own, i);
        }
        std::uint32_t last_rank = 0;
        for (YamlNode& source : map.merged) {
            if (source.kind != YamlNode::Kind::map) {
                problems_.add(
                    source.place,
                    "`<<` merges maps: expected a map such as `*anchor`, or a list of them");
            }
            const std::uint32_t first_rank = last_rank + 1;
            for (std::size_t i = 0; i < source.keys.size(); ++i) {
                source.keys.edit()[i].merge_rank += first_rank;
                last_rank = std::max(last_rank, source.keys[i].merge_rank);
                add(source, i);
            }
        }
        for (std::size_t i = map.keys_before_merge; i < own.keys.size(); ++i) {
            add(own, i);
        }
    }

    void spend(const TreeSize& size, const YAML::Mark& mark) {
        spent_.add(size);
        if (spent_.nodes > tree_size_max.nodes) {
            throw YAML::ParserException(mark, "more than " + std::to_string(tree_size_max.nodes) +
                                                  " values, aliases included");
        }
        if (spent_.text_bytes > tree_size_max.text_bytes) {
            throw YAML::ParserException(mark, "more than " +
                                                  std::to_string(tree_size_max.text_bytes) +
                                                  " bytes of text, aliases included");
        }
    }

    YamlNode start(YamlNode::Kind kind, const YAML::Mark& mark) {
        spend({.nodes = 1}, mark);
        YamlNode node;
        node.kind = kind;
        node.place = place_at(mark);
        return node;
    }

    void open(YamlNode::Kind kind, const YAML::Mark& mark, YAML::anchor_t anchor) {
        if (open_.size() >= max_yaml_depth) {
            throw YAML::ParserException(mark, too_deep());
        }
        Open opened;
        opened.node = start(kind, mark);
        opened.anchor = anchor;
        open_.push_back(std::move(opened));
    }

    void close() {
        Open closed = std::move(open_.back());
        open_.pop_back();
        if (!closed.merged.empty()) {
            merge(closed);
        }
        finish(std::move(closed.node), closed.anchor);
    }

    void finish(YamlNode node, YAML::anchor_t anchor) {
        if (anchor != 0) {
            YAML::Mark mark;
            mark.line = node.place.line - 1;
            mark.column = node.place.column - 1;
            spend(tree_size(node), mark);
            anchors_[anchor] = node;
        }
        if (open_.empty()) {
            root_ = std::move(node);
            return;
        }
        Open& parent = open_.back();
        if (parent.node.kind == YamlNode::Kind::sequence) {
            parent.node.items.push_back(std::move(node));
        } else if (!parent.key) {
            parent.key = std::move(node);
        } else {
            add_entry(parent, std::move(node));
        }
    }

    void add_entry(Open& parent, YamlNode value) {
        YamlNode key = std::move(*parent.key);
        parent.key.reset();
        if (key.kind != YamlNode::Kind::scalar) {
            problems_.add(key.place,
                          key.kind == YamlNode::Kind::null
                              ? "expected a name as the key: the name `null` needs quotes"
                              : "expected a name as the key");
            return;
        }
        const auto [first, fresh] = parent.lines_of_keys.emplace(key.text, key.place.line);
        if (!fresh) {
            problems_.add(key.place, "the key " + in_quotes(key.text) + " is already on line " +
                                         std::to_string(first->second));
            return;
        }
        if (value.kind == YamlNode::Kind::null) {
            value.place = key.place;  // yaml-cpp gives an empty value no place
        }
        if (key.text != "<<") {
            parent.node.keys.push_back(std::move(key));
            parent.node.items.push_back(std::move(value));
            return;
        }
        parent.keys_before_merge = parent.node.keys.size();
        if (value.kind == YamlNode::Kind::sequence) {
            parent.merged = value.items.get();
        } else {
            parent.merged.push_back(std::move(value));
        }
    }

    Problems& problems_;
    char question_mark_;  // from mask_question_marks
    bool has_masked_pairs_;
    std::vector<Open> open_;
    std::map<YAML::anchor_t, YamlNode> anchors_;
    YamlNode root_;
    MergedKeys merged_keys_;
    TreeSize spent_;
    int documents_ = 0;
};

// YAML forbids control characters, and yaml-cpp ends the text at one of them.
bool has_control_characters(std::string_view text, Problems& problems) {
    Place place;
    for (const char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte == 0x7f || (byte < 0x20 && c != '\n' && c != '\t')) {
            problems.add(place, "a control character (byte " + std::to_string(byte) +
                                    "): expected a text file in UTF-8");
            return true;
        }
        place = c == '\n' ? Place{place.line + 1, 1} : Place{place.line, place.column + 1};
    }
    return false;
}

}  // namespace

const YamlNode* YamlNode::find(std::string_view key) const {
    for (std::size_t i = 0; i < keys.size(); ++i) {
        if (keys[i].text == key) {
            return &items[i];
        }
    }
    return nullptr;
}

Place YamlNode::place_of(std::string_view key) const {
    for (const YamlNode& candidate : keys) {
        if (candidate.text == key) {
            return candidate.place;
        }
    }
    return place;
}

std::optional<YamlNode> parse_yaml(std::string_view text, Problems& problems,
                                   MergedKeys merged_keys, SurrogatePairs pairs) {
    if (text.size() > max_yaml_bytes) {
        problems.add({}, "the file is larger than " + std::to_string(max_yaml_bytes) + " bytes");
        return std::nullopt;
    }
    if (base::has_utf16_mark(text)) {
        problems.add({}, std::string("the file is UTF-16: ") + base::utf16_remedy);
        return std::nullopt;
    }
    std::string source = normalize_text(text);
    if (has_control_characters(source, problems)) {
        return std::nullopt;
    }
    if (const std::optional<Problem> problem = survey(source)) {
        problems.add({problem->line, problem->column}, problem->text);
        return std::nullopt;
    }
    // yaml-cpp overlooks a quote that is never closed if the text ends with a line break.
    source.resize(source.find_last_not_of(" \t\n") + 1);
    const bool has_masked_pairs = pairs == SurrogatePairs::allowed && mask_surrogate_pairs(source);
    const char question_mark = mask_question_marks(source);
    try {
        std::istringstream stream(source);
        YAML::Parser parser(stream);
        TreeBuilder builder(problems, question_mark, merged_keys, has_masked_pairs);
        while (parser.HandleNextDocument(builder)) {
        }
        return builder.take();
    } catch (const YAML::Exception& error) {
        report_syntax_error(source, place_at(error.mark), error.msg, problems);
        report_lookalikes(source, problems);
    } catch (const std::exception& error) {
        problems.add({}, std::string("not valid YAML: ") + error.what());
    }
    return std::nullopt;
}

void remove_extension_keys(YamlNode& map) {
    if (map.kind != YamlNode::Kind::map) {
        return;
    }
    const auto keys = std::exchange(map.keys, {});
    const auto items = std::exchange(map.items, {});
    for (std::size_t i = 0; i < keys.size(); ++i) {
        if (!keys[i].text.starts_with("x-")) {
            map.keys.push_back(keys[i]);
            map.items.push_back(items[i]);
        }
    }
}

}  // namespace jetway::config
