// RevocationCount: how many revocations every router must have. Only the routers with the latest
// horizon set that number, because the others still count revocations that have expired.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "faces/console/fields.h"

namespace jetway::console {

class RevocationCount {
public:
    void add(const envelope::Json& status) {
        best_ = std::max(best_, std::pair(number_at(status, "revocationHorizonUnixMs"),
                                          number_at(status, "revocations")));
    }
    std::uint64_t expected() const { return best_.second; }

private:
    std::pair<std::uint64_t, std::uint64_t> best_;
};

}  // namespace jetway::console
