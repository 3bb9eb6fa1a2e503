// Brings an issuer's folder up to date from its standby's copy, after a restore. Blocking.
//
// Both folders have the file `generation`, which grows with each update. An issuer with a lower one
// than its standby is from a backup. It asks for the whole copy, and merges it before it sends anything.
#pragma once

#include <cstdint>

#include "runtime/daemon/certificates/copied_files.h"

namespace jetway::daemon {

std::uint64_t generation_of(const CaFolder& folder);
base::Result<void> store_generation(const CaFolder& folder, std::uint64_t generation);

// At the standby: adds the files of its copy to those of a report, except the CA's key.
base::Result<FileTexts> with_whole_copy(const CaFolder& copy, FileTexts files);
// At the issuer: merges these files into its folder.
base::Result<void> recover_folder(const CaFolder& folder, const FileTexts& files,
                                  std::uint64_t generation);

}  // namespace jetway::daemon
