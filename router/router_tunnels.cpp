// The part of Router that keeps its tunnels in step with the routes.
#include "router/router.h"

namespace jetway::router {

void Router::on_tunnel_down(Neighbour tunnel, const base::Error* failure) {
    stream_transport_.on_tunnel_down(tunnel.machine, failure);
    forwarder_.forget_sender({.service = 0, .link = tunnel.id});
    forwarder_.count_gone(tunnel);
    forwarder_.on_tunnel_down(now_);
    if (tunnel.kept_bytes() > 0) {
        refresh();
        forwarder_.take_back(tunnel, now_);
    }
}

// Envelopes in a tunnel fail over as they do on a link. Call it when the table has changed.
void Router::review_tunnels() {
    for (const LinkId id : peering_.neighbours().tunnels()) {
        Neighbour* tunnel = peering_.neighbours().find(id);
        if (tunnel == nullptr) {
            continue;
        }
        const MachineEntry* machine = table_.machine(tunnel->machine);
        if (machine == nullptr || (!machine->reachable() && !machine->awaited)) {
            tunnels_.end(id, "no-route", "the machine can't be reached");
        } else if (!machine->is_sound() && tunnel->kept_bytes() > 0) {
            forwarder_.reroute(*tunnel, now_);
        }
    }
}

}  // namespace jetway::router
