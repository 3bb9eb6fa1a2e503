// The policy of a service (router/services/policy.h) in HAProxy's terms. The ingress and the routers'
// own HAProxy both use it.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "envelope/instance_address.h"
#include "faces/ingress/config_writer.h"
#include "router/services/policy.h"

namespace jetway::ingress {

// An instance that is up.
struct Instance {
    std::string name;     // from instance_name()
    std::string address;  // as Server has it
    std::uint32_t weight = 1;
    std::uint32_t version = 0;  // from services::version_number()
    services::Capabilities capabilities{};
    std::uint32_t cost = 0;   // of the route there
    bool is_ejected = false;  // its breaker is open
    bool is_encrypted = false;
    std::string tls_name{};       // as Server has it
    std::string local_service{};  // as Server has it

    friend bool operator==(const Instance&, const Instance&) = default;
};

struct Service {
    services::Policy policy{};
    std::vector<Instance> instances{};
    bool is_via_router = false;       // also for instances on this machine
    bool is_local_forbidden = false;  // access rules keep this machine from its own instances
    bool is_queued = false;  // its only instance is the router, where requests wait for a slot

    friend bool operator==(const Service&, const Service&) = default;
};
using Services = std::map<std::string, Service>;

// `MACHINE:…`. It stays the same when a router restarts, and changes with the address.
std::string instance_name(std::string_view machine, const envelope::InstanceAddress& address);

// Fills in what follows from the instance's own address.
void set_tls(Instance& instance, const envelope::InstanceAddress& address);
bool has_ip_address(const envelope::InstanceAddress& endpoint);

enum class Weighting : std::uint8_t { by_policy, by_weight };
// The instances that get requests, weighted so that each version gets its share of the split.
std::vector<Server> servers_of(const Service& service, services::Wanted wanted,
                               Weighting weighting);

// How many requests one of them may have at a time; 0: any number.
std::uint32_t requests_max(const services::BreakerRules& limits);
// The part of their options that the policy decides.
std::string limit_options(const services::BreakerRules& limits);
// A line of a backend that refuses a request while `pending` others wait. Empty without that limit.
std::string pending_rule(const services::BreakerRules& limits);

// Where a rule of a service leads.
struct Detour {
    std::string acl;  // what follows `acl NAME`
    std::string service;
    services::Wanted wanted;
};
// Without the rules for headers that HTTP can't have.
std::vector<Detour> detours_of(const std::string& name, const services::Policy& policy);

// Lines of a backend. HAProxy knows only a timeout for each try.
std::string retry_settings(const services::Retry& retry, base::Duration timeout);
// The part of them that limits the share of requests that are retried.
std::string budget_settings(std::uint32_t percent);
// Lines of a backend with retries. HAProxy can repeat only a request that it has read completely
// before the first try, so it waits a moment for a small body.
std::string_view body_wait_settings();
// Keeps a quiet gRPC call or event stream open.
std::string quiet_stream_settings();
// The tables that backends need, and `defaults endpoints`, which needs `defaults usual`.
std::string shared_sections();
// Lines of a frontend: only requests that are harmless to repeat are sent again.
std::string_view repeatable_rules();

std::string in_milliseconds(base::Duration duration);

}  // namespace jetway::ingress
