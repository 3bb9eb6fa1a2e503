#include "router/links/tunnels.h"

#include <algorithm>

#include "router/table/availability.h"

namespace jetway::router {

namespace {

constexpr base::Duration tunnel_idle_timeout = std::chrono::minutes(5);
constexpr base::Duration tunnel_hello_timeout = std::chrono::minutes(4);
constexpr base::Duration tunnel_retry_delay = std::chrono::seconds(1);

// The stream under a tunnel checks its path, so the tunnel proposes the rarest PINGs that there are.
envelope::Hello tunnel_hello(const Options& options) {
    constexpr std::uint64_t rarest_ms = 50'000;
    envelope::Hello hello = our_hello(options);
    hello.idle_ms = hello.idle_ms != 0 ? rarest_ms : 0;
    return hello;
}

}  // namespace

Neighbour& Tunnels::add(std::string machine, base::Instant now) {
    Neighbour& tunnel = neighbours_.add_tunnel(std::move(machine));
    tunnel.name = "tunnel-" + tunnel.machine;
    tunnel.since = now;
    next_sweep_ = std::min(next_sweep_, now + tunnel_idle_timeout);
    return tunnel;
}

base::Result<Neighbour*> Tunnels::to(std::string_view machine, base::Instant now) {
    if (Neighbour* tunnel = neighbours_.tunnel_to(machine)) {
        return tunnel;
    }
    if (is_stopped_) {
        return base::Error{"no-route", "this router is shutting down"};
    }
    if (const auto failure = failures_.find(machine);
        failure != failures_.end() && now < failure->second.retry_at) {
        return failure->second.why;
    }
    Neighbour& tunnel = add(std::string(machine), now);
    tunnel.is_opening = true;
    opens_.push_back({tunnel.id, tunnel.machine});
    return &tunnel;
}

// The HELLO may wait in the long queue of a thin link. If the other machine has failed, the stream
// under the tunnel breaks earlier.
Connection* Tunnels::open_connection(Arrival arrival, base::Instant now) {
    Connection* connection =
        is_stopped_ ? nullptr
                    : of_.connections.open(of_.options.terminal, "tunnel", terminal::Type::network,
                                           std::move(arrival), now, tunnel_hello_timeout);
    if (connection != nullptr) {
        connection->kind = LinkKind::tunnel;
        of_.connections.arm(*connection);
    }
    return connection;
}

TerminalId Tunnels::on_opened(LinkId id, Arrival arrival, base::Instant now) {
    Neighbour* tunnel = neighbours_.find(id);
    if (tunnel == nullptr || !tunnel->is_opening) {
        return 0;
    }
    Connection* connection = of_.limits.allows_dialled(owner_of(arrival), now)
                                 ? open_connection(std::move(arrival), now)
                                 : nullptr;
    if (connection == nullptr) {
        on_open_failed(id, {"overloaded", "this router has too many connections"}, now);
        return 0;
    }
    of_.limits.on_dialled(*connection);
    connection->neighbour = id;
    connection->terminal.say_hello(tunnel_hello(of_.options), now);
    of_.connections.list_for_write(*connection);
    return connection->terminal.id();
}

TerminalId Tunnels::accepted(Arrival arrival, base::Instant now) {
    Connection* connection = open_connection(std::move(arrival), now);
    if (connection == nullptr) {
        return 0;
    }
    of_.limits.on_accepted(*connection, now);
    return connection->terminal.id();
}

void Tunnels::on_hello(Connection& connection, const envelope::Hello& hello, base::Instant now) {
    const std::string& peer = hello.machine_id;
    Neighbour* tunnel = neighbours_.find(connection.neighbour);
    if (hello.role != envelope::Role::router || hello.for_streams || peer == of_.options.machine ||
        !certifies(connection.arrival.certified, peer, of_.options) ||
        (tunnel != nullptr && tunnel->machine != peer)) {
        close_(connection, "forbidden", "its certificate or its HELLO is of another machine");
        return;
    }
    if (tunnel == nullptr) {
        if (!of_.limits.allows_router(connection, peer, now)) {
            return;
        }
        if (const std::vector<LinkId> all = neighbours_.tunnels(peer);
            all.size() >= per_machine_max) {
            end(all.front(), "duplicate", "there are newer tunnels");
        }
        tunnel = &add(peer, now);
        connection.terminal.say_hello(tunnel_hello(of_.options), now);
    }
    tunnel->terminal = connection.terminal.id();
    tunnel->is_opening = false;
    tunnel->since = now;
    tunnel->incarnation = hello.incarnation;
    tunnel->max_frame = hello.max_frame;
    connection.neighbour = tunnel->id;
    connection.terminal.accept(tunnel->name, hello);
    of_.limits.on_greeted(connection, *tunnel);
    connection.terminal.resume(tunnel->session, 0, now);
    tunnel->fair_queue.on_new_connection();
    of_.connections.list_for_write(connection);
    of_.connections.arm(connection);
    of_.reports.push_back({base::Report::Level::debug, "tunnel up", {{"peer", peer}}});
}

void Tunnels::note_failure(const std::string& machine, const base::Error& why, base::Instant now) {
    failures_.insert_or_assign(
        machine,
        Failure{{why.code == "forbidden" || why.code == "certificate" ? "forbidden" : "no-route",
                 "no tunnel to " + machine + ": " + why.detail},
                now + tunnel_retry_delay});
    if (failures_.at(machine).why.code == "no-route" &&
        availability_.machines().is_ephemeral(machine)) {
        of_.reports.push_back({base::Report::Level::debug,
                               base::event::tunnel_failed,
                               {{"peer", machine}, {"code", why.code}, {"why", why.detail}}});
    } else if (auto report = failure_log_.note(
                   machine + ' ' + why.code,
                   {base::Report::Level::warning, base::event::tunnel_failed,
                    why.cause.after({{"peer", machine}, {"code", why.code}, {"why", why.detail}})},
                   now)) {
        of_.reports.push_back(std::move(*report));
    }
}

void Tunnels::on_open_failed(LinkId id, const base::Error& why, base::Instant now) {
    const Neighbour* tunnel = neighbours_.find(id);
    if (tunnel == nullptr || !tunnel->is_opening) {
        return;
    }
    // A new router doesn't know the handshake that the one before it had begun, so try once more.
    std::erase_if(reopened_at_,
                  [now](const auto& one) { return now - one.second >= tunnel_retry_delay; });
    if (availability_.is_restarting(tunnel->machine, now) &&
        reopened_at_.emplace(tunnel->machine, now).second) {
        return remove(*tunnel, nullptr);
    }
    note_failure(tunnel->machine, why, now);
    remove(*tunnel, &failures_.at(tunnel->machine).why);
}

void Tunnels::on_ended(const Connection& connection, base::Instant now) {
    const Neighbour* tunnel = neighbours_.find(connection.neighbour);
    if (tunnel == nullptr) {
        return;
    }
    const base::Error why{connection.terminal.closing_code(), connection.terminal.closing_message(),
                          connection.terminal.closing_cause()};
    if (tunnel->is_opening) {
        on_open_failed(tunnel->id, why, now);
    } else if (why.code == "forbidden" || why.code == "too-large") {  // the next would end alike
        note_failure(tunnel->machine, why, now);
        remove(*tunnel, &failures_.at(tunnel->machine).why);
    } else {
        of_.reports.push_back(
            {base::Report::Level::debug,
             "tunnel down",
             {{"peer", tunnel->machine}, {"code", why.code}, {"why", why.detail}}});
        remove(*tunnel, nullptr);
    }
}

void Tunnels::remove(const Neighbour& tunnel, const base::Error* failure) {
    of_.traffic.ended(tunnel);
    swept_.erase(tunnel.id);
    Neighbour gone = neighbours_.remove(tunnel.id);
    const bool has_another = neighbours_.tunnel_to(gone.machine) != nullptr;
    on_down_(std::move(gone), has_another ? nullptr : failure);
}

void Tunnels::end(LinkId id, std::string_view code, std::string_view why) {
    const Neighbour* tunnel = neighbours_.find(id);
    if (tunnel == nullptr) {
        return;
    }
    if (Connection* connection = of_.connections.find(tunnel->terminal)) {
        close_(*connection, code, why);
        return;
    }
    Connection* greeting = nullptr;  // it waits for the answer to its HELLO
    of_.connections.for_each([&](Connection& connection) {
        greeting = connection.kind != LinkKind::ordinary && connection.neighbour == id ? &connection
                                                                                       : greeting;
    });
    remove(*tunnel, nullptr);
    if (greeting != nullptr) {
        close_(*greeting, code, why);
    }
}

void Tunnels::stop() {
    is_stopped_ = true;
    for (const LinkId id : neighbours_.tunnels()) {
        end(id, "shutdown", "this router is shutting down");
    }
}

bool Tunnels::has_unacknowledged() const {
    return std::ranges::any_of(neighbours_.without_routes(), [this](LinkId id) {
        return neighbours_.find(id)->kept_bytes() > 0;
    });
}

void Tunnels::on_deadline(base::Instant now) {
    if (now < next_sweep_) {
        return;
    }
    std::erase_if(failures_, [now](const auto& one) { return one.second.retry_at <= now; });
    for (const LinkId id : neighbours_.tunnels()) {
        const Neighbour* tunnel = neighbours_.find(id);
        if (tunnel == nullptr) {
            continue;
        }
        const std::uint64_t carried = tunnel->forwarded + tunnel->envelopes_in +
                                      tunnel->stream_frames + tunnel->reassembly.bytes();
        const auto [before, is_new] = swept_.try_emplace(id, carried);
        if (!is_new && std::exchange(before->second, carried) == carried &&
            tunnel->kept_bytes() == 0) {
            end(id, "shutdown", "the tunnel is idle");
        }
    }
    next_sweep_ = neighbours_.has_tunnels() ? now + tunnel_idle_timeout : base::never;
}

envelope::StreamSent Tunnels::send(std::string_view machine, base::ByteView head,
                                   base::ByteView data, const std::shared_ptr<base::Bytes>* owner,
                                   base::Instant now) {
    const base::Result<Neighbour*> found = to(machine, now);
    if (!found) {
        return envelope::StreamSent::no_way;
    }
    Neighbour& tunnel = **found;
    if (tunnel.max_frame != 0 &&
        envelope::least_length + head.size() + data.size() > tunnel.max_frame) {
        return envelope::StreamSent::no_way;
    }
    Connection* carrier = of_.connections.find(tunnel.terminal);
    if (carrier == nullptr ||
        !carrier->terminal.send_stream({.kind = envelope::Kind::stream, .pin = {}}, head, data,
                                       owner, of_.options.terminal.low_mark(), now)) {
        return envelope::StreamSent::full;
    }
    ++tunnel.stream_frames;
    of_.connections.list_for_write(*carrier);
    return envelope::StreamSent::yes;
}

const Neighbour* Tunnels::on_stream_frame(const Connection& from) {
    Neighbour* tunnel = neighbours_.find(from.neighbour);
    if (tunnel != nullptr) {
        ++tunnel->stream_frames;
    }
    return tunnel;
}

// A tunnel outlasts the restart of a relay, so that nothing in it has to be sent twice.
void Tunnels::review(const RouteTable& table, const std::function<void(Neighbour&)>& reroute,
                     base::Instant now) {
    next_review_ = base::never;
    for (auto& [name, failure] : failures_) {  // a route that returns deserves a new try at once
        const MachineEntry* machine = table.machine(name);
        failure.retry_at = machine != nullptr && machine->reachable() ? failure.retry_at : now;
    }
    for (const LinkId id : neighbours_.tunnels()) {
        Neighbour* tunnel = neighbours_.find(id);
        if (tunnel == nullptr) {
            continue;
        }
        const MachineEntry* machine = table.machine(tunnel->machine);
        const bool is_reachable = machine != nullptr && machine->reachable();
        if (const base::Instant expected =
                availability_.of({{}, tunnel->machine}, {Waiter::Kind::tunnel}, now).until;
            !is_reachable && expected > now) {
            next_review_ = std::min(next_review_, expected);
        } else if (machine == nullptr || (!is_reachable && !machine->awaited)) {
            end(id, "no-route", "the machine can't be reached");
        } else if (is_reachable && !machine->is_sound() && tunnel->kept_bytes() > 0) {
            // Not while a route is only awaited: the copies would wait for it, and arrive twice.
            reroute(*tunnel);
        }
    }
}

}  // namespace jetway::router
