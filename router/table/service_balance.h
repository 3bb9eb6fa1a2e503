// The state that policies (router/services/policy.h) need between two choices. The policy `nearest` needs
// none of it.
//
//   ServiceBalance  the choosers of one service, and how busy its instances are. The route table
//                   refers to it.
//   ConnectBalance  the same for instances with an address, which programs connect to. It has a
//                   chooser for `nearest`, too.
//   InFlight        requests, until they are answered, if the service's policy has to know
//
// The router that binds an envelope chooses among all instances in the mesh, and so chooses a
// machine. The router of that machine then chooses among its own instances.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/bytes.h"
#include "base/report.h"
#include "base/time.h"
#include "envelope/envelope.h"
#include "envelope/request_key.h"
#include "router/services/breaker.h"
#include "router/services/chooser.h"
#include "router/services/response_time.h"
#include "terminal/terminal.h"

namespace jetway::router {

// How many requests are in flight, by machine and by terminal.
class Loads {
public:
    // An empty machine, or terminal 0, isn't counted.
    void add(const std::string& machine, terminal::TerminalId terminal);
    void remove(const std::string& machine, terminal::TerminalId terminal);
    std::uint64_t of(std::string_view machine) const;
    std::uint64_t of(terminal::TerminalId terminal) const;

private:
    std::map<std::string, std::uint64_t, std::less<>> machines_;
    std::map<terminal::TerminalId, std::uint64_t> terminals_;
};

// Response times, for the policy `fastest`. The keys are those of the breakers.
class Speeds {
public:
    void add(std::uint64_t instance, base::Duration took, base::Instant now);
    // In how many nanoseconds a further request is answered, if `in_flight` others wait there.
    std::uint64_t expected(std::uint64_t instance, std::uint64_t in_flight,
                           base::Instant now) const;

private:
    static constexpr std::size_t most = 4'096;
    std::map<std::uint64_t, services::ResponseTime> times_;
};

// How requests to each version of a service ended: services::version_number().
class Outcomes {
public:
    struct Count {
        std::uint64_t requests = 0;
        std::uint64_t failures = 0;
    };
    void add(std::uint32_t version, bool good);
    Count of(std::uint32_t version) const;

private:
    static constexpr std::size_t most = 64;
    std::map<std::uint32_t, Count> counts_;
};

struct ServiceBalance {
    ServiceBalance(const services::Policy& policy, base::Random random)
        : among(policy, random), here(policy, random) {}

    services::Chooser among;  // all instances in the mesh
    services::Chooser here;   // this machine's instances
    Loads loads;
    Speeds speeds;
    Outcomes outcomes;
    services::Breakers breakers;       // for machines, by breaker_of()
    services::Breakers breakers_here;  // for this machine's instances, by their terminals
    std::string service;               // its name
    std::size_t machines = 0;          // that have an instance that is up
    std::size_t instances_here = 0;
};

// Says that nobody is sent to that instance for a while.
base::Report breaker_opened(const std::string& service, const std::string& at,
                            const std::string& why);

inline std::uint64_t breaker_of(std::string_view machine) {
    return services::instance_id(machine, std::string_view());
}

struct ConnectBalance {
    ConnectBalance(const services::Policy& policy, base::Random random) : chooser(policy, random) {}

    // True if a connection may go to an instance after `tried` others have refused it. Retries are
    // at most a part of all connections: services::Retry.
    bool may_try(const services::Retry& rules, std::size_t tried);
    // Counts a byte stream to an instance, until all copies of the result are gone.
    std::shared_ptr<const void> count(std::uint64_t instance);
    std::uint64_t streams(std::uint64_t instance) const;

