// ResolvedUpstream: lets the router forward DNS queries to the global servers of systemd-resolved.
//
// resolved expects the same answers from all servers of its `DNS=`, and asks only one. So the router
// can't stand beside them. `jetway names` makes it the only one, with a drop-in. While that drop-in
// names this router, and `names.upstream` is empty, the servers that it hides are the upstream.
#pragma once

#include <string>
#include <vector>

#include "config/deployment.h"
#include "protocols/names/resolved_conf.h"
#include "runtime/daemon/dns/dns_forwarder.h"

namespace jetway::daemon {

// The drop-ins of `jetway names`: for a resolved without global servers, and for one with them.
inline constexpr const char* resolved_drop_in = "/etc/systemd/resolved.conf.d/jetway.conf";
inline constexpr const char* resolved_last_drop_in = "/etc/systemd/resolved.conf.d/zz-jetway.conf";

// Where the programs of this machine reach the router. `names.listen` must not be empty.
base::Address local_dns_address(const config::NamesConfig& names);

// The settings in all of resolved's files but those two, without servers that lead back to the
// router. `root` is the folder of another system, or empty. Blocking.
names::ResolvedConf read_resolved_conf(const config::NamesConfig& names, const std::string& root);

class ResolvedUpstream {
public:
    // Call it for each query. It reads the files at most once a second.
    void update(const config::NamesConfig& names, DnsForwarder& forwarder, base::Instant now);

private:
    std::vector<io::Endpoint> servers_;
    base::Instant next_read_{};
};

}  // namespace jetway::daemon
