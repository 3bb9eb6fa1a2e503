// RevocationCount: how many revocations every router must have. Only the routers with the latest
// horizon set that number, because the others still count revocations that have expired. Agents
// don't set it either, because they go on trusting a CA that has been replaced.
#pragma once

#include <algorithm>
#include <cstdint>
#include <tuple>

#include "faces/console/fields.h"

namespace jetway::console {

class RevocationCount {
public:
    void add(const envelope::Json& status) {
        if (!status.is_object()) {
            return;
        }
        has_former_ = has_former_ || number_at(status, "formerRevocations") > 0;
        best_ = std::max(best_,
                         std::tuple(!status.contains("agent"),
                                    number_at(status, "revocationHorizonUnixMs"), known(status)));
    }
    std::uint64_t expected() const { return std::get<2>(best_); }
    bool has_former() const { return has_former_; }
    // The revocations of a former CA don't count, because they can't spread.
    static std::uint64_t known(std::uint64_t all, std::uint64_t former) {
        return all - std::min(all, former);
    }
    static std::uint64_t known(const envelope::Json& status) {
        return known(number_at(status, "revocations"), number_at(status, "formerRevocations"));
    }

private:
    std::tuple<bool, std::uint64_t, std::uint64_t> best_;
    bool has_former_ = false;  // some router has revocations of a former CA
};

}  // namespace jetway::console
