#include "router/table/catalog_changes.h"

#include <algorithm>

namespace jetway::router {

namespace {

using envelope::CatalogService;
using Entries = std::vector<CatalogService>;

bool by_name(const ChangedEntry& a, const ChangedEntry& b) {
    return a.service < b.service;
}

// Goes through both lists at once, and returns the name of every entry that has no equal partner.
std::vector<std::string_view> changed_names(const Entries& before, const Entries& after) {
    std::vector<std::string_view> names;
    auto old = before.begin();
    auto now = after.begin();
    while (old != before.end() || now != after.end()) {
        if (old != before.end() && now != after.end() && *old == *now) {
            ++old;
            ++now;
            continue;
        }
        const int order = now == after.end()    ? -1
                          : old == before.end() ? 1
                                                : old->service.name.compare(now->service.name);
        if (order <= 0) {
            names.emplace_back(old++->service.name);
        }
        if (order >= 0) {
            names.emplace_back(now++->service.name);
        }
    }
    std::sort(names.begin(), names.end());
    names.erase(std::unique(names.begin(), names.end()), names.end());
    return names;
}

}  // namespace

std::vector<ChangedEntry> changed_entries(const envelope::Catalog* before,
                                          const envelope::Catalog* after) {
    static const Entries none;
    std::vector<std::string_view> names;
    if (before != nullptr) {
        names = changed_names(before->services, after != nullptr ? after->services : none);
        if (names.empty()) {
            return {};
        }
    }
    std::vector<ChangedEntry> changed;
    for (const CatalogService& entry : after != nullptr ? after->services : none) {
        const std::string_view name = entry.service.name;
        if (before == nullptr || std::binary_search(names.begin(), names.end(), name)) {
            changed.push_back({name, &entry});
        }
    }
    if (!std::is_sorted(changed.begin(), changed.end(), by_name)) {
        std::stable_sort(changed.begin(), changed.end(), by_name);
    }
    const auto listed = static_cast<std::ptrdiff_t>(changed.size());
    for (const std::string_view name : names) {
        const ChangedEntry gone{name, nullptr};
        if (!std::binary_search(changed.begin(), changed.begin() + listed, gone, by_name)) {
            changed.push_back(gone);
        }
    }
    std::inplace_merge(changed.begin(), changed.begin() + listed, changed.end(), by_name);
    return changed;
}

}  // namespace jetway::router
