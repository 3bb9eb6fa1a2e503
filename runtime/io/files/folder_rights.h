// FolderRights: remembers the owners and modes of a folder and of those above it. They decide who
// reaches a socket or a file in it. So a folder that was deleted must come back with the same ones.
#pragma once

#include <sys/stat.h>

#include <string>
#include <utility>
#include <vector>

#include "base/result.h"

namespace jetway::io {

class FolderRights {
public:
    explicit FolderRights(std::string folder);

    // Makes the folders that are missing. Errors: `unsafe-folder` if another user has made one of
    // them meanwhile, or errno names.
    base::Result<void> restore() const;

private:
    std::string folder_;
    std::vector<std::pair<std::string, struct stat>> known_;  // the outermost first
};

}  // namespace jetway::io
