// The part of Forwarder for envelopes that come out of tunnels, or go into them.
#include "router/forwarding/forwarder.h"
#include "router/links/tunnels.h"

namespace jetway::router {

// The envelope ends here. If this router passed it on, the next one would take it for ours.
void Forwarder::from_tunnel(const Connection& from, Transit& transit, base::Instant now) {
    if (!parse(transit, now)) {
        return;
    }
    if (transit.pin != options_.machine ||
        envelope::split_address(transit.view.source).machine != from.terminal.peer_machine()) {
        refuse(
            transit, Refusal::forbidden_source,
            "an envelope in a tunnel must be from the machine at its other end, and for this one",
            now);
        return;
    }
    transit.trust = Trust::tunnel;
    transit.is_protected = true;
    transit.flags &= static_cast<std::uint8_t>(~envelope::flag::reroutable);
    from_router(transit, now);
}

bool Forwarder::pass_access(Transit& transit, const Destination& to, const Decision& decision,
                            base::Instant now) {
    const Refused why = access_.check(transit, to, decision);
    if (why) {
        transit.is_denied = true;
        refuse(transit, Refusal::forbidden, *why, now);
    }
    return !why;
}

// Refuses the envelope, and returns nullptr, if there is no tunnel. It never takes a link instead.
Neighbour* Forwarder::tunnel_for(Transit& transit, base::Instant now) {
    const base::Result<Neighbour*> tunnel =
        tunnels_ != nullptr ? tunnels_->to(transit.pin, now)
                            : base::Error{"no-route", "this router has no tunnels"};
    if (tunnel) {
        return *tunnel;
    }
    if (parse(transit, now)) {
        transit.is_denied = tunnel.error().code == "forbidden";
        refuse(transit, transit.is_denied ? Refusal::forbidden : Refusal::no_route,
               tunnel.error().detail, now);
    }
    return nullptr;
}

}  // namespace jetway::router
