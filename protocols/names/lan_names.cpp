#include "protocols/names/lan_names.h"

#include <algorithm>
#include <array>

#include "protocols/names/failover.h"

namespace jetway::names {

LanNames::Use LanNames::use_of(std::string_view name) const {
    // The Internet has no names below these domains.
    constexpr std::array<std::string_view, 3> of_anyone = {"local", "test", "example"};
    constexpr std::array<std::string_view, 3> of_lans = {"internal", "lan", "home.arpa"};
    const auto is_in = [name](std::string_view parent) {
        return name == parent || is_subdomain(name, parent);
    };
    const bool is_open = std::ranges::any_of(of_anyone, is_in);
    const bool is_private = is_open || std::ranges::any_of(of_lans, is_in);
    if (std::ranges::any_of(settings_.parents, is_in) ||
        (is_private && (settings_.listed.contains(name) || is_in(settings_.mesh_domain)))) {
        return Use::always;
    }
    return is_open ? Use::if_free : Use::never;
}

void LanNames::on_answer(const std::string& name, Code code, base::Instant now) {
    if (entries_.size() >= names_max && !entries_.contains(name)) {
        entries_.erase(std::ranges::min_element(entries_, {},
                                                [](const auto& one) { return one.second.asked; }));
    }
    Entry& entry = entries_[name];
    entry.is_taken = is_server_failure(code) ? entry.is_taken : code != Code::unknown_name;
    entry.asked = now;
}

bool LanNames::is_free(std::string_view name, base::Instant now) const {
    const auto found = entries_.find(name);
    return found != entries_.end() && !found->second.is_taken &&
           now < found->second.asked + free_time;
}

}  // namespace jetway::names
