// Clearance: the steps that an envelope takes in every role, before it leaves or is delivered. A check
// refuses the envelope if it returns false.
#pragma once

#include "router/decision/decision.h"
#include "router/guards/address_check.h"

namespace jetway::router {

struct ForwardingParts;

class Clearance {
public:
    explicit Clearance(ForwardingParts& parts) : of_(parts) {}

    // Reads the body, unless that was done before.
    bool parse(Transit& transit, base::Instant now) {
        const char* wrong = transit.parse();
        return wrong == nullptr ||
               pass(transit, AddressCheck::Wrong{Refusal::bad_envelope, wrong}, now);
    }
    bool pass(Transit& transit, const std::optional<AddressCheck::Wrong>& wrong, base::Instant now);
    // For an envelope whose destination is decided. It also writes the pin, and calls note_choice().
    bool clear(Transit& transit, const Destination& to, const Decision& decision,
               base::Instant now);
    // Lets the service's policy go on to its next choice, and count the request.
    void note_choice(const envelope::EnvelopeView& view, const Destination& to,
                     const Decision& decision, bool is_dry, base::Instant now);
    // Returns true if the farm takes the envelope, as a job.
    bool offer_to_farm(Transit& transit, const Destination& to, const Decision& decision,
                       base::Instant now);
    void settle_passed(Transit& transit, base::Instant now);

private:
    bool pass_access(Transit& transit, const Destination& to, const Decision& decision,
                     base::Instant now);

    ForwardingParts& of_;
};

}  // namespace jetway::router
