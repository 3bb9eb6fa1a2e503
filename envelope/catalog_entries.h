// CatalogEntries: the services or the topic names of a catalog, with their bytes.
//
// The entries are in immutable blocks, which the revisions of a catalog share. An entry's own bytes
// say whether a block ends after it, so all routers cut the same blocks and get the same hashes.
// Copying, changing and comparing a list visit only the entries of the blocks that differ.
#pragma once

#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <vector>

#include "envelope/catalog_service.h"
#include "envelope/digest.h"

namespace jetway::envelope {

class CatalogEntries {
public:
    struct Item {
        const CatalogService* entry = nullptr;
        base::ByteView raw;
    };
    struct Block {
        std::vector<CatalogService> entries;
        base::Bytes raw;
        Sha256 hash{};
        bool is_sorted = true;   // by name
        bool is_closed = false;  // no entry could be added to it

        void append_items(std::vector<Item>& to) const;
    };
    using Blocks = std::vector<std::shared_ptr<const Block>>;
    class Builder;
    struct Splice;

    class Iterator {
    public:
        // NOLINTBEGIN(readability-identifier-naming)
        using value_type = CatalogService;
        using difference_type = std::ptrdiff_t;
        using iterator_category = std::forward_iterator_tag;
        using pointer = const CatalogService*;
        using reference = const CatalogService&;
        // NOLINTEND(readability-identifier-naming)

        reference operator*() const { return (*block)->entries[index]; }
        pointer operator->() const { return &**this; }
        Iterator& operator++() {
            if (++index == (*block)->entries.size()) {
                ++block;
                index = 0;
            }
            return *this;
        }
        Iterator operator++(int) {
            const Iterator before = *this;
            ++*this;
            return before;
        }
        friend bool operator==(const Iterator&, const Iterator&) = default;

        Blocks::const_iterator block{};
        std::size_t index = 0;
    };

    CatalogEntries() = default;
    CatalogEntries(std::vector<CatalogService> entries);  // NOLINT(google-explicit-constructor)

    Iterator begin() const { return {blocks_.begin()}; }
    Iterator end() const { return {blocks_.end()}; }
    std::size_t size() const { return size_; }
    bool empty() const { return size_ == 0; }
    std::size_t bytes() const { return bytes_; }
    const Blocks& blocks() const { return blocks_; }
    bool is_sorted() const { return is_sorted_; }
    // The first entry of a sorted list whose name isn't smaller.
    Iterator lower_bound(std::string_view name) const;

    // Changes the entries as a vector. All of them are encoded again, without their unknown keys.
    void edit(const std::function<void(std::vector<CatalogService>&)>& change);
    std::size_t erase_if(const std::function<bool(const CatalogService&)>& is_erased);
    // Gives each of these names other entries, or none. The list must be sorted.
    using ByName = std::map<std::string, std::vector<CatalogService>>;
    CatalogEntries with(const ByName& changes) const;
    // The splices must be in order, and must neither overlap nor reach beyond the list.
    CatalogEntries spliced(const std::vector<Splice>& splices) const;

    // Calls `visit` for each entry that only one of the two lists has, in their order. `index` is
    // the place in this list. The differences are the fewest if both lists are sorted.
    using Difference = std::function<void(std::size_t index, const Item& item, bool is_added)>;
    void compare(const CatalogEntries& after, const Difference& visit) const;

    friend bool operator==(const CatalogEntries& a, const CatalogEntries& b);

private:
    Blocks blocks_;  // none is empty
    std::size_t size_ = 0;
    std::size_t bytes_ = 0;
    bool is_sorted_ = true;
};

class CatalogEntries::Builder {
public:
    void add(CatalogService entry, base::ByteView raw);
    void add(CatalogService entry);
    // Shares the block if it can.
    void add(const std::shared_ptr<const Block>& block, bool is_last);
    CatalogEntries finish();

private:
    void close_block();
    void append(std::shared_ptr<const Block> block);

    CatalogEntries list_;
    Block open_;
};

struct CatalogEntries::Splice {
    std::size_t index = 0;
    std::size_t removed = 0;
    CatalogEntries added{};
};

}  // namespace jetway::envelope
