// The part of `jetway apply` that a promoted standby needs, too.
#pragma once

#include "cli/membership/machine_setup.h"
#include "cli/options.h"

namespace jetway::cli {

// Signs the `mesh.yml` in force again, which gives the issuer's rights in it to `place.issuer`. It
// prints what `jetway apply` prints, and returns its exit code.
int apply_again(const CaPlace& place, const RouterOptions& router);

}  // namespace jetway::cli
