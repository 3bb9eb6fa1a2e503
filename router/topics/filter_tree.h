// FilterTree: finds the filters of one name that may match a topic, without visiting the others.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace jetway::router::topics {

template <typename Value>
class FilterTree {
public:
    // The values at the place of that filter, which other filters may share.
    std::vector<Value>& at(std::string_view filter) {
        Node* node = &root_;
        std::string_view key = key_of(filter);
        for (int depth = 0; goes_deeper(key, depth); ++depth) {
            std::unique_ptr<Node>& child = node->child(take_part(key));
            child = child ? std::move(child) : std::make_unique<Node>();
            node = child.get();
        }
        return key.empty() ? node->ending : node->open;
    }
    void erase(std::string_view filter, const Value& value) {
        std::erase(at(filter), value);
        prune(root_, key_of(filter), 0);
    }
    bool empty() const { return root_.empty(); }

    template <typename Visit>
    void for_each_candidate(std::string_view topic, const Visit& visit) const {
        walk(root_, key_of(topic), visit);
    }

private:
    // A longer filter stays at this depth, which bounds the memory of each one.
    static constexpr int depth_max = 8;

    struct Node {
        std::map<std::string, std::unique_ptr<Node>, std::less<>> literals;
        std::unique_ptr<Node> any;  // for `*`
        std::vector<Value> ending;
        std::vector<Value> open;  // their filters go on with `**`, or beyond depth_max

        std::unique_ptr<Node>& child(std::string_view part) {
            return part == "*" ? any : literals[std::string(part)];
        }
        bool empty() const { return literals.empty() && !any && ending.empty() && open.empty(); }
    };

    // A key begins with a slash, or is empty.
    static std::string_view key_of(std::string_view text) {
        return text.substr(std::min(text.find('/'), text.size()));
    }
    static std::string_view take_part(std::string_view& key) {
        const std::string_view part = key.substr(1, key.find('/', 1) - 1);
        key.remove_prefix(1 + part.size());
        return part;
    }
    static bool goes_deeper(std::string_view key, int depth) {
        return !key.empty() && key != "/**" && depth < depth_max;
    }
    static void prune(Node& node, std::string_view key, int depth) {
        if (goes_deeper(key, depth)) {
            const std::string_view part = take_part(key);
            std::unique_ptr<Node>& child = node.child(part);
            prune(*child, key, depth + 1);
            if (child->empty()) {
                child = nullptr;
                node.literals.erase(std::string(part));
            }
        }
    }
    template <typename Visit>
    static void walk(const Node& node, std::string_view key, const Visit& visit) {
        std::ranges::for_each(node.open, std::ref(visit));
        if (key.empty()) {
            std::ranges::for_each(node.ending, std::ref(visit));
        } else if (node.any || !node.literals.empty()) {
            if (const auto found = node.literals.find(take_part(key));
                found != node.literals.end()) {
                walk(*found->second, key, visit);
            }
            if (node.any) {
                walk(*node.any, key, visit);
            }
        }
    }

    Node root_;
};

}  // namespace jetway::router::topics
