// Issuing: what the router of `security.issuer` does for other machines (docs/joining.md).
//
//   a connection without a certificate ──► `ca`, then `join` with a token's secret
//   a member, through the mesh ──────────► `renew`
//
// The CA's key is read for each certificate, and isn't kept in memory.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "protocols/enrollment/throttle.h"
#include "runtime/daemon/carriers.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/enroll_channel.h"

namespace jetway::daemon {

class Issuing {
public:
    static constexpr std::size_t sessions_max = 128;

    // `carriers` is borrowed.
    explicit Issuing(Carriers& carriers) : carriers_(carriers) {}

    // Without a folder, this router is not the issuer.
    void configure(std::optional<CaFolder> folder, base::Duration lifetime);
    bool is_on() const { return folder_.has_value(); }

    // A connection with TLS, whose peer may have shown a certificate.
    void accept(std::unique_ptr<io::Stream> stream);
    // A new certificate for the key of `present`, as PEM.
    base::Result<std::string> renew(const io::Certificate& present, const std::string& csr);

    // The certificate of each machine, unless it is revoked.
    std::map<std::string, router::ProcessFigures::Issued> issued() const;

private:
    struct Session {
        std::string address;
        std::unique_ptr<EnrollChannel> channel{};
        bool has_sent_ca = false;
    };

    // Returns true if the session goes on.
    bool on_message(Session& session, const enrollment::Message& message);
    base::Result<enrollment::Message> join(const enrollment::Message& message,
                                           const std::string& address);
    base::Result<std::string> use_invitation(enrollment::Invitation invitation,
                                             const io::Issuer::Request& request,
                                             const enrollment::Message& message);
    base::Result<std::string> certify(io::Issuer::Request request, const std::string& csr) const;
    base::Result<void> store(const std::string& machine, const std::string& certificate);
    std::vector<envelope::Revocation> revocations() const;
    void refuse(Session& session, const base::Error& why);

    Carriers& carriers_;
    std::optional<CaFolder> folder_;
    base::Duration lifetime_{};
    std::map<std::string, io::Certificate> issued_;
    std::set<std::string> of_former_ca_;  // machines
    enrollment::Throttle throttle_;
    std::list<Session> sessions_;
};

}  // namespace jetway::daemon
