// The part of Router that takes revocations and policy records: from neighbours, from commands, and
// from the router before this one.
#include "envelope/digest.h"
#include "router/router.h"

namespace jetway::router {

namespace {

// Each costs the check of a signature.
constexpr std::size_t refused_revocations_per_second = 64;

}  // namespace

void Router::on_records(Connection& connection, base::ByteView body) {
    const base::Result<envelope::Records> records = envelope::read_records(body);
    if (!records || connection.is_tunnel) {
        ++connection.terminal.counters().skipped;
        return;
    }
    const std::string& neighbour = connection.terminal.peer_machine();
    for (const envelope::Revocation& revocation : records->revocations) {
        if (connection.refused_records.is_used_up(refused_revocations_per_second, now_)) {
            break;
        }
        if (const base::Result<void> added = revoke(revocation, now_); !added) {
            connection.refused_records.allow(refused_revocations_per_second, now_);
            limits_.note("records", neighbour, added.error().detail, now_);
        }
    }
    if (!connection.terminal.up()) {
        return;  // it was revoked itself
    }
    for (const envelope::PolicyRecord& record : records->policies) {
        // The limit grows with time. So whoever sets the highest revision can still be overruled.
        if (record.revision <= gossip_.latest_incarnation(now_) &&
            gossip_.rules().may_list(neighbour, record.set_at, record.service)) {
            services_.merge_policy(record);
        } else {
            ++connection.terminal.counters().refused;
        }
    }
    spread_policies();
    if (records->digest) {
        records_.on_digest(connection.neighbour, *records->digest);
    }
}

void Router::spread_policies() {
    const std::vector<std::string> changed = services_.take_changed_policies();
    for (const std::string& service : changed) {
        records_.spread_policy(service);
    }
    if (!changed.empty() && watchers_.on_decision) {
        watchers_.on_decision();
    }
}

base::Result<void> Router::revoke(const envelope::Revocation& revocation, base::Instant now) {
    begin_call(now);
    const base::Result<bool> is_new = revocations_.add(revocation);
    if (!is_new) {
        return is_new.error();
    }
    if (*is_new) {
        say(base::Report::Level::info, "machine revoked", {{"machine", revocation.machine}});
        records_.spread(revocation);
        peering_.expel_revoked(revocation, now);
        if (watchers_.on_revocation) {
            watchers_.on_revocation(revocation);
        }
    }
    return {};
}

base::Result<void> Router::revoke(std::string_view encoded) {
    const base::Result<envelope::Revocation> revocation =
        envelope::read_revocation(envelope::from_base64(encoded).value_or(base::Bytes()));
    if (!revocation) {
        return base::Error{"bad-envelope", "`revoke` must be what `jetway revoke` makes"};
    }
    return revoke(*revocation, now_);
}

void Router::set_revocation_check(Revocations::Verify verify) {
    revocations_.set_verify(std::move(verify));
    // Records that were refused before may be from a CA that is trusted now.
    peering_.neighbours().for_each([this](const Neighbour& link) { records_.compare(link); });
}

void Router::restore(const std::vector<envelope::Revocation>& revocations) {
    for (const envelope::Revocation& revocation : revocations) {
        revocations_.restore(revocation);
        records_.spread(revocation);
    }
}

void Router::restore(const services::Decisions& decisions, base::Instant now) {
    begin_call(now);
    services_.restore(decisions, now);
    services_commanded();
}

}  // namespace jetway::router
