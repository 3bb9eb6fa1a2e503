#include "runtime/daemon/discovery/direct_dials.h"

#include "runtime/daemon/clients.h"

namespace jetway::daemon {

using router::DirectDial;

void DirectDials::start(const DirectDial& dial, const std::shared_ptr<const io::TlsContext>& tls) {
    transport::Target target(*base::parse_address(dial.address));
    const bool is_plain = dial.kind == DirectDial::Kind::plain;
    if (!is_plain) {
        target.from_port = dial.from_port;
    }
    if (dial.kind == DirectDial::Kind::observe) {
        return observe(dial, target, tls);
    }
    if (!is_plain && transport::dial_routes(target, carriers_.proxy()).front()) {
        return on_dialled(dial, base::Error{"proxy", "a proxy can't open a NAT"});
    }
    // Private addresses repeat. The router compares the name, so another member sees no TLS alert.
    const transport::Security security{.tls = tls,
                                       .machine = dial.machine,
                                       .certificate_required = true,
                                       .any_name = true,
                                       .is_server = !dial.is_tls_client};
    const auto slot = dials_.emplace(dials_.end());
    *slot = std::make_unique<transport::Dialler>(
        carriers_.loop(), target, security,
        is_plain ? Carriers::dial_timeout : router::Rendezvous::punch_timeout,
        [this, dial, slot](base::Result<std::unique_ptr<io::Stream>> stream) {
            on_dialled(dial, std::move(stream));
            dials_.erase(slot);
        },
        is_plain ? carriers_.proxy() : transport::ProxySettings{.url = "none"});
}

void DirectDials::on_dialled(const DirectDial& dial,
                             base::Result<std::unique_ptr<io::Stream>> stream) {
    if (!stream) {
        paths().on_dial_failed(dial, stream.error());
    } else if (dial.is_tls_client) {
        const router::TerminalId id =
            paths().on_connected(dial, arrival_of(router::Entry::dialled, **stream));
        carriers_.carry(id, std::move(*stream));
    } else {
        router::Arrival neighbour = arrival_of(router::Entry::network_listener, **stream);
        carriers_.accept(std::move(neighbour), std::move(*stream));
    }
}

void DirectDials::observe(const DirectDial& dial, const transport::Target& observer,
                          const std::shared_ptr<const io::TlsContext>& tls) {
    const bool has_proxy = transport::dial_routes(observer, carriers_.proxy()).back().has_value();
    const auto slot = observations_.emplace(observations_.end());
    *slot = std::make_unique<Introduction>(
        carriers_.loop(), observer, tls, router::our_hello(carriers_.router().options()),
        [this, dial, slot, has_proxy](const base::Result<Introduction::Met>& met) {
            if (met) {
                paths().on_observed(dial,
                                    router::Rendezvous::Observed{met->own_port, met->observed});
            } else if (has_proxy && !(*slot)->has_connected()) {
                paths().on_observed(
                    dial, base::Error{"proxy", "without its proxy, it " + met.error().detail});
            } else {
                paths().on_observed(dial, met.error());
            }
            observations_.erase(slot);
        },
        transport::ProxySettings{.url = "none"});
}

}  // namespace jetway::daemon
