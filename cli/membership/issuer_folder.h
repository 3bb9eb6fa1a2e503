// IssuerFolder: the issuer's certificates and revocations, for `jetway roles` and `jetway tokens`.
// While it exists, root acts as the folder's owner.
#pragma once

#include <memory>
#include <string>

#include "cli/membership/machine_setup.h"
#include "runtime/client/client.h"
#include "runtime/daemon/certificates/member_index.h"

namespace jetway::cli {

class IssuerFolder {
public:
    // On failure it prints why, sets `exit_code` and returns null.
    static std::unique_ptr<IssuerFolder> open(const std::string& file, int& exit_code);
    IssuerFolder(config::MachineConfig machine, std::string file);

    // Reads the revocations, and keeps the router from issuing until the lock ends. `router` must be
    // the issuer's, because only then it knows a new revocation before it issues again.
    base::Result<io::FileLock> begin_change(const client::Client& router);
    // Lets facts() know the revocations, for a command that changes nothing.
    base::Result<void> read_revocations();

    const std::string& path() const { return path_; }
    const config::MachineConfig& machine() const { return machine_; }
    const daemon::CaFolder& files() const { return members_.folder(); }
    daemon::MemberIndex& members() { return members_; }
    enrollment::Facts facts();

private:
    config::MachineConfig machine_;
    std::string file_;
    std::string path_;
    AsOwnerOf owner_;
    router::Revocations revocations_;
    daemon::MemberIndex members_;
};

// The token itself and its whole ID need no invitation, which may have been removed.
base::Result<std::string> find_token_id(const std::string& given, IssuerFolder& folder);

}  // namespace jetway::cli
