// How `jetway names` checks its result. Blocking.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "config/deployment.h"
#include "protocols/names/message.h"

namespace jetway::cli {

enum class RouterDns : std::uint8_t { silent, answers, forwards };

// Asks the router until it does at least what is `wanted`, for a few seconds. Returns what it does.
RouterDns probe_router_dns(const config::NamesConfig& names, RouterDns wanted);

// True if a router has the DNS port at this address, even one that is held up.
bool is_router_listening(const std::string& host);

// True if a name of the mesh resolves within a few seconds, by way of /etc/resolv.conf.
bool mesh_names_resolve(const config::NamesConfig& names);

// A sample of names outside the mesh, with the code that the machine's DNS servers gave for each.
using DnsSample = std::map<std::string, names::Code>;

// Asks the servers of `resolv_conf` for example.com, its search domains, and the seeds. Names
// without a useful answer are left out.
DnsSample sample_other_names(const std::string& resolv_conf, const config::MachineConfig& machine);
// A name for which the servers of /etc/resolv.conf keep giving a worse answer. Empty if none.
std::string find_lost_name(const DnsSample& before);

}  // namespace jetway::cli
