#include "router/table/catalog_changes.h"

#include <algorithm>

namespace jetway::router {

std::vector<ChangedEntry> changed_entries(const envelope::CatalogEntries& before,
                                          const envelope::CatalogEntries& after) {
    std::vector<std::string_view> names;
    before.compare(after, [&names](std::size_t, const envelope::CatalogEntries::Item& item, bool) {
        names.emplace_back(item.entry->service.name);
    });
    std::ranges::sort(names);
    names.erase(std::unique(names.begin(), names.end()), names.end());

    std::vector<ChangedEntry> listed;
    if (after.is_sorted()) {
        for (const std::string_view name : names) {
            for (auto at = after.lower_bound(name); at != after.end() && at->service.name == name;
                 ++at) {
                listed.push_back({name, &*at});
            }
        }
    } else {
        for (const envelope::CatalogService& entry : after) {
            if (std::ranges::binary_search(names, std::string_view(entry.service.name))) {
                listed.push_back({entry.service.name, &entry});
            }
        }
        std::ranges::stable_sort(listed, {}, &ChangedEntry::service);
    }
    std::vector<ChangedEntry> changed;
    auto next = listed.begin();
    for (const std::string_view name : names) {
        if (next == listed.end() || next->service != name) {
            changed.push_back({name, nullptr});
        }
        for (; next != listed.end() && next->service == name; ++next) {
            changed.push_back(*next);
        }
    }
    return changed;
}

std::vector<ChangedEntry> changed_entries(const envelope::Catalog* before,
                                          const envelope::Catalog* after) {
    static const envelope::CatalogEntries none;
    return changed_entries(before != nullptr ? before->services : none,
                           after != nullptr ? after->services : none);
}

}  // namespace jetway::router
