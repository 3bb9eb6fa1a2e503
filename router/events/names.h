// Names: stores each text once, even if many Name objects refer to it. The last of them frees it. A
// Name has the size of one pointer. A stored text takes its length and about 80 bytes.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace jetway::router {

class Names;

// Refers to a text in a Names, which must outlive it. A default Name has an empty text.
class Name {
public:
    Name() = default;
    Name(const Name& other);
    Name(Name&& other) noexcept : node_(std::exchange(other.node_, nullptr)) {}
    Name& operator=(Name other) noexcept {
        std::swap(node_, other.node_);
        return *this;
    }
    ~Name();

    std::string_view text() const;
    explicit operator bool() const { return node_ != nullptr; }

    // Compares the texts. Both must come from the same Names object.
    friend bool operator==(const Name& a, const Name& b) { return a.node_ == b.node_; }

private:
    friend class Names;
    struct Uses {
        std::size_t count = 0;
        Names* of = nullptr;
    };
    using Node = std::pair<const std::string, Uses>;
    explicit Name(Node* node);

    Node* node_ = nullptr;
};

class Names {
public:
    Names() = default;
    Names(const Names&) = delete;
    Names& operator=(const Names&) = delete;

    // Stores the text if it is new. For an empty text, returns a default Name.
    Name name(std::string_view text);

    // How many different texts are stored.
    std::size_t size() const { return nodes_.size(); }

private:
    friend class Name;
    struct Hash {
        using is_transparent = void;
        std::size_t operator()(std::string_view text) const {
            return std::hash<std::string_view>{}(text);
        }
    };
    std::unordered_map<std::string, Name::Uses, Hash, std::equal_to<>> nodes_;
};

}  // namespace jetway::router
