// TokenReview: finds the open tokens for several machines that no longer fit the mesh, by the rule of
// enrollment::why_outdated(). Blocking. It reads the file of any other token only once.
#pragma once

#include "base/address.h"
#include "router/connections/process_figures.h"
#include "runtime/daemon/certificates/ca_folder.h"

namespace jetway::daemon {

class TokenReview {
public:
    std::vector<router::ProcessFigures::OutdatedToken> outdated(
        const CaFolder& folder, const enrollment::Appointment& appointment,
        const std::vector<base::Address>& seeds);

private:
    std::set<std::string> skipped_;
};

}  // namespace jetway::daemon
