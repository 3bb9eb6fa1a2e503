// Finds the names whose entries differ between two catalogs of one machine. For sorted catalogs, that
// costs as much as the change, no matter how many names they list.
#pragma once

#include <string_view>
#include <vector>

#include "envelope/announce.h"

namespace jetway::router {

struct ChangedEntry {
    std::string_view service;
    const envelope::CatalogService* now = nullptr;  // nullptr if the service is gone
};

// For each name that differs, returns all entries that it has in `after`, in their order there.
// The result is sorted by name, and valid as long as both lists.
std::vector<ChangedEntry> changed_entries(const envelope::CatalogEntries& before,
                                          const envelope::CatalogEntries& after);
// The same for the services of two catalogs. A null one lists nothing.
std::vector<ChangedEntry> changed_entries(const envelope::Catalog* before,
                                          const envelope::Catalog* after);

}  // namespace jetway::router
