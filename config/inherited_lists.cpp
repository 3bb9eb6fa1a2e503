#include "config/inherited_lists.h"

#include <algorithm>

#include "config/machine.h"

namespace jetway::config {

namespace {

// Calls `visit` with the group and the key of each list, and with that list of both machines.
template <typename Visit>
void for_each_inherited_list(MachineConfig& to, const MachineConfig& from, Visit visit) {
    visit("", "seeds", to.seeds, from.seeds);
    visit("", "no_proxy", to.no_proxy, from.no_proxy);
    visit("", "trusted_networks", to.trusted_networks, from.trusted_networks);
    visit("names", "domains", to.names.domains, from.names.domains);
    visit("admin", "remote", to.router.control.remote, from.router.control.remote);
}

void cut_to_sample(std::vector<std::string>& list) {
    list.resize(std::min<std::size_t>(list.size(), 1));
}

void cut_to_sample(std::vector<Address>& list) {
    std::set<Address::Scheme> schemes;
    std::erase_if(list, [&](const Address& one) { return !schemes.insert(one.scheme).second; });
}

std::string heir_mark(const MachineConfig& machine, const char* key) {
    return std::string(machine.security.network_tls ? "inherited with TLS: " : "inherited: ") + key;
}

}  // namespace

InheritedLists::InheritedLists(const MachineConfig& top, std::vector<Address> seeds_with_tls,
                               std::size_t machines)
    : whole_(top), whole_tls_(top), given_(top), given_tls_(top) {
    constexpr std::size_t copied_entries_max = 1'000'000;
    given_tls_.seeds = whole_tls_.seeds = std::move(seeds_with_tls);
    std::size_t entries = 0;
    for_each_inherited_list(given_, top,
                            [&](auto, auto, auto& list, auto&) { entries += list.size(); });
    gives_samples_ = allows_samples && entries * machines > copied_entries_max;
    if (gives_samples_) {
        for_each_inherited_list(given_, top,
                                [](auto, auto, auto& list, auto&) { cut_to_sample(list); });
        cut_to_sample(given_tls_.seeds);
    }
}

void InheritedLists::mark(const YamlNode& node, MachineConfig& machine) {
    if (!gives_samples_) {
        return;
    }
    const auto mark_list = [&](std::string_view group, const char* key, auto& list, auto& whole) {
        const YamlNode* parent = group.empty() ? &node : node.find(group);
        const YamlNode* own = parent != nullptr ? parent->find(key) : nullptr;
        if (list.empty() || (own != nullptr && own->kind != YamlNode::Kind::null)) {
            return;
        }
        machine.written.insert(heir_mark(machine, key));
        if (machine.name == any_machine || marks_.insert(heir_mark(machine, key)).second) {
            list = whole;
        }
    };
    for_each_inherited_list(machine, machine.security.network_tls ? whole_tls_ : whole_, mark_list);
}

MachineConfig with_whole_lists(MachineConfig machine, const std::vector<MachineConfig>& all) {
    const auto has_mark = [&] {
        return std::ranges::any_of(
            machine.written, [](const std::string& path) { return path.starts_with("inherited"); });
    };
    for (auto heir = all.begin(); heir != all.end() && has_mark(); ++heir) {
        for_each_inherited_list(machine, *heir, [&](auto, auto key, auto& list, auto& whole) {
            const std::string mark = heir_mark(machine, key);
            if (heir->written.contains(mark) && machine.written.erase(mark) > 0) {
                list = whole;
            }
        });
    }
    return machine;
}

}  // namespace jetway::config
