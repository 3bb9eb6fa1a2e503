// IssuerRole: makes this router the issuer, its standby or neither, as the newest Appointment says.
// Without an appointment, `security.issuer` decides (docs/production.md). A revoked machine is neither.
//
// Only the issuer has `ca.key` in its folder, so the commands of any release follow the role, too.
#pragma once

#include <functional>
#include <optional>

#include "config/deployment.h"
#include "runtime/daemon/certificates/issuing.h"
#include "runtime/daemon/certificates/standby_link.h"

namespace jetway::daemon {

class IssuerRole {
public:
    // The references are borrowed. `on_change` is called when the role or the appointment has changed.
    IssuerRole(Carriers& carriers, EndToEnd& end_to_end, Issuing& issuing,
               std::function<void()> on_change)
        : carriers_(carriers),
          end_to_end_(end_to_end),
          issuing_(issuing),
          on_change_(std::move(on_change)),
          timer_(carriers.loop(), [this] { review(); }),
          signatures_timer_(carriers.loop(), [this] { check_signatures(); }) {}

    void configure(const config::MachineConfig& machine, CaFolder folder,
                   router::PeerCertificate own);
    // Call it when the router's revocations or policies may have changed.
    void on_records();
    // Takes a connection that asks for the copy, from any member.
    void accept(std::unique_ptr<io::Stream> stream);

    const enrollment::Appointment& appointment() const { return appointment_; }
    bool is_issuer() const { return role_ == Role::issuer; }
    // The machines that can renew a certificate and have a route, the best one first.
    std::vector<std::string> reachable_issuers() const;
    router::ProcessFigures::IssuerState state() const;

private:
    enum class Role : std::uint8_t { member, standby, issuer };

    Role wanted_role() const;
    void review();
    void take_role();
    base::Result<void> prepare_folder(Role role);
    void configure_issuing();
    void sign_again();
    void check_signatures();
    std::uint64_t consent_notices() const;
    void announce_consent(bool consents);

    Carriers& carriers_;
    EndToEnd& end_to_end_;
    Issuing& issuing_;
    std::function<void()> on_change_;
    CaFolder folder_{""};
    router::PeerCertificate own_;
    std::optional<base::Duration> written_lifetime_;
    enrollment::Appointment appointment_;
    std::optional<envelope::Revocation> record_;  // of `appointment_`, once the router has it
    std::uint64_t revocations_digest_ = 0;
    Role role_ = Role::member;
    bool is_outdated_ = false;  // the role must be taken again
    bool is_revoked_ = false;
    std::string problem_;
    std::int64_t since_unix_ms_ = 0;
    std::optional<CopySource> source_;
    std::optional<CopyFollower> follower_;
    io::Timer timer_;
    base::Bytes signatures_cursor_;
    io::Timer signatures_timer_;
};

}  // namespace jetway::daemon
