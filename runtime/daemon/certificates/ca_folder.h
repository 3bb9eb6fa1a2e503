// CaFolder: the folder with a CA's key, and with what the CA has done. Blocking.
//
//   ca.pem, ca.key       the CA
//   MACHINE.pem          the latest certificate of each permanent member
//   invitations/HASH     one for each token, by the SHA-256 of its secret
//   revocations.json     what `jetway revoke` has signed, until it expires
//   outlasting.crt       of the certificates that were replaced by shorter ones, the last to expire
//   appointment          the newest Appointment, for the commands of this machine
//   addresses/MACHINE    where tokens reach a standby, also after its promotion
//   generation           shows a standby that this folder is from a backup: see folder_copy.h
//   standby-consent      this machine may become a standby, at the addresses in the file
//   standby/             a standby's copy of all this: see folder_copy.h
#pragma once

#include <filesystem>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "envelope/records.h"
#include "protocols/enrollment/appointment.h"
#include "protocols/enrollment/invitation.h"
#include "router/connections/arrival.h"
#include "runtime/io/files/file_lock.h"
#include "runtime/io/tls/issuer.h"

namespace jetway::daemon {

std::int64_t unix_seconds();
router::PeerCertificate peer_certificate(const io::Certificate& certificate);
bool is_revoked(const io::Certificate& certificate,
                const std::vector<envelope::Revocation>& revocations);

// A request for one machine's certificate, without its times.
io::Issuer::Request machine_request(const std::string& machine,
                                    const std::vector<std::string>& hosts);

// Error `certificate` unless the CA is valid by this machine's clock.
base::Result<void> check_ca_is_valid(const io::Certificate& ca);

// Reads a record in Base64, if one of these CAs has signed it.
std::optional<enrollment::Appointment> verify_appointment(const std::string& encoded,
                                                          const std::string& cas);
std::vector<std::filesystem::path> files_in(const std::string& folder);

class CaFolder {
public:
    explicit CaFolder(std::string folder) : folder_(std::move(folder)) {}

    std::string path(const std::string& file) const { return folder_ + "/" + file; }
    base::Result<std::string> ca_text() const;
    base::Result<io::Issuer> issuer() const;
    // True if the CA's key was restored from a backup. A snapshot of a disk goes unnoticed.
    bool is_restored() const;
    // While a process holds this lock, no other one issues a certificate or changes an invitation.
    base::Result<io::FileLock> lock(base::Duration timeout) const;

    // Letter case doesn't matter, as in certificates.
    std::optional<io::Certificate> certificate(const std::string& machine) const;
    base::Result<std::string> certificate_text(const std::string& machine) const;
    std::map<std::string, io::Certificate> certificates() const;
    std::vector<std::string> machines() const;
    base::Result<void> store_certificate(const std::string& machine, const std::string& pem) const;
    // Fails with `forbidden` if a machine has that name, and its certificate still counts.
    // The same while a revocation would cover a new certificate, or if a host is another machine.
    base::Result<void> check_name_is_free(const std::string& machine,
                                          const std::vector<envelope::Revocation>& revocations,
                                          const std::vector<std::string>& hosts = {}) const;

    // `secret` is in hexadecimal. Error `forbidden` if there is no such invitation.
    base::Result<enrollment::Invitation> invitation(const std::string& secret) const;
    base::Result<void> store_invitation(const std::string& secret,
                                        const enrollment::Invitation& invitation) const;
    // The same by a token's ID.
    base::Result<enrollment::Invitation> invitation_of(const std::string& token) const;
    base::Result<void> store_invitation_of(const std::string& token,
                                           const enrollment::Invitation& invitation) const;
    std::vector<std::string> tokens() const;
    // It leaves out the files that can't be read.
    std::map<std::string, enrollment::Invitation> invitations() const;
    void remove_invitations_expired_before(std::int64_t time) const;

    base::Result<std::vector<envelope::Revocation>> revocations() const;
    // Several processes may call it at once.
    base::Result<void> add_revocation(const envelope::Revocation& revocation) const;
    // The stored appointment, if a CA in ca.pem has signed it.
    std::optional<enrollment::Appointment> appointment() const;
    base::Result<envelope::Revocation> sign(const enrollment::Appointment& appointment) const;
    // The words of a small file; none if it is missing.
    std::vector<std::string> words_of(const std::string& file) const;
    CaFolder standby_copy() const { return CaFolder(path("standby")); }
    std::string consent_path() const { return path("standby-consent"); }

    std::string outlasting_path() const { return path("outlasting.crt"); }

private:
    base::Result<void> keep_if_outlasting(const std::string& machine,
                                          const std::string& successor) const;
    std::string folder_;
};

}  // namespace jetway::daemon
