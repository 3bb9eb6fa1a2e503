#include "router/services/attachments.h"

#include <algorithm>

#include "envelope/announce.h"

namespace jetway::services {

bool Attachments::attach(ClientId client, const envelope::ServiceEntry& service,
                         std::uint64_t number, std::string_view owner) {
    std::vector<Instance>& instances = instances_[service.name];
    const auto known =
        std::find_if(instances.begin(), instances.end(),
                     [client](const Instance& instance) { return instance.client == client; });
    shares_.add(client, owner, envelope::most_catalog_bytes(service));
    if (known != instances.end()) {
        shares_.remove(client, envelope::most_catalog_bytes(known->service));
        known->service = service;
        return false;
    }
    instances.push_back({client, number, service, healthy(client)});
    names_[client].insert(service.name);
    return true;
}

bool Attachments::detach(ClientId client, std::string_view service) {
    const auto found = instances_.find(service);
    if (found == instances_.end()) {
        return false;
    }
    const auto instance =
        std::find_if(found->second.begin(), found->second.end(),
                     [client](const Instance& one) { return one.client == client; });
    if (instance == found->second.end()) {
        return false;
    }
    shares_.remove(client, envelope::most_catalog_bytes(instance->service));
    found->second.erase(instance);
    const auto names = names_.find(client);
    names->second.erase(found->first);
    if (names->second.empty()) {
        names_.erase(names);
        unhealthy_.erase(client);
    }
    if (found->second.empty()) {
        instances_.erase(found);
    }
    return true;
}

void Attachments::set_healthy(ClientId client, bool healthy) {
    if (healthy) {
        unhealthy_.erase(client);
    } else {
        unhealthy_.insert(client);
    }
    for (const std::string& name : names(client)) {
        for (Instance& instance : instances_[name]) {
            if (instance.client == client) {
                instance.healthy = healthy;
            }
        }
    }
}

const Instance* Attachments::find(ClientId client, std::string_view service) const {
    const auto found = instances_.find(service);
    if (found != instances_.end()) {
        for (const Instance& instance : found->second) {
            if (instance.client == client) {
                return &instance;
            }
        }
    }
    return nullptr;
}

std::vector<ClientId> Attachments::clients(std::string_view service) const {
    std::vector<ClientId> clients;
    if (const auto found = instances_.find(service); found != instances_.end()) {
        for (const Instance& instance : found->second) {
            clients.push_back(instance.client);
        }
    }
    return clients;
}

const Attachments::Names& Attachments::names(ClientId client) const {
    static const Names none;
    const auto found = names_.find(client);
    return found != names_.end() ? found->second : none;
}

}  // namespace jetway::services
