#include "router/refusals/refusals.h"

#include "envelope/address.h"

namespace jetway::router {

void RefusalRecord::count(std::string_view destination, Refusal refusal) {
    const std::string_view service = envelope::split_address(destination).service;
    if (!envelope::valid_name(service) || envelope::reserved_name(service)) {
        return;
    }
    auto found = by_service_.find(service);
    if (found == by_service_.end()) {
        if (by_service_.size() >= most_services) {
            return;
        }
        found = by_service_.emplace(service, Refusals{}).first;
    }
    ++found->second[static_cast<std::size_t>(refusal)];
}

}  // namespace jetway::router
