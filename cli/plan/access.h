// What the access rules of a deployment mean for each service that it lists.
#pragma once

#include <string>
#include <vector>

#include "config/deployment.h"

namespace jetway::cli {

struct ServiceAccess {
    std::string service;
    std::string machine;  // that offers it
    std::string rule;     // there; empty if it is protected only by security.end_to_end
    std::vector<std::string> callers{};
    std::vector<std::string> refused{};  // by the rules at either end, or for lack of one
};

// Only protected services have a row.
std::vector<ServiceAccess> study_access(const config::Deployment& deployment);

}  // namespace jetway::cli
