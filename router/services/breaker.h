// Breakers: keep requests away from instances that fail, as Envoy's outlier detection does. One
// router has one for each instance of a service that it sends to.
//
//   closed ──`errors` failures in a row──► open ──`eject` is over──► half-open: one request may try
//      ▲                                    ▲                             │
//      └────────────a good result───────────┼──────────a failure──────────┘
//
// With each further failure the breaker stays open for longer: 2 × `eject`, 3 × `eject`, up to 10 ×.
//
// While an instance serves another caller well, the failures must come from two callers, so that
// nobody can take it away from others. At most `max_ejected` of the instances are open, and never the last one.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/time.h"

namespace jetway::services {

struct BreakerRules {
    std::uint32_t errors = 0;                            // 0: no breaker
    base::Duration interval = std::chrono::seconds(10);  // no longer between two failures in a row
    base::Duration eject = std::chrono::seconds(30);
    std::uint32_t max_ejected = 50;  // percent
    // From one router to one instance at a time; 0: any number.
    std::uint32_t connections = 0;
    std::uint32_t requests = 0;
    std::uint32_t pending = 0;  // messages that wait while the instance is on HOLD

    bool on() const { return errors > 0; }
    // True if an instance with so many requests in flight gets no more.
    bool is_full(std::uint64_t in_flight) const { return requests > 0 && in_flight >= requests; }
    // `errors:5,interval:10s,eject:30s,max_ejected:50%,connections:100`; empty if there is no breaker.
    std::string text() const;

    friend bool operator==(const BreakerRules&, const BreakerRules&) = default;
};

// What isn't named is as above, with 5 errors. An empty text means that there is no breaker. Errors
// have the code EINVAL.
base::Result<BreakerRules> parse_breaker(std::string_view text);

// A number for somebody who sends requests, above 0.
std::uint64_t caller_number(std::string_view caller);

class Breakers {
public:
    enum class State : std::uint8_t { closed, open, half_open };

    void close_all() { instances_.clear(); }
    bool empty() const { return instances_.empty(); }
    State state(std::uint64_t instance, base::Instant now) const;
    bool is_open(std::uint64_t instance, base::Instant now) const {
        return state(instance, now) == State::open;
    }
    // How often one has opened.
    std::uint64_t openings() const { return openings_; }
    // True if no request may go there now.
    bool blocks(std::uint64_t instance, base::Instant now) const;
    bool blocks_any(base::Instant now) const;

    // A request goes to the instance.
    void took(std::uint64_t instance, base::Instant now);
    // Give `caller` only if the policy has a breaker.
    void succeeded(std::uint64_t instance, base::Instant now, std::uint64_t caller = 0);
    // Returns true if the breaker opens. `caller` is from caller_number(). `known` is the number of instances that are up.
    bool failed(std::uint64_t instance, std::uint64_t caller, const BreakerRules& rules,
                std::size_t known, base::Instant now);

private:
    struct Instance {
        std::uint32_t errors = 0;  // in a row
        std::uint64_t caller = 0;  // of the first of them
        bool by_two = false;       // another caller saw one, too
        base::Instant last{};
        std::uint32_t times = 0;  // how often it opened in a row; 0: it is closed
        base::Instant until{};    // it is half-open from then on
        base::Instant trial_until{};
    };

    struct Served {
        std::uint64_t caller = 0;
        base::Instant at{};
    };

    bool serves_another(std::uint64_t instance, std::uint64_t caller, base::Instant since) const;

    std::map<std::uint64_t, Instance> instances_;  // those that have failed lately
    std::map<std::uint64_t, std::array<Served, 2>> served_;  // the last two callers of each
    std::uint64_t openings_ = 0;
};

}  // namespace jetway::services
