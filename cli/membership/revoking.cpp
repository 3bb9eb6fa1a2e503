#include "cli/membership/revoking.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/spelling.h"
#include "cli/membership/machine_setup.h"
#include "cli/output.h"
#include "cli/verbs.h"
#include "envelope/digest.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "protocols/enrollment/ephemeral.h"
#include "router/links/expiry_countdown.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

std::optional<envelope::Expiry> expiry_for(const RevocationOrder& order,
                                           const daemon::CaFolder& folder) {
    constexpr std::chrono::seconds second(1);
    const auto earlier = folder.revocations();
    const auto outlasting = io::read_certificate(folder.outlasting_path());
    // A standby that is cut off renews the covered certificates for as long as that lasts.
    const bool has_standby =
        !folder.appointment().value_or(enrollment::Appointment()).standby.empty();
    if (has_standby || order.lifetime < second || !earlier ||
        (!outlasting && !io::is_missing(folder.outlasting_path()))) {
        return std::nullopt;
    }
    router::Coverage coverage{.lifetime = order.lifetime / second, .kept_until = order.kept_until};
    if (order.covers_ephemeral) {
        coverage.lifetime =
            std::max<std::int64_t>(coverage.lifetime, enrollment::ephemeral_lifetime_max / second +
                                                          enrollment::return_seconds_max);
    }
    for (const auto& [token, invitation] : folder.invitations()) {
        if (invitation.lifetime > 0) {
            coverage.lifetime =
                std::max(coverage.lifetime, invitation.lifetime + enrollment::return_seconds_max);
        }
    }
    std::ranges::transform(order.covered, std::back_inserter(coverage.known),
                           daemon::peer_certificate);
    if (outlasting) {
        coverage.known.push_back(daemon::peer_certificate(*outlasting));
    }
    for (const envelope::Revocation& one : *earlier) {
        if (envelope::is_horizon(one)) {
            coverage.horizon = std::max(coverage.horizon, one.issued_until);
        }
    }
    return router::choose_expiry(coverage, daemon::unix_seconds());
}

base::Result<envelope::Revocation> sign_revocation(const std::string& folder_path,
                                                   const RevocationOrder& order) {
    const AsOwnerOf owner(folder_path);
    const daemon::CaFolder folder(folder_path);
    envelope::Revocation revocation = order.revocation;
    if (const std::optional<envelope::Expiry> expiry = expiry_for(order, folder)) {
        revocation.keys.push_back(envelope::expiry_key(*expiry));
    }
    revocation.statement = envelope::revocation_statement(revocation);
    const base::Result<io::Issuer> ca = folder.issuer();
    const base::Result<base::Bytes> signature = ca ? ca->sign(revocation.statement) : ca.error();
    if (!signature) {
        return signature.error();
    }
    revocation.signature = *signature;
    return revocation;
}

}  // namespace

base::Result<void> publish_revocation(client::Client& router,
                                      const envelope::Revocation& revocation,
                                      base::Duration timeout) {
    const auto status = client::control(router, {"status", nullptr, {}}, timeout);
    if (status &&
        base::lower_case(console::text_at(console::object_at(*status, "certificate"), "issuer")) ==
            base::lower_case(revocation.machine)) {
        return base::Error{"forbidden", revocation.machine +
                                            " has the CA's key, so revoking can't "
                                            "lock it out: replace the CA"};
    }
    if (status &&
        base::lower_case(console::text_at(console::object_at(*status, "certificate"), "standby")) ==
            base::lower_case(revocation.machine)) {
        return base::Error{"forbidden", revocation.machine +
                                            " is the standby: first run `jetway standby --remove`. "
                                            "If it was stolen, the mesh needs a new CA"};
    }
    const envelope::Json arguments = {
        {"revoke", envelope::base64(envelope::pack_revocation(revocation))}};
    const auto answer = client::control(router, {"certificates", arguments, {}}, timeout);
    if (!answer) {
        return answer.error();
    }
    if (status && console::number_at(*status, "machines") < 2) {
        complain(router.machine_id() +
                 " has no links now: the others learn of it when they connect");
    }
    return {};
}

base::Result<envelope::Revocation> store_revocation(const std::string& folder,
                                                    const RevocationOrder& order) {
    const AsOwnerOf owner(folder);
    const base::Result<envelope::Revocation> revocation = sign_revocation(folder, order);
    const base::Result<void> noted =
        revocation ? daemon::CaFolder(folder).add_revocation(*revocation) : revocation.error();
    return noted ? revocation : noted.error();
}

base::Result<void> issue_revocation(client::Client& router, const std::string& folder,
                                    const RevocationOrder& order, base::Duration timeout) {
    const base::Result<envelope::Revocation> revocation = sign_revocation(folder, order);
    const base::Result<void> published =
        revocation ? publish_revocation(router, *revocation, timeout) : revocation.error();
    if (!published) {
        return published.error();
    }
    const AsOwnerOf owner(folder);
    const base::Result<void> noted = daemon::CaFolder(folder).add_revocation(*revocation);
    return noted ? noted
                 : base::Error{noted.error().code,
                               "the revocation is in force, but the CA's folder lacks it: " +
                                   noted.error().detail};
}

bool wait_until_unlinked(client::Runtime& runtime, client::Client& router,
                         const std::string& machine, base::Duration timeout) {
    constexpr base::Duration poll_interval = std::chrono::milliseconds(50);
    const auto is_link = [&machine](const envelope::Json& row) {
        return console::text_at(row, "machineId") == machine &&
               console::text_at(row, "state") == "up";
    };
    for (const base::Instant until = runtime.now() + timeout; runtime.now() < until;) {
        const auto answer = client::control(router, {"neighbours", nullptr, {}}, timeout);
        if (!answer || std::ranges::none_of(console::list_at(*answer, "neighbours"), is_link)) {
            return true;
        }
        runtime.wait_until([] { return false; }, runtime.now() + poll_interval);
    }
    return false;
}

base::Result<void> clear_policies_of(client::Client& router, const base::Result<MeshFacts>& before,
                                     const std::function<bool(const std::string&)>& is_revoked,
                                     const std::string& author, base::Duration timeout) {
    const base::Result<MeshFacts> now = read_mesh_facts(router, timeout);
    if (!now) {
        return now.error();
    }
    // The router may have dropped some of them already, and may have got others meanwhile.
    std::map<std::string, MeshFacts::Policy> policies = now->commanded;
    if (before) {
        policies.insert(before->commanded.begin(), before->commanded.end());
    }
    base::Result<void> done;
    for (const auto& [service, policy] : policies) {
        if (!is_revoked(policy.set_at)) {
            continue;
        }
        const base::Result<void> cleared = now->commanded.contains(service)
                                               ? clear_commanded_policy(router, service, timeout)
                                               : base::Result<void>();
        done = done ? cleared : done;
        print(console::printable((author + " had set the policy of ").append(service) + " to `" +
                                 policy.text +
                                 (cleared ? "`, which is cleared." : "`, which stays in force.")) +
              "\n");
    }
    return done;
}

}  // namespace jetway::cli
