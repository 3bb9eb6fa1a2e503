// LanLookups: finds out whether a host outside the mesh has a name that a service wants as its domain.
// protocols/names/lan_names.h has the rules, and remembers the answers.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "config/deployment.h"
#include "protocols/names/lan_names.h"
#include "runtime/daemon/dns/dns_forwarder.h"

namespace jetway::daemon {

class LanLookups {
public:
    // All three are borrowed.
    LanLookups(io::Loop& loop, DnsForwarder& forwarder, const config::NamesConfig& config)
        : loop_(loop), forwarder_(forwarder), config_(config) {}

    void configure(const config::MachineConfig& machine);

    // False if no service may have this domain, whatever the LAN says.
    bool allows(std::string_view domain) const {
        return names_.use_of(domain) != names::LanNames::Use::never;
    }
    // True if the LAN comes first for this name, and hasn't denied it lately.
    bool may_have(const std::string& name) const;

    // The forwarder must have servers.
    void ask_upstream(const std::string& name, std::function<void()> on_done);
    // Asks as the programs of this machine do. Destroy the result to cancel `on_done`.
    std::shared_ptr<const void> ask_resolver(const std::string& name,
                                             std::function<void()> on_done);

private:
    io::Loop& loop_;
    DnsForwarder& forwarder_;
    const config::NamesConfig& config_;
    names::LanNames names_;
};

}  // namespace jetway::daemon
