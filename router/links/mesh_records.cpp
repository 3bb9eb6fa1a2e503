#include "router/links/mesh_records.h"

namespace jetway::router {

namespace {

// Each costs the check of a signature.
constexpr std::size_t refused_revocations_per_second = 64;

}  // namespace

void MeshRecords::on_frame(Connection& connection, base::ByteView body, base::Instant now) {
    const base::Result<envelope::Records> records = envelope::read_records(body);
    if (!records || connection.is_tunnel) {
        ++connection.terminal.counters().skipped;
        return;
    }
    const std::string& neighbour = connection.terminal.peer_machine();
    for (const envelope::Revocation& revocation : records->revocations) {
        if (connection.refused_records.is_used_up(refused_revocations_per_second, now)) {
            break;
        }
        if (const base::Result<void> added = revoke(revocation, now); !added) {
            connection.refused_records.allow(refused_revocations_per_second, now);
            of_.limits.note("records", neighbour, added.error().detail, now);
        }
    }
    if (!connection.terminal.up()) {
        return;  // it was revoked itself
    }
    for (const envelope::PolicyRecord& record : records->policies) {
        // The limit grows with time. So whoever sets the highest revision can still be overruled.
        if (record.revision <= gossip_.latest_incarnation(now) &&
            gossip_.rules().may_list(neighbour, record.set_at, record.service)) {
            services_.merge_policy(record);
        } else {
            ++connection.terminal.counters().refused;
        }
    }
    spread_policies();
    if (records->digest) {
        exchange_.on_digest(connection.neighbour, *records->digest);
    }
}

void MeshRecords::spread_policies() {
    for (const std::string& service : services_.take_changed_policies()) {
        exchange_.spread_policy(service);
        has_changed_ = true;
    }
}

base::Result<void> MeshRecords::revoke(const envelope::Revocation& revocation, base::Instant now) {
    const base::Result<bool> is_new = revocations_.add(revocation);
    if (!is_new) {
        return is_new.error();
    }
    if (*is_new) {
        of_.reports.push_back(
            {base::Report::Level::info, "machine revoked", {{"machine", revocation.machine}}});
        exchange_.spread(revocation);
        peering_.expel_revoked(revocation, now);
        revoked_.push_back(revocation.machine);
        has_changed_ = true;
    }
    return {};
}

void MeshRecords::set_revocation_check(Revocations::Verify verify) {
    revocations_.set_verify(std::move(verify));
    // Records that were refused before may be from a CA that is trusted now.
    peering_.neighbours().for_each([this](const Neighbour& link) { exchange_.compare(link); });
}

void MeshRecords::restore(const std::vector<envelope::Revocation>& revocations) {
    for (const envelope::Revocation& revocation : revocations) {
        revocations_.restore(revocation);
        exchange_.spread(revocation);
    }
}

}  // namespace jetway::router
