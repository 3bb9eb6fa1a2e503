#include "router/links/traffic.h"

namespace jetway::router {

namespace {

constexpr std::string_view ephemeral_row = "ephemeral";

std::string_view name_of(const Neighbour& neighbour) {
    if (neighbour.kind != LinkKind::ordinary) {
        return neighbour.kind == LinkKind::direct ? "direct" : "tunnels";
    }
    return neighbour.certificate.claims.is_ephemeral ? ephemeral_row : neighbour.name;
}

std::string_view name_of(const Connection& connection) {
    if (connection.kind != LinkKind::ordinary) {
        return connection.kind == LinkKind::direct ? "direct" : "tunnels";
    }
    if (connection.neighbour != 0) {
        return connection.arrival.claims.is_ephemeral ? ephemeral_row : connection.terminal.name();
    }
    if (connection.arrival.in_process) {
        return "in-process";
    }
    if (connection.arrival.by != Entry::local_listener) {
        return "unadmitted";
    }
    return connection.arrival.terminal.empty() ? std::string_view("local")
                                               : std::string_view(connection.arrival.terminal);
}

}  // namespace

void Traffic::add(Rows& rows, const Connection& connection) {
    Sums& sums = row(rows, name_of(connection));
    const terminal::Counters& counters = connection.terminal.counters();
    if (connection.arrival.by != Entry::local_listener) {
        sums.type = "network";
    }
    if (connection.neighbour != 0 && connection.kind == LinkKind::ordinary &&
        !connection.arrival.claims.is_ephemeral) {
        sums.peer = connection.terminal.peer_machine();
    }
    sums.envelopes_in += connection.forwarding.envelopes_in;
    sums.envelopes_out += connection.forwarding.envelopes_out;
    sums.frames_in += counters.frames_in;
    sums.frames_out += counters.frames_out;
    sums.bytes_in += counters.bytes_in;
    sums.bytes_out += counters.bytes_out;
    sums.refused += counters.refused;
    sums.skipped += counters.skipped;
}

void Traffic::add(Rows& rows, const Neighbour& neighbour) {
    Sums& sums = row(rows, name_of(neighbour));
    sums.type = "network";
    sums.peer = neighbour.kind != LinkKind::ordinary || neighbour.certificate.claims.is_ephemeral
                    ? ""
                    : neighbour.machine;
    sums.envelopes_out += neighbour.forwarded;
}

void Traffic::ended(const Connection& connection) {
    add(gone_, connection);
}

void Traffic::ended(const Neighbour& neighbour) {
    add(gone_, neighbour);
    if (neighbour.kind != LinkKind::ordinary) {
        return;
    }
    if (neighbour.certificate.claims.is_ephemeral) {
        links_.erase(neighbour.machine);
        ++ended_ephemeral_links_;
    } else {
        ++link(neighbour.machine).down;
    }
}

void Traffic::forget(const std::string& machine) {
    links_.erase(machine);
    std::erase_if(gone_, [&machine](const auto& one) {
        return one.second.peer == machine && one.first != "others";
    });
}

Traffic::Rows Traffic::rows(const ConnectionTable& connections,
                            const NeighbourTable& neighbours) const {
    Rows rows = gone_;
    connections.for_each([&rows](const Connection& connection) {
        add(rows, connection);
        Sums& sums = row(rows, name_of(connection));
        ++sums.connections;
        sums.queued_bytes += connection.terminal.output().size();
    });
    neighbours.for_each([&rows](const Neighbour& neighbour) {
        add(rows, neighbour);
        row(rows, name_of(neighbour)).queued_bytes += neighbour.fair_queue.unsent_bytes();
    });
    for (const LinkId tunnel : neighbours.without_routes()) {
        add(rows, *neighbours.find(tunnel));
    }
    return rows;
}

}  // namespace jetway::router
