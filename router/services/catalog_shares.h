// CatalogShares: how much of this machine's catalog the services of each user take.
//
// Neighbours accept a catalog of at most 8 MiB. Services that clients attach may take half of that.
// Each user gets its base::FairShare of this half, however many connections it opens.
// The other 4 MiB are for what the deployment lists and for what is registered by request.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/fair_share.h"
#include "base/time.h"

namespace jetway::services {

using ClientId = std::uint32_t;  // the number of a connection to this router

class CatalogShares {
public:
    static constexpr std::size_t most = std::size_t{4} << 20U;  // bytes, of all users together

    // Notes that a client's services take more bytes, or fewer. A client's owner never changes.
    void add(ClientId client, std::string_view owner, std::size_t bytes);
    void remove(ClientId client, std::size_t bytes);

    // How many bytes the owner may add now.
    std::size_t room_of(std::string_view owner) const { return owners_.room_of(owner, most); }

    std::size_t used() const { return owners_.used(); }
    std::size_t used_by(std::string_view owner) const { return owners_.used_by(owner); }

    // Services that were refused because their owner had no room left.
    struct Refusals {
        std::uint64_t count = 0;
        std::string owner{};  // of the last ones
        base::Instant last{};
    };
    void count_refusal(std::string_view owner, base::Instant now) {
        refusals_ = {refusals_.count + 1, std::string(owner), now};
    }
    const Refusals& refusals() const { return refusals_; }

private:
    struct Share {
        std::string owner;
        std::size_t bytes = 0;
    };
    std::map<ClientId, Share> clients_;
    base::FairShare owners_;
    Refusals refusals_;
};

}  // namespace jetway::services
