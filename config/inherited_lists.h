// InheritedLists: bounds the memory for the lists that machines inherit from the top of their file.
//
// Each machine gets whole copies, unless the program allows samples and the copies would have more
// than a million entries in all. Then only `*` and the first heir of a list do. The others get a
// sample, which is enough for the file's checks, and a mark in `written`.
// Deployment::machine() completes them.
#pragma once

#include "config/deployment.h"
#include "config/yaml.h"

namespace jetway::config {

class InheritedLists {
public:
    // Only for a program that reads these lists through Deployment::machine(). An embedded router
    // may also read them from `machines`.
    static inline bool allows_samples = false;

    InheritedLists(const MachineConfig& top, std::vector<Address> seeds_with_tls,
                   std::size_t machines);

    const MachineConfig& defaults() const { return given_; }
    const base::SharedList<Address>& tls_seeds() const { return given_tls_.seeds; }
    // Call it for each machine after it has been read.
    void mark(const YamlNode& node, MachineConfig& machine);

private:
    MachineConfig whole_;
    MachineConfig whole_tls_;  // for machines with `security.network: tls`
    MachineConfig given_;
    MachineConfig given_tls_;
    bool gives_samples_ = false;
    std::set<std::string> marks_;
};

MachineConfig with_whole_lists(MachineConfig machine, const std::vector<MachineConfig>& all);

}  // namespace jetway::config
