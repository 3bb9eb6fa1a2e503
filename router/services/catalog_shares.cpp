#include "router/services/catalog_shares.h"

namespace jetway::services {

void CatalogShares::add(ClientId client, std::string_view owner, std::size_t bytes) {
    Share& share = clients_.try_emplace(client, Share{std::string(owner), 0}).first->second;
    share.bytes += bytes;
    owners_.take(share.owner, bytes);
}

void CatalogShares::remove(ClientId client, std::size_t bytes) {
    const auto found = clients_.find(client);
    found->second.bytes -= bytes;
    owners_.give_back(found->second.owner, bytes);
    if (found->second.bytes == 0) {
        clients_.erase(found);
    }
}

}  // namespace jetway::services
