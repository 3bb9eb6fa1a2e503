// In 0.4.0, the lists of MachineConfig were of the type SharedList. This only has to compile.
#include "config/deployment.h"

jetway::base::SharedList<std::string>* adjust_shared(jetway::config::MachineConfig& machine) {
    std::erase(machine.no_proxy.edit(), "a");
    machine.router.access.rules.edit().clear();
    const jetway::base::SharedList<jetway::base::Address> seeds = machine.listen;
    machine.listen = seeds.get();
    machine.seeds = seeds;
    machine.insecure = machine.no_proxy == std::vector<std::string>{"a"};
    return &machine.trusted_networks;
}
