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

#include "config/yaml_text.h"

namespace jetway::config {
namespace {

Place place_at(const YAML::Mark& mark) {
    return {std::max(mark.line, 0) + 1, std::max(mark.column, 0) + 1};
}

std::size_t count_nodes(const YamlNode& node) {
    std::size_t count = 1 + node.keys.size();
    for (const YamlNode& item : node.items) {
        count += count_nodes(item);
    }
    return count;
}

std::size_t depth_of(const YamlNode& node) {
    std::size_t deepest = 0;
    for (const YamlNode& item : node.items) {
        deepest = std::max(deepest, depth_of(item));
    }
    return deepest + 1;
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
    TreeBuilder(Problems& problems, char question_mark)
        : problems_(problems), question_mark_(question_mark) {}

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
        node.text = value;
        std::replace(node.text.begin(), node.text.end(), question_mark_, '?');
        finish(std::move(node), anchor);
    }

    void OnAlias(const YAML::Mark& mark, YAML::anchor_t anchor) override {
        const auto found = anchors_.find(anchor);
        if (found == anchors_.end()) {
            throw YAML::ParserException(mark, "an alias can't stand inside its own anchor");
        }
        spend(count_nodes(found->second), mark);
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
    };

    // A value without a tag has `?`, or `!` if it is in quotes.
    void check_tag(const std::string& tag, std::initializer_list<std::string_view> known,
                   const YAML::Mark& mark) {
        if (!tag.empty() && tag != "?" && tag != "!" &&
            std::find(known.begin(), known.end(), short_tag(tag)) == known.end()) {
            problems_.add(place_at(mark), "the tag " + in_quotes(short_tag(tag)) +
                                              " isn't supported here: write the value itself, in "
                                              "quotes if it starts with `!`");
        }
    }

    // Keys that the map has already win: its own, and those that were merged before.
    void merge(Open& map, YamlNode source) {
        if (source.kind != YamlNode::Kind::map) {
            problems_.add(source.place,
                          "`<<` merges maps: expected a map such as `*anchor`, or a list of them");
        }
        for (std::size_t i = 0; i < source.keys.size(); ++i) {
            if (map.lines_of_keys.emplace(source.keys[i].text, source.keys[i].place.line).second) {
                map.node.keys.push_back(std::move(source.keys[i]));
                map.node.items.push_back(std::move(source.items[i]));
            }
        }
    }

    static std::string too_deep() {
        return "nested deeper than " + std::to_string(max_yaml_depth) + " levels";
    }

    void spend(std::size_t nodes, const YAML::Mark& mark) {
        spent_ += nodes;
        if (spent_ > max_yaml_nodes) {
            throw YAML::ParserException(
                mark, "more than " + std::to_string(max_yaml_nodes) + " values, aliases included");
        }
    }

    YamlNode start(YamlNode::Kind kind, const YAML::Mark& mark) {
        spend(1, mark);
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
        for (YamlNode& source : closed.merged) {
            merge(closed, std::move(source));
        }
        finish(std::move(closed.node), closed.anchor);
    }

    void finish(YamlNode node, YAML::anchor_t anchor) {
        if (anchor != 0) {
            YAML::Mark mark;
            mark.line = node.place.line - 1;
            mark.column = node.place.column - 1;
            spend(count_nodes(node), mark);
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
        } else if (value.kind == YamlNode::Kind::sequence) {
            parent.merged = std::move(value.items);
        } else {
            parent.merged.push_back(std::move(value));
        }
    }

    Problems& problems_;
    char question_mark_;  // from mask_question_marks
    std::vector<Open> open_;
    std::map<YAML::anchor_t, YamlNode> anchors_;
    YamlNode root_;
    std::size_t spent_ = 0;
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

std::optional<YamlNode> parse_yaml(std::string_view text, Problems& problems) {
    if (text.size() > max_yaml_bytes) {
        problems.add({}, "the file is larger than " + std::to_string(max_yaml_bytes) + " bytes");
        return std::nullopt;
    }
    std::string source = normalize_text(text);
    if (has_control_characters(source, problems)) {
        return std::nullopt;
    }
    // yaml-cpp overlooks a quote that is never closed if the text ends with a line break.
    source.resize(source.find_last_not_of(" \t\n") + 1);
    const char question_mark = mask_question_marks(source);
    try {
        std::istringstream stream(source);
        YAML::Parser parser(stream);
        TreeBuilder builder(problems, question_mark);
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
    std::vector<YamlNode> keys = std::exchange(map.keys, {});
    std::vector<YamlNode> items = std::exchange(map.items, {});
    for (std::size_t i = 0; i < keys.size(); ++i) {
        if (!keys[i].text.starts_with("x-")) {
            map.keys.push_back(std::move(keys[i]));
            map.items.push_back(std::move(items[i]));
        }
    }
}

}  // namespace jetway::config
