// Changes of single entries of a catalog, for tests.
#pragma once

#include "envelope/announce.h"

namespace jetway::envelope {

inline void add_entry(CatalogEntries& to, const CatalogService& entry) {
    to = to.spliced({{to.size(), 0, std::vector{entry}}});
}

inline CatalogService entry_named(std::string name, std::uint64_t instance = 0,
                                  Health health = Health::up) {
    CatalogService entry{.service = {}, .instance = instance, .health = health};
    entry.service.name = std::move(name);
    return entry;
}

}  // namespace jetway::envelope
