// The part of Router that ends it: docs/protocol.md, "When a router stops".
#include "router/router.h"

namespace jetway::router {

void Router::announce_stop(base::Instant now) {
    begin_call(now);
    stopping_since_ = now;
    connections_.for_each([this](const Connection& connection) {
        if (!connection.terminal.is_router() && connection.terminal.up()) {
            forwarder_.hold_all(connection.terminal.id(), now_);
        }
    });
    gossip_.set_services([this] { return own_catalog(); }, now);
    gossip_.set_stopping(now);
}

std::vector<std::string> Router::expected_names(base::Instant now) const {
    Returning expected = forwarder_.returning();
    for (const auto& [name, instances] : services_.attachments().instances()) {
        expected.note(name, now);
    }
    if (is_stopping()) {
        expected.note_all(table_, gossip_, now);
    }
    return expected.names(now);
}

bool Router::is_quiet(base::Duration quiet, base::Instant now) const {
    bool quiet_now = forwarder_.waiting() == forwarder_.calls().pools().waiting() &&
                     !tunnels_.has_unacknowledged();
    connections_.for_each([&](const Connection& connection) {
        const ForwardingState& client = connection.forwarding;
        if (connection.terminal.is_router()) {  // the news needs time to spread
            quiet_now = quiet_now && stopping_since_ <= now - quiet;
        } else {
            quiet_now = quiet_now && connection.terminal.output().size() == 0 &&
                        client.last_envelope + quiet <= now && !client.open_requests.any(now);
        }
    });
    return quiet_now;
}

void Router::begin_shutdown(base::Instant now) {
    begin_call(now);
    // Envelopes that wait for another router would end with this one. Their senders must hear of it.
    refresh();
    forwarder_.returning() = {};
    forwarder_.calls().pools().stop(now);
    forwarder_.on_table_changed(now);
    tunnels_.stop();  // without a route back to here, nothing in them would be acknowledged
    peering_.stop();
    gossip_.retract_self(now);
}

bool Router::drained() const {
    bool empty = forwarder_.waiting() == 0;
    connections_.for_each([&](const Connection& connection) {
        const terminal::Terminal& terminal = connection.terminal;
        empty = empty && (terminal.for_streams() || terminal.output().size() == 0);
    });
    peering_.neighbours().for_each(
        [&](const Neighbour& neighbour) { empty = empty && neighbour.kept_bytes() == 0; });
    return empty;
}

void Router::end_shutdown(base::Instant now) {
    begin_call(now);
    refresh();
    forwarder_.refuse_unacknowledged(now);
    connections_.for_each([&](Connection& connection) {
        if (connection.terminal.state() != terminal::State::closing) {
            close(connection, "shutdown", "this router is shutting down");
        }
    });
}

}  // namespace jetway::router
