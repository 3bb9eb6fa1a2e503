// Presence: shows in the mesh which routing file an ingress uses. It attaches the service `ingress`
// with the file's version. So `jetway ingress status` lists the versions of all machines.
#pragma once

#include <optional>
#include <string>

#include "cli/find_router.h"

namespace jetway::cli {

class Presence {
public:
    Presence(client::Runtime& runtime, const RouterAccess& access)
        : router_(runtime, access.router, access.options) {}

    void tell(const std::string& version);

private:
    std::optional<std::string> version_;
    client::Client router_;
};

}  // namespace jetway::cli