    services::Chooser chooser;    // for byte streams, and for the mounts of 9P servers
    services::Breakers breakers;  // for byte streams, by instance
    Speeds speeds;                // how long it takes to connect
    Outcomes outcomes;            // of connecting
    std::string instead;          // tells senders of envelopes what they can do
    std::map<std::uint64_t, std::weak_ptr<const void>> open;  // byte streams, by instance
    std::uint32_t credit = 1'000;                             // for retries: each takes 100
};

// A choice that isn't carried out yet. When it is, call Chooser::took().
struct Pick {
    services::Chooser* chooser = nullptr;
    std::vector<services::Candidate> among;
    std::size_t chosen = 0;
};
using Picks = std::vector<Pick>;

// InFlight finds a request by its `id` and the address that its answer goes to. It sees the answer
// if this router is the first or the last one on the answer's way. Otherwise the request ends after
// request_timeout. At most 65,536 requests are counted. If there are more, choices may be less
// good.
class InFlight {
public:
    static constexpr std::size_t most = 65'536;
    static constexpr std::size_t most_of_one = 4'096;  // whose answers go to the same address
    static constexpr std::size_t longest_id = 64;      // bytes; others aren't counted

    // What InFlight does when a request isn't answered in time.
    enum class Late : std::uint8_t {
        failed,    // the instance has failed
        told,      // the same, and on_deadline() returns the request, so that the caller is told
        given_up,  // the caller had less patience than usual: nobody's failure
    };
    struct Request {
        std::shared_ptr<ServiceBalance> service;
        std::string machine{};              // of the instance
        terminal::TerminalId terminal = 0;  // its connection if it is on this machine
        // A number for the sender if the answer must come back through this router, else 0. Then the
        // breakers learn how the request ended.
        std::uint64_t caller = 0;
        base::Instant began{};
        Late late = Late::failed;
        std::uint32_t version = 0;  // services::version_number()
        // A streamed call outlasts its timeout. It is then no load any more, but its result counts.
        bool is_streamed = false;
    };
    // Call it when a request is sent to an instance. One that is in flight already is moved to the
    // new instance.
    void began(std::string_view answer_to, base::ByteView id, base::Instant expires,
               Request request);
    // Call it when an answer to `in_reply_to` goes to `destination`. Answers to requests that
    // aren't in flight are ignored.
    void ended(std::string_view destination, base::ByteView in_reply_to, bool good = true,
               base::Instant now = {});
    // Call it for every envelope that may be an answer.
    void note_answer(const envelope::EnvelopeView& envelope, base::Instant now) {
        if (!empty() && !envelope.in_reply_to.empty()) {
            ended(envelope.destination, envelope.in_reply_to, !is_failure(envelope), now);
        }
    }
    struct Expired {
        std::string answer_to;
        base::Bytes id;  // raw
        std::string service;
    };
    std::vector<Expired> on_deadline(base::Instant now);
    base::Instant next_deadline() const {
        return requests_.empty() ? base::never : requests_.begin()->first;
    }

    // True if the instance could not do its work. Other errors are answers that it gives on purpose.
    static bool is_failure(const envelope::EnvelopeView& answer);

    bool empty() const { return requests_.empty(); }
    std::size_t size() const { return requests_.size(); }
    std::uint64_t uncounted() const { return uncounted_; }  // since the start
    // The breakers that have opened since the last call.
    bool has_reports() const { return !reports_.empty(); }
    std::vector<base::Report> take_reports() { return std::exchange(reports_, {}); }

private:
    struct Entry {
        std::string answer_to;
        base::Bytes id;
        std::size_t sender = 0;  // for senders_
        Request request;
        bool is_load = true;
    };
    using Requests = std::multimap<base::Instant, Entry>;  // by when they expire
    void end(Requests::iterator request, bool good, base::Instant now);

    Requests requests_;
    // The keys are views of the entries.
    std::unordered_map<envelope::RequestKey, Requests::iterator, envelope::RequestKey::Hash>
        by_key_;
    std::unordered_map<std::size_t, std::size_t> senders_;  // how many requests each has in flight
    std::uint64_t uncounted_ = 0;
    std::vector<base::Report> reports_;
};

}  // namespace jetway::router
