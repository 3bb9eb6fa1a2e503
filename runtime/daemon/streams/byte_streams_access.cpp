// The part of ByteStreams that applies the access rules, and sends protected streams through tunnels.
#include "router/streams/message.h"
#include "runtime/daemon/streams/byte_streams.h"

namespace jetway::daemon {

router::Refused ByteStreams::why_forbidden(const Program& program) const {
    const router::Options& options = carriers_.router().options();
    if (program.is_proxied) {  // the streams from HAProxy to the instances are checked in full
        return program.is_authorized
                   ? std::nullopt
                   : options.access.why_not_call(program.service, options.machine);
    }
    if (!program.is_protected && options.access.protects(program.service)) {
        return envelope::needs_tunnel(program.service, options.machine);
    }
    const bool is_caller = program.opened_here != program.is_call;
    const std::string& caller = is_caller ? options.machine : program.machine;
    const std::string& provider = is_caller ? program.machine : options.machine;
    if (router::Refused why = options.access.why_not_offer(program.named, provider)) {
        return why;
    }
    const router::Refused why = program.is_authorized && caller == provider
                                    ? std::nullopt
                                    : options.access.why_not_call(program.service, caller);
    return why ? why : options.access.why_not_offer(program.service, provider);
}

void ByteStreams::apply_access_rules() {
    reset_if([this](const Program& program) -> std::optional<base::Error> {
        if (const router::Refused why = why_forbidden(program)) {
            return base::Error{"forbidden", *why};
        }
        return std::nullopt;
    });
}

void ByteStreams::cut_off(const std::string& machine, const base::Error& why) {
    streams_.break_all(machine, why);
    protected_.break_all(machine, why);
    wake();
}

// Servers learn nothing from a loopback address, so the address of this machine takes its place.
std::string ByteStreams::routable_peer(const std::string& peer, const std::string& machine) const {
    const base::Result<base::Address> address = base::parse_address(peer);
    const bool is_ip = address && !address->is_unix_socket();
    if (is_ip && !base::is_loopback_host(address->host)) {
        return peer;
    }
    const std::string host = carriers_.own_host_towards(machine);
    if (host.empty()) {
        return is_ip ? peer : std::string();
    }
    return base::Address{.host = host, .port = is_ip ? address->port : std::uint16_t{0}}.place();
}

streams::Carrier::Sent ByteStreams::TunnelCarrier::send(std::string_view machine,
                                                        base::ByteView head, base::ByteView bytes,
                                                        const std::shared_ptr<base::Bytes>* owner) {
    router::Router& router = of.carriers_.router();
    if (machine == router.options().machine) {
        return of.send_to_self(of.protected_, head, bytes);
    }
    if (router.gossip().selected(machine) == nullptr) {
        return Sent::no_way;
    }
    const base::Instant now = of.carriers_.loop().now();
    return router.tunnels(now).send(machine, head, bytes, owner, now);
}

void ByteStreams::watch_tunnels() {
    const auto on_frame = [this](std::string_view machine, const envelope::Frame& frame) {
        // The message names its sender, and streams believe that.
        const std::optional<streams::Message> message = streams::read_message(frame.body, nullptr);
        if (message && message->machine == machine) {
            uses_protected_ = true;
            protected_.on_message(frame.body, frame.owner, carriers_.loop().now());
        } else {
            ++refused_;
        }
    };
    const auto on_loss = [this](const std::string& machine, const base::Error* failure) {
        if (failure != nullptr) {
            protected_.break_all(machine, *failure);
        } else {
            protected_.on_way_changed(machine, carriers_.loop().now());
        }
        wake();
    };
    carriers_.router().tunnels(carriers_.loop().now()).watch_streams({on_frame, on_loss});
}

}  // namespace jetway::daemon
