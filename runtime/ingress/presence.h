// Presence: shows in the mesh which routing file an ingress uses. It attaches the service `ingress`
// with the file's version. So `jetway ingress status` lists the versions of all machines.
#pragma once

#include <optional>
#include <string>

#include "runtime/client/client.h"
#include "runtime/ingress/output.h"

namespace jetway::ingress {

class Presence {
public:
    Presence(client::Runtime& runtime, const client::RouterAccess& access, const Output& output)
        : output_(output), router_(runtime, access.router, access.options) {}

    void tell(const std::string& version);

private:
    const Output& output_;
    std::optional<std::string> version_;
    client::Client router_;
};

}  // namespace jetway::ingress
