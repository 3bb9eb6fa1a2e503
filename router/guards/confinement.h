// Confinement: decides what a router takes from a confined member (docs/security.md). The limits
// are those in the certificate of the connection: a link, a direct link or a tunnel.
//
// A relay passes on only the member's tunnels and its notices about direct links. So everything else
// arrives on a connection of its own, where the last router sees the certificate and knows what it has
// asked.
//
// Left to AccessRules, which know the same limits: the service that a rule or a capability chooses,
// the service in `source`, and the services of protected streams.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>

#include "envelope/claims.h"
#include "envelope/request_key.h"
#include "router/connections/connection.h"
#include "router/connections/options.h"
#include "router/links/confined_links.h"
#include "router/transit/transit.h"

namespace jetway::router {

// Why that machine could not deliver its answer to a request of this machine.
Refused why_no_hairpin(const Options& options, const envelope::EnvelopeView& request,
                       std::string_view machine);

// The answers that the farm expects. Each default says that it expects none.
class AwaitedOutcomes {
public:
    virtual ~AwaitedOutcomes() = default;
    // Whether the tag of this answer names a job with that request. Nothing if it names no job.
    virtual std::optional<bool> awaits_outcome(const Transit&, const envelope::RequestKey&) {
        return {};
    }
    virtual bool awaits_answer(const envelope::RequestKey&, std::string_view /*machine*/) const {
        return false;
    }
};

class Confinement {
public:
    // It remembers at least so many unanswered requests. Jobs of pools don't count.
    static constexpr std::size_t generation_size = 131'072;
    // How many answers may come, by a hash of the member and the request.
    using Awaited = std::unordered_map<std::uint64_t, std::uint32_t>;

    // `options` must outlive this object.
    explicit Confinement(const Options& options) : options_(options) {}

    // For a parsed envelope that this machine has sent to a confined member.
    void on_sent(const Transit& transit);
    // For a parsed envelope from a confined member.
    Refused why_not_take(const Connection& from, const Transit& transit, bool is_protected,
                         AwaitedOutcomes& farm);

    // For the next router of this machine.
    Awaited store() const;
    void restore(Awaited awaited) { old_ = std::move(awaited); }

private:
    bool take_awaited(std::string_view member, const envelope::RequestKey& request);
    bool is_asked(const std::string& member, const Transit& answer, AwaitedOutcomes& farm);
    bool allows_notice(const std::string& member, const envelope::Limits& limits,
                       const envelope::EnvelopeView& notice);

    const Options& options_;
    Awaited young_;
    Awaited old_;
};

}  // namespace jetway::router
