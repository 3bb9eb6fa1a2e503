#include "runtime/daemon/dns/lan_lookups.h"

#include <algorithm>

#include "base/ipv4.h"
#include "runtime/io/lookup/lookup.h"
#include "runtime/io/sockets/steering.h"

namespace jetway::daemon {

void LanLookups::configure(const config::MachineConfig& machine) {
    names::LanNames::Settings settings{.mesh_domain = names::lower_case(machine.names.domain)};
    for (const std::string& parent : machine.names.domains) {
        settings.parents.push_back(names::lower_case(parent));
    }
    if (machine.listed_domains != nullptr) {
        for (const auto& [domain, service] : *machine.listed_domains) {
            settings.listed.insert(domain);
        }
    }
    names_.configure(std::move(settings));
}

bool LanLookups::may_have(const std::string& name) const {
    return names_.use_of(name) == names::LanNames::Use::if_free && names::is_valid_name(name) &&
           !names_.is_free(name, loop_.now());
}

// It always asks for an IPv4 address, since some servers deny a name that only lacks another type.
void LanLookups::ask_upstream(const std::string& name, std::function<void()> on_done) {
    const base::Bytes message = names::address_query(name);
    forwarder_.ask({.query = *names::read_query(message),
                    .message = message,
                    .timeout = names::LanNames::answer_timeout},
                   [this, name, done = std::move(on_done)](const DnsReply& found) {
                       names_.on_answer(name, found.code, loop_.now());
                       done();
                   });
}

std::shared_ptr<const void> LanLookups::ask_resolver(const std::string& name,
                                                     std::function<void()> on_done) {
    // The machine's resolver may get its answer from this router, or from another one here.
    const auto is_of_mesh = [this](const io::SocketAddress& address) {
        const std::string found = address.endpoint().host;
        const std::optional<std::uint32_t> ipv4 = io::Steering::ipv4_of(found);
        const std::optional<io::Ipv6> ipv6 = io::parse_ipv6(found);
        return (config_.endpoints && !config_.listen.empty()) ||
               (ipv4 && base::parse_ipv4_range(config_.doors)->has(*ipv4) &&
                (!ipv6 || ipv6 == io::Steering::ipv6_of(*ipv4)));
    };
    return std::make_shared<io::Lookup>(
        loop_, io::Endpoint::tcp(name, 0),
        [this, name, is_of_mesh, done = std::move(on_done)](const io::Lookup::Found& found) {
            const bool has_failed = !found && found.error().code != "EAI_NONAME";
            const bool is_taken = found && std::ranges::none_of(*found, is_of_mesh);
            names_.on_answer(name,
                             has_failed ? names::Code::failed
                             : is_taken ? names::Code::ok
                                        : names::Code::unknown_name,
                             loop_.now());
            done();
        },
        names::LanNames::answer_timeout);
}

}  // namespace jetway::daemon
