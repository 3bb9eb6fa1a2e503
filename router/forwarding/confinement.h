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

#include "envelope/announce.h"
#include "envelope/claims.h"
#include "envelope/records.h"
#include "envelope/request_key.h"
#include "router/connections/connection.h"
#include "router/connections/options.h"
#include "router/forwarding/transit.h"

namespace jetway::router {

class JobHooks;

// A test switches each of these off in turn, and expects the simulator to notice.
enum class ConfinementCheck : std::uint8_t {
    routes,
    services,
    policies,
    addresses,
    records,
    relayed_envelope,
    direct_notice,
    source_machine,
    reply_to,
    call,
    answer,
    router_request,
    notice,
    stream_sender,
    relayed_stream,
    count
};

bool is_confined(const envelope::Claims& neighbour);
bool confined_may_send(envelope::Kind kind);
// Returns the reason if it has removed a service or a policy.
std::string confine_catalog(envelope::Catalog& catalog, const envelope::Limits& limits,
                            bool is_proved);
// Leaves only the records that the CA has signed.
void confine_records(envelope::Records& records);
// For every frame of a confined member but ENVELOPE.
Refused why_not_confined_frame(const Connection& from, const envelope::Frame& frame);
// Why that machine could not deliver its answer to a request of this machine.
Refused why_no_hairpin(const Options& options, const envelope::EnvelopeView& request,
                       std::string_view machine);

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
                         JobHooks& farm);

    // For the next router of this machine.
    Awaited store() const;
    void restore(Awaited awaited) { old_ = std::move(awaited); }

private:
    bool take_awaited(std::string_view member, const envelope::RequestKey& request);
    bool is_asked(const std::string& member, const Transit& answer, JobHooks& farm);
    bool allows_notice(const std::string& member, const envelope::Limits& limits,
                       const envelope::EnvelopeView& notice);

    const Options& options_;
    Awaited young_;
    Awaited old_;
};

}  // namespace jetway::router
