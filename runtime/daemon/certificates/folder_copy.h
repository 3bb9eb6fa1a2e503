// Keeps a standby's copy of the issuer's CaFolder up to date. Blocking; any thread may call these.
//
// The files fall into groups by their names. The standby reports a digest for each group, and gets the
// groups that have changed. Revocations and mesh.yml aren't copied, because every router has them.
// Besides the issuer's files, the copy has these:
//
//   id                    see Invitation::Share
//   copied-at             the issuer's time of the last complete update
//   renewed/MACHINE.pem   the standby's renewals, until the issuer has heard of them
#pragma once

#include <string>
#include <vector>

#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/copied_files.h"

namespace jetway::daemon {

// Both directions have this form.
struct CopyMessage {
    std::vector<std::uint64_t> digests{};  // of the groups that the standby has, or will then have
    FileTexts files{};  // from the standby: its ephemeral invitations, its renewals and its `id`
    std::uint64_t revocations = 0;  // the digest of those that the sender's router has
    std::int64_t unix_ms = 0;  // the issuer's time of a complete update; the standby repeats it
    std::vector<std::string> addresses{};   // of the standby
    std::uint64_t trusted_revocations = 0;  // the digest without those of a former CA
    std::uint64_t generation = 0;
    bool is_recovery = false;  // the issuer asks for the whole copy, or `files` has it

    bool has_revocations_of(const CopyMessage& other) const {
        return revocations == other.revocations ||
               (trusted_revocations != 0 && trusted_revocations == other.trusted_revocations);
    }
};

std::string pack_copy_message(const CopyMessage& message);
base::Result<CopyMessage> read_copy_message(const std::string& bytes);

// At the standby.
base::Result<FileTexts> files_to_report(const CaFolder& copy, bool is_recovery = false);
base::Result<void> store_update(const CaFolder& copy, const CopyMessage& report,
                                const CopyMessage& update);
std::optional<std::int64_t> copied_at(const CaFolder& copy);
// Makes the copy the content of `folder`. It is safe to repeat after a crash.
base::Result<void> adopt_copy(const CaFolder& folder, const std::string& own_name,
                              const std::vector<envelope::Revocation>& revocations);

// At the issuer. The update has the digests of the report if nothing has changed.
base::Result<void> take_report(const CaFolder& folder, const std::string& standby,
                               const CopyMessage& report);
base::Result<CopyMessage> make_update(const CaFolder& folder, const CopyMessage& report);
base::Result<void> write_off_shares(const CaFolder& folder);

}  // namespace jetway::daemon
