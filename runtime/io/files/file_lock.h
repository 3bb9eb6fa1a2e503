// FileLock: makes processes take turns at a file or folder, with flock(2). The lock ends with this
// object or with its process, so a killed command leaves none behind. Blocking.
//
// On a file system without such locks, everybody gets the lock at once.
#pragma once

#include <memory>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "runtime/io/loop/descriptor.h"

namespace jetway::io {

// Locks `file`, which was opened as `path`. Errors: EBUSY after the timeout, ENOENT if the
// previous holder has renamed or removed it, or other errno names.
base::Result<void> lock_open_file(int file, const std::string& path, base::Duration timeout);

using FileLock = std::unique_ptr<Descriptor>;
// Opens and locks a file or folder.
base::Result<FileLock> lock_file(const std::string& path,
                                 base::Duration timeout = std::chrono::minutes(2));

}  // namespace jetway::io
