#include "router/services/catalog_shares.h"

namespace jetway::services {

void CatalogShares::add(ClientId client, std::string_view owner, std::size_t bytes) {
    Share& share = clients_.try_emplace(client, Share{std::string(owner), 0}).first->second;
    share.bytes += bytes;
    owners_[share.owner] += bytes;
    used_ += bytes;
}

void CatalogShares::remove(ClientId client, std::size_t bytes) {
    const auto found = clients_.find(client);
    const auto owner = owners_.find(found->second.owner);
    found->second.bytes -= bytes;
    owner->second -= bytes;
    used_ -= bytes;
    if (owner->second == 0) {
        owners_.erase(owner);
    }
    if (found->second.bytes == 0) {
        clients_.erase(found);
    }
}

std::size_t CatalogShares::used_by(std::string_view owner) const {
    const auto found = owners_.find(owner);
    return found != owners_.end() ? found->second : 0;
}

std::size_t CatalogShares::room_of(std::string_view owner) const {
    const std::size_t free = most > used_ ? most - used_ : 0;
    const std::size_t ours = used_by(owner);
    return free > ours ? (free - ours) / 2 : 0;
}

}  // namespace jetway::services
