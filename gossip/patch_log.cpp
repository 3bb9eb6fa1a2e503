#include "gossip/patch_log.h"

#include <algorithm>

#include "envelope/catalog_patch.h"

namespace jetway::gossip {

namespace {

constexpr std::size_t log_bytes_max = std::size_t{64} << 10U;
constexpr std::size_t patch_overhead_bytes = 12;

}  // namespace

std::size_t bytes_of(Patches patches) {
    std::size_t bytes = 0;
    for (const envelope::CatalogPatch& patch : patches) {
        bytes += patch.edits.size() + patch_overhead_bytes;
    }
    return bytes;
}

void PatchLog::add(const envelope::Catalog* before, const envelope::Catalog& after,
                   Patches patches) {
    if (before == nullptr || before->is_irregular || after.is_irregular ||
        before->incarnation != after.incarnation || before->revision >= after.revision) {
        return clear();
    }
    if (patches.empty()) {
        patches_.push_back(envelope::make_patch(*before, after));
    }
    patches_.insert(patches_.end(), patches.begin(), patches.end());
    // More than half of the catalog isn't worth the memory.
    Patches kept(patches_);
    for (std::size_t bytes = bytes_of(kept);
         bytes > std::min(after.size() / 2, log_bytes_max) || kept.size() > envelope::max_patches;
         kept = kept.subspan(1)) {
        bytes -= bytes_of(kept.first(1));
    }
    patches_.erase(patches_.begin(), patches_.end() - std::ssize(kept));
}

std::optional<Patches> PatchLog::since(std::uint64_t content) const {
    const auto first = std::ranges::find(patches_, content, &envelope::CatalogPatch::base);
    return first != patches_.end() ? std::optional(Patches(first, patches_.end())) : std::nullopt;
}

std::optional<envelope::Catalog> patched(const envelope::Catalog& ours, Patches patches,
                                         const envelope::CatalogUpdate& update) {
    std::optional<envelope::Catalog> result;
    for (const envelope::CatalogPatch& patch : patches) {
        result = envelope::apply_patch(result ? *result : ours, patch);
        if (!result) {
            return std::nullopt;
        }
    }
    if (!result || result->content != update.content || result->machine_id != update.machine_id ||
        result->incarnation != update.incarnation || result->revision != update.revision) {
        return std::nullopt;
    }
#ifdef JETWAY_WITHOUT_PATCHED_REMOVALS  // a test build with this bug: the simulator must find it
    if (result->services.size() < ours.services.size()) {
        result->services = ours.services;
    }
#endif
    return result;
}

}  // namespace jetway::gossip
