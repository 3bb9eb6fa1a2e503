// File operations that both ends of a map need. The detail of an error is the system's text. Its code
// is `bad-name` if only this file is affected, `no-space`, or `failed`.
#pragma once

#include <string>

#include "base/bytes.h"
#include "base/result.h"

namespace jetway::cli {

base::Error last_disk_error();
base::Result<void> write_whole(int file, base::ByteView bytes);
// Waits for the disk, and closes the file. Remote storage may report its failure only then.
base::Result<void> sync_and_close(int file);
// The largest number if the file system doesn't say.
std::uint64_t free_bytes_in(const std::string& folder);

// A folder travels as one file (docs/protocol.md, "Maps").
// Both fail with `bad-data` for what is neither a file nor a folder inside `folder`.
base::Result<void> pack_folder(const std::string& folder, int archive);
// `folder` must be empty. Everything is on disk afterwards.
base::Result<void> unpack_folder(int archive, const std::string& folder);

}  // namespace jetway::cli
