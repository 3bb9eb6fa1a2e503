#include "envelope/catalog_entries.h"

#include <algorithm>
#include <span>
#include <tuple>
#include <utility>

#include "base/fnv.h"

namespace jetway::envelope {

namespace {

constexpr std::size_t block_entries_max = 512;

using BlockSpan = std::span<const std::shared_ptr<const CatalogEntries::Block>>;

// True for one entry in 64: the six highest bits of its 32-bit FNV-1a hash are 0.
bool ends_block(base::ByteView raw) {
    return base::fnv32(raw) >> 26U == 0;
}

// Returns the index behind the blocks of `before`.
std::size_t compare_blocks(BlockSpan before, BlockSpan after, std::size_t index,
                           const CatalogEntries::Difference& visit) {
    std::vector<CatalogEntries::Item> old_items;
    std::vector<CatalogEntries::Item> new_items;
    for (const auto& block : before) {
        block->append_items(old_items);
    }
    for (const auto& block : after) {
        block->append_items(new_items);
    }
    const auto key = [](const CatalogEntries::Item& item) {
        return std::tie(item.entry->service.name, item.entry->instance);
    };
    auto now = new_items.begin();
    for (const CatalogEntries::Item& old : old_items) {
        for (; now != new_items.end() && key(*now) < key(old); ++now) {
            visit(index, *now, true);
        }
        if (now != new_items.end() && std::ranges::equal(old.raw, now->raw)) {
            ++now;
        } else {
            visit(index, old, false);
        }
        ++index;
    }
    for (; now != new_items.end(); ++now) {
        visit(index, *now, true);
    }
    return index;
}

}  // namespace

void CatalogEntries::Block::append_items(std::vector<Item>& to) const {
    Cursor cursor(raw);
    for (const CatalogService& entry : entries) {
        Item& item = to.emplace_back(Item{&entry, {}});
        static_cast<void>(cursor.read_raw(item.raw));
    }
}

void CatalogEntries::Builder::add(CatalogService entry, base::ByteView raw) {
    open_.is_sorted = open_.is_sorted && (open_.entries.empty() ||
                                          open_.entries.back().service.name <= entry.service.name);
    open_.entries.push_back(std::move(entry));
    base::append(open_.raw, raw);
    open_.is_closed = open_.entries.size() == block_entries_max || ends_block(raw);
    if (open_.is_closed) {
        close_block();
    }
}

void CatalogEntries::Builder::add(CatalogService entry) {
    base::Bytes raw;
    append_catalog_service(raw, entry);
    add(std::move(entry), raw);
}

void CatalogEntries::Builder::add(const std::shared_ptr<const Block>& block, bool is_last) {
    if (open_.entries.empty() && (block->is_closed || is_last)) {
        return append(block);
    }
    std::vector<Item> items;
    block->append_items(items);
    for (const Item& item : items) {
        add(*item.entry, item.raw);
    }
}

void CatalogEntries::Builder::close_block() {
    open_.hash = sha256(open_.raw);
    open_.entries.shrink_to_fit();
    open_.raw = base::Bytes(open_.raw);  // without spare capacity
    append(std::make_shared<const Block>(std::exchange(open_, {})));
}

void CatalogEntries::Builder::append(std::shared_ptr<const Block> block) {
    list_.is_sorted_ = list_.is_sorted_ && block->is_sorted &&
                       (list_.empty() || list_.blocks_.back()->entries.back().service.name <=
                                             block->entries.front().service.name);
    list_.size_ += block->entries.size();
    list_.bytes_ += block->raw.size();
    list_.blocks_.push_back(std::move(block));
}

CatalogEntries CatalogEntries::Builder::finish() {
    if (!open_.entries.empty()) {
        close_block();
    }
    return std::move(list_);
}

CatalogEntries::CatalogEntries(std::vector<CatalogService> entries) {
    Builder builder;
    for (CatalogService& entry : entries) {
        builder.add(std::move(entry));
    }
    *this = builder.finish();
}

CatalogEntries::Iterator CatalogEntries::lower_bound(std::string_view name) const {
    const auto is_before = [name](const CatalogService& one) { return one.service.name < name; };
    const auto block = std::ranges::partition_point(
        blocks_, [&](const auto& one) { return is_before(one->entries.back()); });
    if (block == blocks_.end()) {
        return end();
    }
    const std::vector<CatalogService>& entries = (*block)->entries;
    return {block, static_cast<std::size_t>(std::ranges::partition_point(entries, is_before) -
                                            entries.begin())};
}

void CatalogEntries::edit(const std::function<void(std::vector<CatalogService>&)>& change) {
    std::vector<CatalogService> entries(begin(), end());
    change(entries);
    *this = CatalogEntries(std::move(entries));
}

std::size_t CatalogEntries::erase_if(const std::function<bool(const CatalogService&)>& is_erased) {
    std::size_t erased = 0;
    if (std::any_of(begin(), end(), is_erased)) {
        edit([&](std::vector<CatalogService>& all) { erased = std::erase_if(all, is_erased); });
    }
    return erased;
}

CatalogEntries CatalogEntries::with(const ByName& changes) const {
    std::vector<Splice> splices;
    auto block = blocks_.begin();
    std::size_t block_index = 0;
    for (const auto& [name, entries] : changes) {
        Iterator at = lower_bound(name);
        for (; block != at.block; ++block) {
            block_index += (*block)->entries.size();
        }
        std::size_t index = block_index + at.index;
        std::vector<const CatalogService*> old;
        for (; at != end() && at->service.name == name; ++at) {
            old.push_back(&*at);
        }
        // Of a pool's many workers, usually one has changed.
        std::span added(entries);
        std::span removed(old);
        for (; !added.empty() && !removed.empty() && added.front() == *removed.front(); ++index) {
            added = added.subspan(1);
            removed = removed.subspan(1);
        }
        while (!added.empty() && !removed.empty() && added.back() == *removed.back()) {
            added = added.first(added.size() - 1);
            removed = removed.first(removed.size() - 1);
        }
        if (!added.empty() || !removed.empty()) {
            splices.push_back({index, removed.size(), std::vector(added.begin(), added.end())});
        }
    }
    return spliced(splices);
}

CatalogEntries CatalogEntries::spliced(const std::vector<Splice>& splices) const {
    Builder builder;
    auto splice = splices.begin();
    std::size_t index = 0;
    std::size_t removed_until = 0;
    const auto add_due = [&] {
        for (; splice != splices.end() && splice->index == index; ++splice) {
            for (const auto& block : splice->added.blocks_) {
                builder.add(block, false);
            }
            removed_until = index + splice->removed;
        }
    };
    for (const auto& block : blocks_) {
        const std::size_t behind = index + block->entries.size();
        if (removed_until <= index && (splice == splices.end() || splice->index >= behind)) {
            builder.add(block, behind == size_ && splice == splices.end());
            index = behind;
            continue;
        }
        std::vector<Item> items;
        block->append_items(items);
        for (const Item& item : items) {
            add_due();
            if (index++ >= removed_until) {
                builder.add(*item.entry, item.raw);
            }
        }
    }
    add_due();
    return builder.finish();
}

void CatalogEntries::compare(const CatalogEntries& after, const Difference& visit) const {
    BlockSpan old(blocks_);
    BlockSpan now(after.blocks_);
    while (!old.empty() && !now.empty() && old.back()->hash == now.back()->hash) {
        old = old.first(old.size() - 1);
        now = now.first(now.size() - 1);
    }
    std::size_t index = 0;
    for (; !old.empty() && !now.empty() && old.front()->hash == now.front()->hash;
         old = old.subspan(1), now = now.subspan(1)) {
        index += old.front()->entries.size();
    }
    std::map<Sha256, std::size_t> places;
    for (std::size_t i = 0; i < old.size(); ++i) {
        places.emplace(old[i]->hash, i);
    }
    std::size_t old_from = 0;
    std::size_t now_from = 0;
    for (std::size_t i = 0; i < now.size(); ++i) {
        if (const auto same = places.find(now[i]->hash);
            same != places.end() && same->second >= old_from) {
            index = compare_blocks(old.subspan(old_from, same->second - old_from),
                                   now.subspan(now_from, i - now_from), index, visit) +
                    now[i]->entries.size();
            old_from = same->second + 1;
            now_from = i + 1;
        }
    }
    compare_blocks(old.subspan(old_from), now.subspan(now_from), index, visit);
}

bool operator==(const CatalogEntries& a, const CatalogEntries& b) {
    return std::ranges::equal(a.blocks_, b.blocks_, [](const auto& one, const auto& other) {
        return one->hash == other->hash;
    });
}

}  // namespace jetway::envelope
