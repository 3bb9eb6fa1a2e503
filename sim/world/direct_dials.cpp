// The part of World that does the dials of direct links, as runtime/daemon/discovery/direct_dials.h
// does with real sockets. A punch succeeds if a SYN reaches the other NAT while that machine's own
// SYN has opened it.
#include "sim/world/world.h"

namespace jetway::sim {

using router::DirectDial;

namespace {

constexpr std::string_view direct_scheme = "tls://";
constexpr int tls_round_trips = 2;

}  // namespace

void World::offer_direct_addresses(HostId id) {
    router::OwnAddresses own{
        .offered = {std::string(direct_scheme) + topology_.machines[id].address}, .listens = true};
    for (const discovery::KnownMachine& anchor : host(id).membership->anchors()) {
        own.observers.push_back(anchor.address);
    }
    if (own != host(id).offered) {
        host(id).offered = own;
        host(id).router->direct_paths(now_).set_own(std::move(own));
        turn(id);
    }
}

std::string World::outside_address(HostId id, std::uint16_t port) const {
    const Machine& machine = topology_.machines[id];
    return (machine.site == 0 ? machine.address.substr(0, machine.address.find(':'))
                              : "198.51.100." + std::to_string(machine.site)) +
           ":" + std::to_string(port);
}

void World::dial_direct(HostId id, const DirectDial& dial) {
    if (dial.kind == DirectDial::Kind::punch) {
        return punch(id, dial);
    }
    const bool is_plain = dial.kind == DirectDial::Kind::plain;
    const auto on_connected = [this, id, dial, is_plain](const base::Result<HostId>& to) {
        if (is_plain && to && *to != id) {
            return connect_direct(id, *to, dial);
        }
        router::DirectPaths& paths = host(id).router->direct_paths(now_);
        if (is_plain) {
            paths.on_dial_failed(dial, {"ETIMEDOUT", "nobody answers"});
        } else if (!to) {
            paths.on_observed(dial, to.error());
        } else {
            const auto port = static_cast<std::uint16_t>(32'768 + random_.below(20'000));
            const Machine& machine = topology_.machines[id];
            const bool is_random = machine.nat == Nat::random_ports;
            paths.on_observed(
                dial, router::Rendezvous::Observed{
                          port, topology_.machines[*to].site == machine.site && machine.site != 0
                                    ? machine.address
                                    : outside_address(id, is_random ? port / 2 : port)});
        }
        turn(id);
    };
    send_syn(id, dial.address.substr(is_plain ? direct_scheme.size() : 0), std::chrono::seconds(1),
             now_ + std::chrono::seconds(3), on_connected);
}

// TCP has connected. `dial` is that of the TLS client.
void World::connect_direct(HostId id, HostId to, const DirectDial& dial) {
    const std::size_t over = topology_.link_between(id, to);
    const base::Instant done = now_ + 2 * tls_round_trips * topology_.links[over].latency;
    at_router(id, done, [this, id, to, dial, over, life = host(to).life] {
        const LinkState& state = states_[over];
        if (!runs(to) || host(to).life != life || state.cut || state.stalled[0] ||
            state.stalled[1]) {
            return;
        }
        const TerminalId theirs =
            host(to).router->accepted(host(id).arrival(router::Entry::network_listener), now_);
        const TerminalId ours = host(id).router->direct_paths(now_).on_connected(
            dial, host(to).arrival(router::Entry::dialled));
        if (const ConnectionId opened = join(over, {id, ours}, {to, theirs}); opened != 0) {
            connections_[opened]->is_direct = true;
        }
        turn(to);
        turn(id);
    });
}

void World::punch(HostId id, const DirectDial& dial) {
    const auto peer = std::ranges::find(topology_.machines, dial.machine, &Machine::name);
    const auto to = static_cast<HostId>(peer - topology_.machines.begin());
    const std::size_t over = topology_.link_between(id, to);
    const base::Duration latency = topology_.links[over].latency;
    const std::pair key(id, to);
    const std::uint64_t number = ++punches_made_;
    punches_[key] = {dial, number};
    const auto is_open = [this, key, number] {
        const auto found = punches_.find(key);
        return found != punches_.end() && found->second.second == number;
    };
    const auto fail = [this, id, key, dial, is_open](const char* code) {
        if (is_open()) {
            punches_.erase(key);
            host(id).router->direct_paths(now_).on_dial_failed(dial, {code, "the NAT is closed"});
            turn(id);
        }
    };
    const auto arrive = [=, this] {
        const LinkState& state = states_[over];
        if (!is_open() || state.cut || state.stalled[0] || state.stalled[1]) {
            return;
        }
        const auto theirs = punches_.find({to, id});
        const auto aims_at = [this](const DirectDial& one, HostId other, const DirectDial& its) {
            return one.address ==
                   std::string(direct_scheme) + outside_address(other, its.from_port);
        };
        if (theirs != punches_.end() && host(to).router &&
            aims_at(dial, to, theirs->second.first) && aims_at(theirs->second.first, id, dial)) {
            dial.is_tls_client ? connect_direct(id, to, dial)
                               : connect_direct(to, id, theirs->second.first);
            punches_.erase(theirs);
            punches_.erase(key);
        } else if (topology_.machines[to].nat == Nat::resets && !host(to).is_off) {
            at_router(id, now_ + latency, [fail] { fail("ECONNREFUSED"); });
        }
    };
    at_router(id, now_ + latency, arrive);
    at_router(id, now_ + latency + std::chrono::seconds(1), arrive);  // TCP repeats the SYN
    at_router(id, now_ + router::Rendezvous::punch_timeout, [fail] { fail("ETIMEDOUT"); });
}

}  // namespace jetway::sim
