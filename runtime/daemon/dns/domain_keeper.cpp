#include "runtime/daemon/dns/domain_keeper.h"

#include "base/written_by.h"
#include "protocols/names/resolv_conf.h"
#include "router/domain_sources.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"

namespace jetway::daemon {

namespace {

constexpr std::size_t domains_file_bytes_max = std::size_t{32} << 20U;

std::vector<std::string> search_list_of_machine() {
    const base::Result<std::string> text =
        io::read_regular_file("/etc/resolv.conf", domains_file_bytes_max);
    const std::string resolv_conf = text ? *text : "";
    const std::string host_name = io::host_name();
    std::vector<std::string> domains = names::search_domains({resolv_conf, host_name});
    for (std::string& domain : domains) {
        domain = names::lower_case(domain.substr(0, domain.find_last_not_of('.') + 1));
    }
    return domains;
}

}  // namespace

DomainKeeper::DomainKeeper(Carriers& carriers, names::ProtectedNames& names)
    : carriers_(carriers),
      names_(names),
      file_(carriers, {.failure_event = "can't keep the domains of services"}),
      timer_(carriers.loop(), [this] { follow_table(); }) {}

void DomainKeeper::configure(const config::MachineConfig& machine, const StateFolders& state) {
    is_on_ = (!machine.names.listen.empty() || !machine.names.proxy.empty()) &&
             !machine.router.access.rules.empty();
    names::ProtectedNames::Settings settings{.access = machine.router.access,
                                             .domain = names::lower_case(machine.names.domain)};
    if (is_on_) {
        settings.search = search_list_of_machine();
    }
    if (machine.listed_domains != nullptr) {
        for (const auto& [domain, service] : *machine.listed_domains) {
            settings.listed.push_back({domain, service});
        }
    }
    names_.configure(std::move(settings));
    const std::string name = machine.name + ".domains";
    const std::vector<std::string> earlier = state.existing(name);
    if (file_.set_path(state.path(name)) && !earlier.empty()) {
        names_.read_holders(file_.load(earlier.front()).value_or(""));
    }
    file_.save(names_.holders_text() + base::written_by_line, names_.holders_text().empty());
    computed_.reset();
    follow_soon();
}

void DomainKeeper::follow_table() {
    constexpr base::Duration follow_interval = std::chrono::seconds(1);
    const router::RouteTable& table = carriers_.router().table();
    is_on_ ? timer_.set_next_poll(follow_interval) : timer_.cancel();
    if (!is_on_ || std::exchange(computed_, table.computed()) == table.computed()) {
        return;
    }
    std::vector<names::DomainClaim> claims;
    for (const auto& [domain, service, set_at] : router::service_domains(carriers_.router())) {
        claims.push_back({domain, service, set_at});
    }
    if (names_.follow(claims, std::bind_front(&DomainKeeper::has_given_up, this))) {
        file_.save(names_.holders_text() + base::written_by_line);
    }
}

bool DomainKeeper::has_given_up(const names::DomainClaim& holder) const {
    return router::is_domain_dropped(carriers_.router(),
                                     {holder.domain, holder.service, holder.set_at});
}

}  // namespace jetway::daemon
