#include "gossip/rules.h"

#include "envelope/pattern.h"

namespace jetway::gossip {

bool gives(const ServiceLists& lists, std::string_view machine, std::string_view service) {
    auto found = lists.find(machine);
    found = found != lists.end() ? found : lists.find("*");
    return found != lists.end() && found->second.find(service) != found->second.end();
}

bool AnnounceRules::allows_machine(std::string_view machine) const {
    return !machines || envelope::matches_any(*machines, machine);
}

bool AnnounceRules::allows_service(std::string_view service) const {
    return !services || envelope::matches_any(*services, service);
}

const AnnounceRules* Rules::of(std::string_view neighbour) const {
    const auto found = neighbours.find(neighbour);
    return found != neighbours.end() ? &found->second : nullptr;
}

bool Rules::may_announce(std::string_view neighbour, std::string_view machine) const {
    const AnnounceRules* rules = of(neighbour);
    return rules == nullptr || machine == neighbour || rules->allows_machine(machine);
}

bool Rules::may_list(std::string_view neighbour, std::string_view machine,
                     std::string_view service) const {
    return may_relay(neighbour, machine, service) && access.may_offer(service, machine);
}

bool Rules::may_relay(std::string_view neighbour, std::string_view machine,
                      std::string_view service) const {
    const AnnounceRules* rules = of(neighbour);
    return (rules == nullptr || rules->allows_service(service)) &&
           (lists == nullptr || gives(*lists, machine, service));
}

std::uint32_t Rules::filter(std::string_view neighbour, envelope::Catalog& catalog,
                            std::string& first, const AnnounceRules& further) const {
    const AnnounceRules* rules = of(neighbour);
    if (lists == nullptr && access.rules.empty() && (rules == nullptr || !rules->services) &&
        !further.services) {
        return 0;
    }
    const auto is_refused = [&](const envelope::CatalogService& entry) {
        const bool may = may_list(neighbour, catalog.machine_id, entry.service.name) &&
                         further.allows_service(entry.service.name);
        if (!may && first.empty()) {
            first = entry.service.name;
        }
        return !may;
    };
    const std::size_t services = catalog.services.erase_if(is_refused);
    return static_cast<std::uint32_t>(services + catalog.topics.erase_if(is_refused));
}

}  // namespace jetway::gossip
