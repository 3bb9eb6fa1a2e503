// What `apply` keeps in the CA's folder between its runs. Root acts as the owner of that folder.
//
//   mesh-versions/SHA256.yml    the texts that were in force most recently
//   mesh-versions.list          those of them that may be removed, from the oldest on
//   unfinished-rollback         the digest of a rollback that is signed, but not yet reported
#pragma once

#include <string>

#include "envelope/mesh_document.h"
#include "runtime/io/files/file_lock.h"

namespace jetway::cli {

// Waits until no other `apply` runs, so that each serial is signed once. It doesn't hold `revoke` up.
base::Result<io::FileLock> lock_versions(const std::string& ca_folder);

std::string version_path(const std::string& ca_folder, const std::string& sha256);
// Stores the text of the document that is about to be replaced, and removes the oldest texts.
base::Result<void> keep_version(const std::string& ca_folder,
                                const envelope::MeshDocument& present);

// A second rollback undoes the first. So one that is run again after it was cut off must know that.
base::Result<void> begin_rollback(const std::string& ca_folder, const envelope::MeshDocument& next);
bool is_unfinished_rollback(const std::string& ca_folder, const envelope::MeshDocument& present);
base::Result<void> finish_rollback(const std::string& ca_folder);

}  // namespace jetway::cli
