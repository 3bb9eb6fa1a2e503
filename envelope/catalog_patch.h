// The edits of a CatalogPatch (docs/protocol.md, "Catalog patches").
#pragma once

#include <optional>

#include "envelope/announce.h"

namespace jetway::envelope {

// Neither catalog may be irregular.
CatalogPatch make_patch(const Catalog& before, const Catalog& after);

// Returns nothing if the patch is for another catalog, or is malformed. The result is what
// read_catalog() makes of its bytes, so the caller must check it like any other catalog.
std::optional<Catalog> apply_patch(const Catalog& before, const CatalogPatch& patch);

}  // namespace jetway::envelope
