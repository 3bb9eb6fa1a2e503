#include "router/links/role_directory.h"

#include <algorithm>

#include "envelope/digest.h"
#include "envelope/packer.h"
#include "envelope/records.h"

namespace jetway::router {

namespace {
constexpr std::int64_t role_clock_skew_seconds = 60;
}  // namespace

base::Bytes role_statement(std::string_view machine) {
    base::Bytes statement;
    envelope::Packer(statement).array(2).text("jetway.roles/1").text(machine);
    return statement;
}

const std::vector<std::string>& RoleDirectory::roles_of(std::string_view machine) const {
    static const std::vector<std::string> none;
    const auto found = machines_.find(machine);
    return found != machines_.end() ? found->second.roles : none;
}

bool RoleDirectory::has(std::string_view machine, std::string_view role) const {
    return std::ranges::count(roles_of(machine), role) > 0;
}

const envelope::Limits* RoleDirectory::limits_of(std::string_view machine) const {
    const auto found = machines_.find(machine);
    return found != machines_.end() && found->second.certificate.claims.limits
               ? &*found->second.certificate.claims.limits
               : nullptr;
}

bool RoleDirectory::is_superseded(std::string_view machine, const Arrival& peer) const {
    const auto found = machines_.find(machine);
    if (found == machines_.end()) {
        return peer.claims.limits.has_value();  // the access rules would not know them
    }
    const PeerCertificate& known = found->second.certificate;
    return (!found->second.roles.empty() && known.key != peer.certificate_key) ||
           known.claims.limits != peer.claims.limits;
}

std::vector<std::string> RoleDirectory::valid_roles(const PeerCertificate& certificate) const {
    return keys_.unix_seconds() <= certificate.not_after ? revocations_.roles_of(certificate)
                                                         : std::vector<std::string>();
}

bool RoleDirectory::on_certificate(const PeerCertificate& certificate) {
    if (certificate.names.empty()) {
        return false;
    }
    // A begin in the future comes from a wrong clock, and must not hide later certificates.
    // A standby's renewals all have the same begin, so their end tells which is newer.
    const auto replaces = [&](const PeerCertificate& other) {
        return revocations_.find(certificate) == nullptr &&
               (std::pair(certificate.not_before, certificate.not_after) >=
                    std::pair(other.not_before, other.not_after) ||
                revocations_.find(other) != nullptr ||
                other.not_before > keys_.unix_seconds() + role_clock_skew_seconds);
    };
    const auto known = machines_.find(certificate.names.front());
    if (known == machines_.end() ? certificate.claims.roles.empty() && !certificate.claims.limits
                                 : !replaces(known->second.certificate)) {
        return false;
    }
    Machine& machine = machines_[certificate.names.front()];
    has_new_key_ = has_new_key_ || machine.certificate.key != certificate.key;
    const std::optional<envelope::Limits>& limits = machine.certificate.claims.limits;
    has_ended_limits_ = has_ended_limits_ || (limits && limits != certificate.claims.limits);
    machine.has_plain_catalog = false;
    machine.certificate = certificate;
    has_seen_limits_ = has_seen_limits_ || certificate.claims.limits;
    machine.is_absent = false;
    const std::vector<std::string> before = std::exchange(machine.roles, valid_roles(certificate));
    has_changed_ = has_changed_ || !std::ranges::includes(machine.roles, before);
    return machine.roles != before;
}

// A machine without roles and limits sends no proof, so only its neighbours see its certificate.
void RoleDirectory::review_limits(Machine& machine) {
    if (machine.has_plain_catalog && machine.certificate.claims.limits &&
        revocations_.find(machine.certificate) != nullptr) {
        machine.certificate.claims.limits.reset();
        has_ended_limits_ = true;
    }
}

bool RoleDirectory::on_catalog(const envelope::Catalog& catalog) {
    if (catalog.role_proof.empty()) {
        if (const auto known = machines_.find(catalog.machine_id);
            known != machines_.end() && !catalog.confined) {
            known->second.has_plain_catalog = true;
            review_limits(known->second);
        }
        return true;
    }
    const std::string& name = catalog.machine_id;
    const std::uint64_t digest = envelope::first_of_sha256(catalog.role_proof);
    if (const auto known = machines_.find(name);
        known != machines_.end() && known->second.proof_digest == digest) {
        return true;
    }
    std::optional<PeerCertificate> signer =
        catalog.role_proof.size() <= envelope::PolicyRecord::proof_bytes_max
            ? keys_.author(role_statement(name), catalog.role_proof)
            : std::nullopt;
#ifdef JETWAY_WITHOUT_ROLE_PROOFS  // a test build with this bug: the simulator must find it
    if (signer) {
        signer->names = {name};
    }
#endif
    if (!signer || signer->names.empty() || signer->names.front() != name) {
        return false;
    }
    on_certificate(*signer);
    if (const auto known = machines_.find(name); known != machines_.end()) {
        known->second.proof_digest = digest;
    }
    return true;
}

void RoleDirectory::review() {
    for (auto& [name, machine] : machines_) {
        std::vector<std::string> roles = valid_roles(machine.certificate);
        has_changed_ = has_changed_ || roles != machine.roles;
        machine.roles = std::move(roles);
        review_limits(machine);
    }
}

void RoleDirectory::prune(const std::function<bool(const std::string& machine)>& is_present) {
    for (auto one = machines_.begin(); one != machines_.end();) {
        const bool was_absent = std::exchange(one->second.is_absent, !is_present(one->first));
        one = was_absent && one->second.is_absent ? machines_.erase(one) : std::next(one);
    }
}

void RoleDirectory::relearn(const std::function<void()>& learn) {
    const auto before = std::exchange(machines_, {});
    // The older certificate of an open connection must not bring roles back.
    for (const auto& [name, machine] : before) {
        if (machine.roles.empty()) {
            (machines_[name].certificate = machine.certificate).claims.roles.clear();
        }
    }
    learn();
    has_changed_ =
        has_changed_ || !std::ranges::equal(before, machines_, [](const auto& a, const auto& b) {
            return a.first == b.first && a.second.roles == b.second.roles;
        });
}

}  // namespace jetway::router
