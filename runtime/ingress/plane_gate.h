// PlaneGate: says who may get the routing file of a control plane, which has the customers' keys.
//
// Over TLS, that is a member that is neither confined nor revoked. The revocations are those that the
// router of the plane's own certificate has stored. Without TLS, it is a trusted account of this host.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "envelope/records.h"
#include "runtime/daemon/clients.h"
#include "runtime/ingress/file_watch.h"

namespace jetway::ingress {

class PlaneGate {
public:
    // `certificate` is the path of the plane's own one, or empty without TLS.
    PlaneGate(const std::string& certificate, const std::vector<std::string>& trusted_users,
              const Output& output);

    // Reads the revocations again if they have changed, and returns whether they have.
    bool refresh();
    std::optional<std::string> why_not(const io::Certificate& peer) const;
    std::optional<std::string> why_not(const io::Stream& stream);

private:
    std::vector<std::string> paths_;
    std::vector<FileWatch> watches_;  // of `paths_`
    std::vector<envelope::Revocation> revocations_;
    std::string problem_;  // while they can't be read, nobody gets in
    router::LocalAccounts accounts_;
    io::LocalPeers peers_;
};

}  // namespace jetway::ingress
