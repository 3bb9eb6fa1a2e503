#include "router/links/role_keeper.h"

#include "router/links/confined_links.h"

namespace jetway::router {

namespace {

constexpr base::Duration role_review_interval = std::chrono::seconds(20);
constexpr std::size_t false_proofs_per_second = 64;
constexpr const char* superseded_text = "this name has got a newer certificate with another key";

}  // namespace

envelope::RoleLookup RoleKeeper::lookup() const {
    envelope::RoleLookup lookup{std::bind_front(&RoleDirectory::has, &directory_), version_};
    if (directory_.has_seen_limits()) {
        lookup.limits_of = std::bind_front(&RoleDirectory::limits_of, &directory_);
    }
    return lookup;
}

std::optional<std::string> RoleKeeper::on_hello(const Connection& connection,
                                                std::string_view machine) {
    const PeerCertificate certificate = connection.arrival.certificate();
    if (certificate.names.empty()) {
        return std::nullopt;
    }
    if (certificate.names.front() != of_.options.machine &&
        directory_.on_certificate(certificate)) {
        // The catalog came without a proof, and gossip has removed the services of these roles.
        const auto view =
            gossip_.find(certificate.names.front(), gossip::RouteOrder::selected_first);
        has_late_roles_ = has_late_roles_ || (view && view->catalog != nullptr);
    }
    return directory_.is_superseded(machine, connection.arrival)
               ? std::optional<std::string>(superseded_text)
               : std::nullopt;
}

std::string RoleKeeper::on_catalog(LinkId link, envelope::Catalog& catalog, base::Instant now) {
    const Neighbour* neighbour = peering_.neighbours().find(link);
    if (neighbour == nullptr) {
        return {};
    }
    Connection* from = of_.connections.find(neighbour->terminal);
    const bool is_checked =
        from != nullptr && !from->refused_records.is_used_up(false_proofs_per_second, now);
    const bool is_proved = is_checked && directory_.on_catalog(catalog);
    if (is_checked && !is_proved) {
        from->refused_records.allow(false_proofs_per_second, now);
        of_.limits.note("records", neighbour->machine,
                        "no certificate of a trusted CA proves the roles of " + catalog.machine_id,
                        now);
    }
    const std::optional<envelope::Limits>& limits = neighbour->certificate.claims.limits;
    return limits ? confine_catalog(catalog, *limits, is_proved) : std::string();
}

void RoleKeeper::on_keys_changed() {
    const PeerCertificate& own = keys_.own;
    if (own != own_certificate_) {
        const bool needs_proof = !own.claims.roles.empty() || own.claims.limits;
        has_new_certificate_ =
            has_new_certificate_ || needs_proof || own.claims != own_certificate_.claims;
        own_certificate_ = own;
        own_proof_ = needs_proof ? keys_.prove(role_statement(of_.options.machine)) : base::Bytes();
    }
    directory_.relearn([&] {
        directory_.on_certificate(own);
        for (const auto& view : gossip_.machines(gossip::RouteOrder::selected_first)) {
            if (view.catalog != nullptr && view.machine != of_.options.machine) {
                directory_.on_catalog(*view.catalog);
            }
        }
        of_.connections.for_each([this](const Connection& connection) {
            if (connection.terminal.is_router() && connection.terminal.up()) {
                directory_.on_certificate(connection.arrival.certificate());
            }
        });
    });
}

bool RoleKeeper::is_present(const std::string& machine) const {
    const NeighbourTable& links = peering_.neighbours();
    return gossip_.has_catalog(machine) || links.to(machine) != nullptr ||
           links.direct_to(machine) != nullptr || !links.tunnels(machine).empty();
}

void RoleKeeper::expel_superseded(base::Instant now) {
    of_.connections.for_each([&](Connection& connection) {
        const terminal::Terminal& terminal = connection.terminal;
        const std::string& key = connection.arrival.certificate_key;
        if (terminal.is_router() && terminal.up() && !key.empty() &&
            directory_.is_superseded(terminal.peer_machine(), connection.arrival)) {
            peering_.expel(connection, superseded_text, now);
        }
    });
}

bool RoleKeeper::turn(base::Instant now) {
    if (now >= next_deadline()) {
        review_at_ = now + role_review_interval;
        directory_.prune(std::bind_front(&RoleKeeper::is_present, this));
        needs_review_ = true;
    }
    if (std::exchange(needs_review_, false)) {
        directory_.review();
    }
    if (directory_.take_new_key()) {
        expel_superseded(now);
    }
    bool has_changed = directory_.take_changed();
    has_changed |= std::exchange(has_late_roles_, false);
    has_changed = has_changed && of_.options.access.names_roles();
    has_changed |= directory_.take_ended_limits();
    version_ += has_changed ? 1 : 0;
    return std::exchange(has_new_certificate_, false) || has_changed;
}

}  // namespace jetway::router
