// CaFolder: the folder with a CA's key, and with what the CA has done. Blocking.
//
//   ca.pem, ca.key       the CA
//   MACHINE.pem          the latest certificate of each machine
//   invitations/HASH     one for each token, by the SHA-256 of its secret
//   revocations.json     what `jetway revoke` has signed
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "envelope/records.h"
#include "protocols/enrollment/invitation.h"
#include "router/connections/arrival.h"
#include "runtime/io/tls/issuer.h"

namespace jetway::daemon {

std::int64_t unix_seconds();
router::PeerCertificate peer_certificate(const io::Certificate& certificate);
bool is_revoked(const io::Certificate& certificate,
                const std::vector<envelope::Revocation>& revocations);

// Fails with `forbidden` if the machine of `wanted` is a further DNS name in another machine's valid
// certificate, or if one of its hosts is another machine. Routers before 0.3.0 take every DNS name
// of a certificate for a machine's name.
base::Result<void> check_names_differ(const io::Issuer::Request& wanted,
                                      const std::map<std::string, io::Certificate>& issued,
                                      const std::vector<envelope::Revocation>& revocations);
// A request for one machine's certificate, without its times.
io::Issuer::Request machine_request(const std::string& machine,
                                    const std::vector<std::string>& hosts);

// Error `certificate` unless the CA is valid by this machine's clock.
base::Result<void> check_ca_is_valid(const io::Certificate& ca);

class CaFolder {
public:
    explicit CaFolder(std::string folder) : folder_(std::move(folder)) {}

    std::string path(const std::string& file) const { return folder_ + "/" + file; }
    base::Result<std::string> ca_text() const;
    base::Result<io::Issuer> issuer() const;

    // Letter case doesn't matter, as in certificates.
    std::optional<io::Certificate> certificate(const std::string& machine) const;
    base::Result<std::string> certificate_text(const std::string& machine) const;
    std::map<std::string, io::Certificate> certificates() const;
    std::vector<std::string> machines() const;
    // Those of `machines` whose certificate is not from the last CA in ca.pem.
    std::set<std::string> of_former_ca(const std::vector<std::string>& machines) const;
    base::Result<void> store_certificate(const std::string& machine, const std::string& pem) const;
    // Fails with `forbidden` if a machine has that name, and its certificate still counts.
    // The same while a revocation would cover a new certificate.
    base::Result<void> check_name_is_free(
        const std::string& machine, const std::vector<envelope::Revocation>& revocations) const;

    // `secret` is in hexadecimal. Error `forbidden` if there is no such invitation.
    base::Result<enrollment::Invitation> invitation(const std::string& secret) const;
    base::Result<void> store_invitation(const std::string& secret,
                                        const enrollment::Invitation& invitation) const;
    void remove_invitations_expired_before(std::int64_t time) const;

    base::Result<std::vector<envelope::Revocation>> revocations() const;
    // Several processes may call it at once.
    base::Result<void> add_revocation(const envelope::Revocation& revocation) const;

private:
    bool is_of_removed_ca(const std::string& machine) const;
    std::string invitation_path(const std::string& secret) const;

    std::string folder_;
};

}  // namespace jetway::daemon
