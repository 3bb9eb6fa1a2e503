// MeshFile: a checked `mesh.yml`, which holds what concerns all machines (docs/mesh.md).
//
// It has the syntax of `deployment.yml`, but only keys that can't make a member run a command, read
// a file or open a port.
#pragma once

#include <array>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "config/deployment.h"
#include "config/yaml.h"

namespace jetway::config {

// The settings with one value. A machine's own file overrides them.
inline constexpr std::array<std::string_view, 4> shared_settings = {
    "names.domain", "tracing.endpoint", "tracing.sample", "tracing.max_rate"};

struct MeshFile {
    std::vector<envelope::AccessRule> access;
    std::vector<Address> seeds;
    std::map<std::string, services::Policy, std::less<>> policies;
    std::optional<base::Duration> wait{};  // of the service `*`: it replaces `calls.wait`
    bool restricts_policies = false;       // `policy_authors: owners`
    std::optional<std::vector<std::string>> state_readers{};
    // The shared settings. `written` says which of them the file has.
    MachineConfig settings;
    std::vector<Problem> warnings;

    // Each value with its key, in the file's syntax: {"access", "db: {call: [app]}"}.
    std::vector<std::pair<std::string, std::string>> values() const;
};

struct CheckedMeshFile {
    MeshFile file;                  // all that could be read, also if there are problems
    std::vector<Problem> problems;  // in the order of their lines
    // False if a problem may concern who is allowed what. An unknown key may be a new kind of rule.
    bool are_rules_understood = false;
};

CheckedMeshFile parse_mesh_file(std::string_view text,
                                MergedKeys merged_keys = MergedKeys::in_place);

// The same for a file that isn't signed yet. It also refuses variables, which a signed one may have.
CheckedMeshFile parse_new_mesh_file(std::string_view text);

// Says what a router of 0.2.0 reads differently in this file. Empty if there is nothing.
std::string changed_reading_of(std::string_view text);

}  // namespace jetway::config
