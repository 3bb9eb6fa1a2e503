// The part of Peering that ends connections which would no longer be let in.
#include <algorithm>

#include "envelope/digest.h"
#include "router/links/peering.h"
#include "router/links/revocations.h"

namespace jetway::router {

namespace {

base::Cause revoked_cause(const Connection& connection, const envelope::Revocation& revocation) {
    const std::vector<std::string>& names = connection.arrival.certified;
    const bool is_of_token = revocation.machine == envelope::claims_subject && !names.empty();
    return base::Cause::of(base::cause::revoked, is_of_token ? names.front() : revocation.machine);
}

// A revoked router gets no RECORDS, and can't trust a peer's mere word.
void attach_revocation(Connection& connection, const envelope::Revocation& revocation) {
    if (connection.terminal.is_router()) {
        connection.terminal.set_closing_revocation(
            envelope::base64(envelope::pack_revocation(revocation)));
    }
}

}  // namespace

void Peering::expel_forbidden(base::Instant now) {
    of_.connections.for_each([&](Connection& connection) {
        const terminal::Terminal& terminal = connection.terminal;
        if (terminal.is_router() && terminal.up() && connection.kind == LinkKind::ordinary) {
            if (const auto why = why_forbidden(connection, terminal.peer_machine())) {
                expel(connection, why->detail, now, why->cause);
            }
        }
    });
    for (const LinkId id : std::vector<LinkId>(suspended_)) {
        Neighbour& neighbour = *neighbours_.find(id);
        if (of_.options.known_neighbours &&
            std::ranges::count(*of_.options.known_neighbours, neighbour.machine) == 0) {
            end_link(neighbour, "forbidden", "the deployment has changed", now);
        }
    }
}

void Peering::expel(Connection& connection, const envelope::Revocation& revocation,
                    base::Instant now) {
    attach_revocation(connection, revocation);
    expel(connection, revoked_text(revocation), now, revoked_cause(connection, revocation));
}

void Peering::refuse_silently(Connection& connection, const envelope::Revocation& revocation) {
    connection.refused = true;
    attach_revocation(connection, revocation);
    connection.terminal.set_closing_cause(revoked_cause(connection, revocation));
    listener_.close(connection, "forbidden", revoked_text(revocation));
}

void Peering::expel(Connection& connection, const std::string& why, base::Instant now,
                    const base::Cause& cause) {
    const LinkId link = connection.neighbour;
    refuse(connection, "forbidden", why, cause);
    if (Neighbour* neighbour = neighbours_.find(link);
        neighbour != nullptr && neighbour->suspended()) {
        end_link(*neighbour, "forbidden", why, now);
    }
}

void Peering::reauthenticate(Connection& connection, const std::string& why, base::Instant now) {
    constexpr base::Duration handshake_timeout_min = std::chrono::seconds(1);
    constexpr int handshake_round_trips = 8;
    const LinkId link = connection.neighbour;
    if (connection.kind != LinkKind::ordinary) {
        return listener_.close(connection, "shutdown", why);
    }
    if (neighbours_.find(link) == nullptr || !connection.terminal.is_router()) {
        return expel(connection, why, now);
    }
    connection.terminal.abandon(why);
    listener_.close(connection, "forbidden", why);
    if (Neighbour* neighbour = neighbours_.find(link);
        neighbour != nullptr && neighbour->suspended()) {
        neighbour->why_distrusted = why;
        neighbour->dies = std::min(
            neighbour->dies,
            now + std::max(handshake_timeout_min, handshake_round_trips * neighbour->round_trip));
    }
}

void Peering::expel_revoked(const envelope::Revocation& revocation, base::Instant now) {
    of_.connections.for_each([&](Connection& connection) {
        if (connection.arrival.by != Entry::local_listener &&
            connection.terminal.state() != terminal::State::closing &&
            covers(revocation, connection.arrival.certificate())) {
            expel(connection, revocation, now);
        }
    });
    for (const LinkId id : std::vector<LinkId>(suspended_)) {
        Neighbour& neighbour = *neighbours_.find(id);
        if (covers(revocation, neighbour.certificate)) {
            end_link(neighbour, "forbidden", revoked_text(revocation), now);
        }
    }
}

}  // namespace jetway::router
