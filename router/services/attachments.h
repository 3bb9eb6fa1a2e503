// Attachments: which connection of this router attached which service.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "envelope/service_entry.h"
#include "router/services/catalog_shares.h"

namespace jetway::services {

// One attached service.
struct Instance {
    ClientId client = 0;
    std::uint64_t number = 0;  // unique among the instances of this machine and incarnation
    envelope::ServiceEntry service;
    bool healthy = true;  // its connection answers PINGs
};

class Attachments {
public:
    using Names = std::set<std::string, std::less<>>;

    // Adds an instance with that number. If the client has attached the service before, the
    // instance keeps its old number and gets the new metadata, and the result is false. `owner` is
    // the user to whose share of the catalog the service counts.
    bool attach(ClientId client, const envelope::ServiceEntry& service, std::uint64_t number,
                std::string_view owner = {});
    // Returns false if the client has not attached the service.
    bool detach(ClientId client, std::string_view service);

    // Sets the health of all instances of a client.
    void set_healthy(ClientId client, bool healthy);
    bool healthy(ClientId client) const { return !unhealthy_.contains(client); }

    // Instances by service, in the order in which they attached. Every service has at least one.
    const std::map<std::string, std::vector<Instance>, std::less<>>& instances() const {
        return instances_;
    }
    // The instance of this client, or nullptr.
    const Instance* find(ClientId client, std::string_view service) const;
    // The clients that attached the service.
    std::vector<ClientId> clients(std::string_view service) const;
    // The services that a client has attached.
    const Names& names(ClientId client) const;
    const CatalogShares& shares() const { return shares_; }
    void count_refusal(std::string_view owner, base::Instant now) {
        shares_.count_refusal(owner, now);
    }

private:
    std::map<std::string, std::vector<Instance>, std::less<>> instances_;
    std::map<ClientId, Names> names_;
    std::set<ClientId> unhealthy_;
    CatalogShares shares_;
};

}  // namespace jetway::services
