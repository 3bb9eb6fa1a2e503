#include "faces/console/split_warning.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "faces/console/fields.h"

namespace jetway::console {

using envelope::Json;

void warn_of_missing_versions(Host& host, const services::Split& split, const Json& lookup) {
    const Json& instances = list_at(lookup, "instances");
    for (const services::Split::Part& part : split.parts()) {
        const auto has_it = [&](const Json& one) {
            return text_at(one, "version") == part.version;
        };
        if (part.weight > 0 && !instances.empty() &&
            std::none_of(instances.begin(), instances.end(), has_it)) {
            host.complain("split",
                          {"warning", "no instance that is up has the version " + part.version +
                                          ", so other instances get its callers"});
        }
    }
}

Json split_lookup_arguments(std::string_view service) {
    return {{"service", service}, {"withPolicy", true}};
}

void warn_of_present_split(Host& host, const Json& lookup) {
    if (const auto policy = services::parse_policy(text_at(lookup, "policy"))) {
        warn_of_missing_versions(host, policy->split, lookup);
    }
}

}  // namespace jetway::console
