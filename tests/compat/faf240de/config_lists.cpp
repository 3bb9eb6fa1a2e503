// In 0.3.0, the lists of MachineConfig were vectors. This only has to compile.
#include "config/deployment.h"

template <typename T>
void print_all(const std::vector<T>& list);

std::vector<std::string>* adjust_vectors(jetway::config::MachineConfig& machine) {
    std::erase_if(machine.seeds, [](const auto& seed) { return seed.host == "a"; });
    std::erase(machine.router.control.remote, "a");
    std::swap(machine.listen, machine.seeds);
    print_all(machine.no_proxy);
    machine.no_proxy.insert(machine.no_proxy.end(), {"a", "b", "c"});
    machine.no_proxy = {"a", "b"};
    machine.seeds = {};
    machine.seeds = machine.insecure ? machine.listen : machine.seeds;
    machine.names.domains.assign({"a", "b", "c"});
    auto& rules = machine.router.access.rules;
    rules.insert(rules.end(), {rules[0], rules[1]});
    rules.assign({rules[0], rules[1]});
    return &machine.trusted_networks;
}
