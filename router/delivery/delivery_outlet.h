// DeliveryOutlet: what flows need of the forwarding. Binder implements it.
#pragma once

#include "envelope/flow.h"
#include "router/calls/request_log.h"
#include "router/calls/service_meters.h"
#include "router/decision/decision.h"
#include "router/table/availability.h"
#include "router/transit/transit.h"

namespace jetway::router {

class Refuser;

// A request or an event has left its flow, and no handler has it.
struct Release {
    std::string_view machine;
    envelope::SharedError why;
    bool is_final = false;  // that machine has an instance, which a rule or a breaker keeps it from
    bool is_awaited = false;  // the service will probably be back there
};

class DeliveryOutlet {
public:
    virtual ~DeliveryOutlet() = default;

    // Where a parsed message would go now. It changes nothing but the message.
    virtual Decision choose(Transit& message, const MachineEntry* avoided, base::Instant now) = 0;
    // Carries that decision out.
    virtual void send_as(Transit& message, const Decision& decision, base::Instant now) = 0;
    virtual void bind_released(Transit& call, const Release& release, base::Instant now) = 0;
    // False while a backlog should not follow the decision, because its queue is long.
    virtual bool has_room(const Transit& message, const Decision& decision) const = 0;
    // Sends an envelope with a flow's tag to the machine of its pin.
    virtual void send_tagged(Transit& envelope, base::Instant now) = 0;
    // Removes envelopes that wait for a route or for a held destination.
    virtual std::deque<WaitingQueue::Entry> take_queued(const WaitingQueue::Filter& is_wanted) = 0;
    // For a router that stops: removes its own messages from the links that haven't acknowledged them.
    virtual std::vector<envelope::FlowTag> take_unacknowledged() = 0;
    virtual void originate(envelope::EnvelopeFields fields, std::uint8_t flags, base::Instant now,
                           bool is_protected) = 0;
    // The same for a machine without a route: the neighbour is to find the way.
    virtual void originate_over(LinkId link, envelope::EnvelopeFields fields,
                                base::Instant now) = 0;
    virtual Backpressure& backpressure() = 0;
    virtual Refuser& refuser() = 0;
};

// Delivery and the classes of the first router borrow these parts, which must outlive them.
struct DeliveryParts {
    const Options& options;
    ConnectionTable& connections;
    const Destinations& destinations;
    const Availability& availability;
    const RequestLog& requests;
    ServiceMeters& meters;
    Counters& counters;
    DeliveryOutlet& outlet;
    const RouteTable& table = destinations.table();
};

}  // namespace jetway::router
