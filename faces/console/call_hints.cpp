#include "faces/console/call_hints.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

#include "base/near_miss.h"
#include "envelope/address.h"
#include "faces/console/fields.h"

namespace jetway::console {

namespace {

// `truck-7` and `truck-8`, or `site-a` and `site-b`, are two machines, of which one may be off.
bool is_sibling(std::string_view one, std::string_view other) {
    const auto digits_of = [](std::string_view name) {
        std::string digits;
        std::ranges::copy_if(name, std::back_inserter(digits),
                             [](char c) { return c >= '0' && c <= '9'; });
        return digits;
    };
    const auto [here, there] = std::ranges::mismatch(one, other);
    return digits_of(one) != digits_of(other) ||
           (one.size() == other.size() && one.end() - here == 1);
}

}  // namespace

std::string misspelling_hint(const envelope::Json& services, std::string_view destination,
                             const envelope::Json& way) {
    const envelope::Address address = envelope::split_address(destination);
    std::set<std::string> names;
    std::set<std::string> machines;  // that have the service
    for (const envelope::Json& row : list_at(services, "services")) {
        if (flag_at(row, "onlyPolicy")) {
            continue;
        }
        names.insert(text_at(row, "name"));
        if (text_at(row, "name") == address.service) {
            machines.insert(text_at(row, "machineId"));
        }
    }
    std::optional<std::string> meant;
    if (machines.empty()) {
        meant = flag_at(way, "knowsService")
                    ? std::nullopt
                    : base::near_miss(address.service, {names.begin(), names.end()});
        if (meant) {
            *meant += destination.substr(address.service.size());
        }
    } else if (!address.machine.empty() && !address.everywhere() &&
               !machines.contains(std::string(address.machine)) && !flag_at(way, "knowsMachine")) {
        meant = base::near_miss(address.machine, {machines.begin(), machines.end()});
        meant = meant && !is_sibling(address.machine, *meant)
                    ? std::optional(envelope::make_address(address.service, *meant))
                    : std::nullopt;
    }
    return meant ? "did you mean `" + *meant + "`?" : "";
}

std::string busy_instance_hint(const envelope::Json& services, std::string_view destination,
                               std::string_view policy) {
    const std::string kind(policy.substr(0, policy.find(' ')));
    const auto count =
        std::ranges::count_if(list_at(services, "services"), [&](const envelope::Json& row) {
            return text_at(row, "name") == destination && text_at(row, "health") == "up" &&
                   flag_at(row, "reachable");
        });
    if (count < 2 || kind.empty() || kind == "pool" || kind == "least-conn") {
        return {};
    }
    const std::string service(destination);
    return service + " has " + std::to_string(count) + " instances, but its policy `" + kind +
           "` doesn't avoid a busy one. After `jetway policy " + service +
           " pool`, each call goes to a free instance, and with `least-conn` to the least busy one";
}

}  // namespace jetway::console
