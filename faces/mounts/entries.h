// Reads and checks the entries of a directory that a 9P server sent. `.` and `..` are left out.
// Entries that are cut short, have an invalid name or a cookie that leads nowhere are `malformed`.
#pragma once

#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "protocols/ninep/file.h"

namespace jetway::mounts {

using namespace ninep;

struct ReadEntries {
    std::vector<DirectoryEntry> entries;
    std::uint64_t next = 0;  // the cookie to read on from
};

// `data` is that of an Rread (9P2000) or Rreaddir (9P2000.L) for the offset `cookie`. In 9P2000,
// the cookie of an entry is the offset after it.
base::Result<ReadEntries> entries_in_plain(base::ByteView data, std::uint64_t cookie);
base::Result<ReadEntries> entries_in_linux(base::ByteView data, std::uint64_t cookie);

}  // namespace jetway::mounts
