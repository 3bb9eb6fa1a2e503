#include "router/connections/options.h"

namespace jetway::router {

gossip::Rules gossip_rules_of(const Options& options) {
    gossip::Rules rules;
    rules.lists = options.strict_services;
    rules.access = options.access;
    for (const ConfiguredLink& link : options.links) {
        if (!link.announce.all()) {
            rules.neighbours.emplace(link.peer, link.announce);
        }
    }
    return rules;
}

services::Deployment deployment_of(const Options& options) {
    services::Deployment deployment{
        .services = options.services, .check = options.check, .most = options.terminal.services};
    if (options.strict_services) {
        auto ours = options.strict_services->find(options.machine);
        ours = ours != options.strict_services->end() ? ours : options.strict_services->find("*");
        deployment.allowed.emplace();
        if (ours != options.strict_services->end()) {
            deployment.allowed = ours->second;
        }
    }
    deployment.machine = options.machine;
    deployment.has_members = options.keeps_members;
    deployment.access = options.access;
    deployment.shared_policies = options.shared_policies;
    return deployment;
}

}  // namespace jetway::router
