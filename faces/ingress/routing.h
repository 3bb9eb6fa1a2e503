// Routing: the rules for HTTP requests from outside (docs/ingress.md). A route or a routing key leads
// to a placement, and the placement has endpoints: servers that answer.
//
//     Host: blog.example ───► routes ─► placement blog ───► mesh:blog
//     X-Routing-Key: acme ──► keys ──► placement tier1 ──► http://cell-tier1:9001
//                              └─ unknown ──► default
//
// parse_routing takes the text of a routing file and gives the rules, or every problem of the text.
// Rules are consistent: every name leads to a placement, and every placement has an endpoint.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "config/problem.h"
#include "envelope/instance_address.h"
#include "router/services/policy.h"

namespace jetway::ingress {

// Sends some requests to a placement. What is empty matches every request.
struct Rule {
    std::string host;
    std::string path;    // `/api` matches `/api` and everything below it
    std::string header;  // its name, in lower case
    std::string value;
    std::string to;

    friend bool operator==(const Rule&, const Rule&) = default;
};

struct Limit {
    std::uint64_t rate = 0;   // requests a second; 0: any number
    std::uint64_t burst = 1;  // so many may come at once

    friend bool operator==(const Limit&, const Limit&) = default;
};

struct Breaker {
    std::uint64_t errors = 0;  // in `interval`; 0: no breaker
    base::Duration interval = std::chrono::seconds(10);

    friend bool operator==(const Breaker&, const Breaker&) = default;
};

// Gives a part of the users to another placement.
struct Canary {
    std::string to;
    std::uint64_t share = 0;  // in hundredths of a percent

    friend bool operator==(const Canary&, const Canary&) = default;
};

struct Placement {
    enum class Kind : std::uint8_t { dedicated, tier };

    Kind kind = Kind::tier;
    std::vector<envelope::InstanceAddress> endpoints;  // http and https
    std::vector<std::string> services;  // of the mesh: their instances are endpoints, too
    std::string check;                  // the path of a health check; empty: only connects
    bool is_checked = true;             // false with `check: off`
    std::vector<Rule> rules;
    std::optional<Canary> canary;
    Limit limit;
    Breaker breaker;
    std::uint64_t retries = 2;
    base::Duration timeout = std::chrono::seconds(30);  // for an answer
    bool has_retries = false;  // the file says so, and the policy of a service has no say
    bool has_timeout = false;
    std::optional<services::Retry::On> retry_on;
    bool retries_timeouts = false;
    std::string policy_from;        // one of `services`, whose policy applies to all endpoints
    bool is_always_sticky = false;  // also under `least-conn`

    friend bool operator==(const Placement&, const Placement&) = default;
};

// Where a request has its routing key.
struct KeySource {
    enum class Kind : std::uint8_t { header, cookie, host };

    Kind kind = Kind::header;
    std::string name;  // for `host`: the end of the host name that isn't part of the key

    friend bool operator==(const KeySource&, const KeySource&) = default;
};

struct Routing {
    std::string version;
    std::vector<Rule> routes;                 // tried before the key
    std::vector<KeySource> key_sources;       // empty: the header X-Routing-Key
    std::map<std::string, std::string> keys;  // the placement of each routing key
    std::string otherwise;                    // the placement of all other keys; may be empty
    std::map<std::string, Placement> placements;
    std::set<std::string> services;  // that can be asked by POST /svc/SERVICE, without a key
    bool is_via_router = false;  // requests to instances on this machine pass through its router

    bool has_only_services = false;

    // True if a request without a key is refused.
    bool needs_key() const { return routes.empty() && key_sources.empty() && !has_only_services; }
};

// True if the text is meant as a routing file, even if it has mistakes.
bool has_placements(std::string_view text);

// Earlier releases took rules that can never match. A file that is in use may still have some.
enum class DeadRules : std::uint8_t { refuse, warn };

// The text is JSON or YAML.
std::optional<Routing> parse_routing(std::string_view text, config::Problems& problems,
                                     DeadRules dead_rules = DeadRules::refuse);

}  // namespace jetway::ingress
