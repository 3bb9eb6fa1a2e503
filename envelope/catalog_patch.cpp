#include "envelope/catalog_patch.h"

#include <algorithm>

#include "envelope/packer.h"

namespace jetway::envelope {

namespace {

struct WrittenSplice {
    std::size_t index = 0;
    std::size_t removed = 0;
    base::Bytes added{};
};

void append_splice(Packer& packer, const WrittenSplice& splice) {
    packer.number(splice.index).number(splice.removed).binary(splice.added);
}

WrittenSplice head_splice(base::ByteView before, base::ByteView after) {
    const auto same =
        static_cast<std::size_t>(std::ranges::mismatch(before, after).in1 - before.begin());
    before = before.subspan(same);
    after = after.subspan(same);
    while (!before.empty() && !after.empty() && before.back() == after.back()) {
        before = before.first(before.size() - 1);
        after = after.first(after.size() - 1);
    }
    return {same, before.size(), {after.begin(), after.end()}};
}

void append_splices(Packer& packer, const CatalogEntries& before, const CatalogEntries& after) {
    std::vector<WrittenSplice> splices;
    before.compare(after, [&](std::size_t index, const CatalogEntries::Item& item, bool is_added) {
        if (splices.empty() || splices.back().index + splices.back().removed != index) {
            splices.push_back({index});
        }
        if (is_added) {
            base::append(splices.back().added, item.raw);
        } else {
            ++splices.back().removed;
        }
    });
    packer.array(3 * splices.size());
    for (const WrittenSplice& splice : splices) {
        append_splice(packer, splice);
    }
}

// The splice must lie between `from` and `size`.
bool read_splice(Cursor& cursor, std::size_t from, std::size_t size, CatalogEntries::Splice& splice,
                 base::ByteView& added) {
    std::uint64_t index = 0;
    std::uint64_t removed = 0;
    if (!cursor.read_unsigned(index) || !cursor.read_unsigned(removed) ||
        !cursor.read_binary(added) || index < from || index > size || removed > size - index) {
        return false;
    }
    splice = {static_cast<std::size_t>(index), static_cast<std::size_t>(removed)};
    return true;
}

bool apply_splices(Cursor& cursor, const CatalogEntries& before, bool are_topics,
                   CatalogEntries& after) {
    std::uint32_t count = 0;
    if (!cursor.read_array(count) || count % 3 != 0) {
        return false;
    }
    std::vector<CatalogEntries::Splice> splices;
    for (std::size_t from = 0; count > 0; count -= 3) {
        CatalogEntries::Splice& splice = splices.emplace_back();
        base::ByteView added;
        if (!read_splice(cursor, from, before.size(), splice, added)) {
            return false;
        }
        from = splice.index + splice.removed;
        CatalogEntries::Builder builder;
        for (Cursor entries(added); !entries.at_end();) {
            base::ByteView raw;
            CatalogService entry;
            if (!entries.read_raw(raw)) {
                return false;
            }
            if (Cursor one(raw); !read_catalog_service(one, entry) ||
                                 (entry.address == topic_address) != are_topics) {
                return false;
            }
            builder.add(std::move(entry), raw);
        }
        splice.added = builder.finish();
    }
    after = splices.empty() ? before : before.spliced(splices);
    return true;
}

}  // namespace

CatalogPatch make_patch(const Catalog& before, const Catalog& after) {
    CatalogPatch patch{before.content, {}};
    Packer packer(patch.edits);
    append_splice(packer, head_splice(before.head, after.head));
    append_splices(packer, before.services, after.services);
    append_splices(packer, before.topics, after.topics);
    return patch;
}

std::optional<Catalog> apply_patch(const Catalog& before, const CatalogPatch& patch) {
    Cursor cursor(patch.edits);
    CatalogEntries::Splice splice;
    base::ByteView added;
    if (patch.base != before.content || before.is_irregular ||
        !read_splice(cursor, 0, before.head.size(), splice, added)) {
        return std::nullopt;
    }
    const base::ByteView head(before.head);
    base::Bytes without_entries;
    Packer(without_entries)
        .raw(head.first(splice.index))
        .raw(added)
        .raw(head.subspan(splice.index + splice.removed))
        .array(0);
    base::Result<Catalog> after = read_catalog(without_entries);
    if (!after || after->is_irregular || after->head.size() + 1 != without_entries.size() ||
        !apply_splices(cursor, before.services, false, after->services) ||
        !apply_splices(cursor, before.topics, true, after->topics) || !cursor.at_end()) {
        return std::nullopt;
    }
    after->hash();
    return std::move(*after);
}

}  // namespace jetway::envelope
