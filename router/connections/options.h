// Options: everything that a router needs to start: its name, its deployment and its limits.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "gossip/options.h"
#include "gossip/rules.h"
#include "protocols/tracing/options.h"
#include "router/connections/deployed_mesh.h"
#include "router/connections/permissions.h"
#include "router/services/attachments.h"
#include "router/services/deployment.h"
#include "router/services/drains.h"
#include "router/services/registrations.h"
#include "router/streams/streams.h"
#include "terminal/options.h"

namespace jetway::router {

using services::Attachments;
using services::ConfiguredService;
using services::Drains;
using services::Registration;
using services::Registrations;

// A network terminal in the deployment: the link to one neighbour.
struct ConfiguredLink {
    std::string name;                  // of the terminal, "to-machine-b"
    std::string peer;                  // the machine it leads to
    std::uint16_t cost = 1;            // 1 to 65534
    gossip::AnnounceRules announce{};  // what the neighbour may announce to us
    std::string address{};             // for people; empty if this router doesn't dial it
    bool is_cost_fixed = false;        // the file gives the cost, so the link gets no penalty
    bool is_watched =
        false;  // nobody can dial this machine, so it must notice the link's loss soon
    // Discovery has chosen it, and neither a seed nor etcd names its address.
    bool is_remembered = false;

    friend bool operator==(const ConfiguredLink&, const ConfiguredLink&) = default;
};

struct Options {
    std::string machine;
    std::uint64_t incarnation = 1;  // grows with every start; the daemon takes it from the clock
    // Where the numbers of connections begin. It differs with every start, so that a late answer to
    // a client of the router before doesn't reach another program.
    std::uint16_t numbering = 0;
    std::uint64_t flow_secret = 0;  // random, so that nobody can guess the id of a flow
    std::uint8_t hop_limit = 32;    // for frames whose sender gave none
    std::size_t errors = 10'000;    // limits.errors: error envelopes per second and terminal
    std::size_t terminals = 4'096;  // limits.terminals: open connections
    std::size_t history = 65'536;   // route changes to remember
    bool insecure = false;          // it accepts other machines without TLS
    bool takes_shortcuts = true;    // off only in tests: see shortcut.cpp
    bool are_terminals_bound_by_files = false;  // the limit on open files has set `terminals`
    std::vector<ConfiguredService> services;
    std::vector<ConfiguredLink> links;
    std::vector<LocalTerminal> locals;  // local terminals that have rules
    // Without them, as in the simulator, a listener without rules admits everybody.
    std::optional<LocalAccounts> accounts{};
    // The machines that the deployment links with this one, no matter which end dials.
    std::vector<std::string> neighbours;
    // The only routers that may connect here. Without a value, any router may.
    std::optional<std::vector<std::string>> known_neighbours;
    // The only services that each machine may have. If it is null, they may have any.
    std::shared_ptr<const gossip::ServiceLists> strict_services;
    // Null if machines also find each other by themselves: then the file doesn't show all links.
    std::shared_ptr<const DeployedMesh> deployed;
    ControlRights control;
    envelope::AccessRules access;
    services::SharedPolicies shared_policies{};
    bool keeps_members = false;  // see Roster
    gossip::Options gossip;
    services::Check check;
    // How long a request without an answer counts as in flight.
    base::Duration request_timeout = std::chrono::seconds(30);
    static constexpr base::Duration usual_wait = std::chrono::seconds(10);
    base::Duration wait{};  // for the services whose policy has none
    std::string issuer{};   // its `wait` applies if this machine has the usual one
    terminal::Options terminal;
    streams::Options streams{};
    tracing::Options tracing{};
    std::size_t metered_services = 200;  // limits.metered_services
    bool direct_links = false;           // on in a mesh with discovery and certificates
    std::size_t direct_links_max = 64;   // limits.direct_links
    bool relays = true;                  // it carries traffic between other machines
    std::size_t topic_memory = std::size_t{64} << 20U;  // limits.topics
    std::size_t outbox_size = std::size_t{1} << 30U;    // outbox.size
    bool bbr = true;  // links ask the kernel for this congestion control
};

// The parts of the options that Gossip and LocalServices take.
gossip::Rules gossip_rules_of(const Options& options);
services::Deployment deployment_of(const Options& options);

}  // namespace jetway::router
