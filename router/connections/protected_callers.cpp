#include "router/connections/protected_callers.h"

#include "protocols/enrollment/ephemeral.h"

namespace jetway::router {

void ProtectedCallers::insert(std::string_view key) {
    if (names_.size() >= crowd && enrollment::is_ephemeral_name(key)) {
        key = all_ephemeral;
    }
    names_.emplace(names_.size() < size_max ? key : everybody);
}

bool ProtectedCallers::covers_ephemeral(std::string_view key) const {
    return names_.contains(all_ephemeral) && enrollment::is_ephemeral_name(key);
}

}  // namespace jetway::router
