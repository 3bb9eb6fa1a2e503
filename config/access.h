// Reads `access` and `security.issuer`, and checks what depends on them (docs/security.md).
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "config/deployment.h"
#include "config/section.h"

namespace jetway::config {

// The types of these settings: see setting_types.h.
struct AccessType {
    static std::string values() { return "map of [access rules](security.md#access-rules)"; }
    static std::string text(const std::vector<envelope::AccessRule>& rules);
    static std::optional<std::vector<envelope::AccessRule>> read(const Section& section,
                                                                 std::string_view name);
    // For a deployment file. A machine's rules replace only those `above` that they cover, so no
    // other service loses its protection. `access: {}` removes them all.
    static std::optional<std::vector<envelope::AccessRule>> read(
        const Section& section, std::string_view name,
        const std::vector<envelope::AccessRule>& above);
};

// Refuses a rule that restricts its services, but never applies, because an earlier pattern with
// other lists covers them all. `node` is the map that the rules were read from.
void refuse_hidden_rules(const std::vector<envelope::AccessRule>& rules, const YamlNode& node,
                         Problems& problems);

// A list of machines, patterns and roles.
std::optional<std::vector<std::string>> read_machine_list(const Section& section,
                                                          std::string_view name);

struct MachineName {
    static std::string values() { return "a machine"; }
    static std::string text(const std::string& value) { return value; }
    static std::optional<std::string> read(const Section& section, std::string_view name);
};

// Finds the rule of a service without a search through all rules of a large file.
class RuleIndex {
public:
    explicit RuleIndex(const std::vector<envelope::AccessRule>& rules);  // it borrows them

    const envelope::AccessRule* find(std::string_view service) const;
    envelope::AccessRules rules_of(std::string_view service) const;

private:
    std::map<std::string_view, const envelope::AccessRule*> by_name_;
    envelope::AccessRules patterns_;
};

// True if both have a `*`, and some name matches both.
bool patterns_overlap(std::string_view a, std::string_view b);

// Two lists have the same rules. This finds two patterns whose order matters and has changed, and
// returns them in the order of `after`.
std::optional<std::pair<std::string, std::string>> find_swapped_rules(
    const std::vector<envelope::AccessRule>& before,
    const std::vector<envelope::AccessRule>& after);

// Why the routers of these two machines would refuse a call.
std::optional<std::string> why_not_call(const MachineConfig& caller, std::string_view service,
                                        const MachineConfig& provider);

// Refuses an issuer that the file rules out.
void check_issuers(const Deployment& deployment, Problems& problems);

// Refuses rules and an issuer that could not take effect at this machine.
void check_access(const MachineConfig& machine, const RuleIndex& rules, Problems& problems);

}  // namespace jetway::config
