// Where the domain of a service comes from, and whether it was dropped there on purpose.
//
// A domain also vanishes from the route table while its machine is down or off the `offer` list, and
// while the policy of another file wins. None of that may free the name of a protected service.
#pragma once

#include <string>
#include <vector>

#include "router/router.h"

namespace jetway::router {

struct ServiceDomain {
    std::string domain;
    std::string service;
    std::string set_at;  // empty for `mesh.yml` and the issuer's commands, which each router stores
};

std::vector<ServiceDomain> service_domains(Router& router);

// For a domain that service_domains() no longer lists.
bool is_domain_dropped(Router& router, const ServiceDomain& former);

}  // namespace jetway::router
