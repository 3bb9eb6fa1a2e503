// Finds the services whose entries differ between two catalogs of one machine. So a new catalog
// costs little more than reading it, no matter how many services it lists.
#pragma once

#include <string_view>
#include <vector>

#include "envelope/announce.h"

namespace jetway::router {

struct ChangedEntry {
    std::string_view service;
    const envelope::CatalogService* now = nullptr;  // nullptr if the service is gone
};

// For each service that differs, returns all entries that it has in `after`, in their order there.
// The result is sorted by name, and valid as long as both catalogs. Each of them may be nullptr,
// which means that it lists nothing. It is fastest if both are sorted by name.
std::vector<ChangedEntry> changed_entries(const envelope::Catalog* before,
                                          const envelope::Catalog* after);

}  // namespace jetway::router
