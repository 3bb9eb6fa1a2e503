// Reads `access` and `security.issuer`, and checks what depends on them (docs/access.md).
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "config/deployment.h"
#include "config/section.h"

namespace jetway::config {

// The types of these settings: see setting_types.h.
struct AccessType {
    static std::string values() { return "map of [access rules](access.md)"; }
    static std::string text(const std::vector<envelope::AccessRule>& rules);
    static std::optional<std::vector<envelope::AccessRule>> read(const Section& section,
                                                                 std::string_view name);
};

struct MachineName {
    static std::string values() { return "a machine"; }
    static std::string text(const std::string& value) { return value; }
    static std::optional<std::string> read(const Section& section, std::string_view name);
};

// Why the routers of these two machines would refuse a call.
std::optional<std::string> why_not_call(const MachineConfig& caller, std::string_view service,
                                        const MachineConfig& provider);

// Refuses an issuer that the file rules out.
void check_issuers(const Deployment& deployment, Problems& problems);

// Refuses rules and an issuer that could not take effect at this machine.
void check_access(const MachineConfig& machine, Problems& problems);

}  // namespace jetway::config
