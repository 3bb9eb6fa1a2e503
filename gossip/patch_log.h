// PatchLog: the last patches that have led to a machine's catalog. Neighbours that have one of the
// catalogs on that way get the patches instead of the whole one.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "envelope/announce.h"

namespace jetway::gossip {

using Patches = std::span<const envelope::CatalogPatch>;

std::size_t bytes_of(Patches patches);

class PatchLog {
public:
    // `after` replaces `before`, which may be null. Without `patches`, the log makes its own.
    void add(const envelope::Catalog* before, const envelope::Catalog& after, Patches patches = {});
    void clear() { patches_ = {}; }
    // The patches from the catalog with that content to the present one.
    std::optional<Patches> since(std::uint64_t content) const;

private:
    std::vector<envelope::CatalogPatch> patches_;
};

// The catalog of the update, if `patches` lead there from `ours`.
std::optional<envelope::Catalog> patched(const envelope::Catalog& ours, Patches patches,
                                         const envelope::CatalogUpdate& update);

}  // namespace jetway::gossip
