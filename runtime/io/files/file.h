// Reads and writes whole files, makes and checks folders, and says how many files this process may
// have open. Blocking, so only for start, reload and the command line.
#pragma once

#include <cstddef>
#include <string>

#include "base/result.h"

namespace jetway::io {

// The contents of a file. Errors: EFBIG if it has more than `max_bytes`, or errno names. The detail
// names the path.
base::Result<std::string> read_file(const std::string& path, std::size_t max_bytes);

// Fails with EINVAL for a pipe or a device: reading it could block the event loop for ever.
base::Result<void> refuse_special_file(const std::string& path);
// Both of the above.
base::Result<std::string> read_regular_file(const std::string& path, std::size_t max_bytes);
// True if nothing has this path.
bool is_missing(const std::string& path);

// Replaces a file, with these permissions. Other programs see either the old one or the complete
// new one, also if several write at once. Errors: errno names. The detail names the path. A durable
// file outlasts a power failure. Otherwise the system writes it later, and nobody waits for the disk.
enum class Durable : bool { no, yes };
base::Result<void> write_file(const std::string& path, const std::string& contents, unsigned mode,
                              Durable durable = Durable::yes);

// Replaces a private key. It keeps the owner and the group of the old file, and the group's right to
// read it, so that the router can still use it. A new file is only for its owner.
base::Result<void> write_key_file(const std::string& path, const std::string& contents);

// These outlast a power failure, as new folders do. Removing a missing file is no error.
base::Result<void> rename_file(const std::string& from, const std::string& to);
base::Result<void> remove_file(const std::string& path, Durable durable = Durable::yes);
// Waits until the disk knows which files the folder has.
base::Result<void> sync_folder(const std::string& folder);

// The folder that a file is in.
std::string folder_of(const std::string& path);

// Makes a folder, and those above it that are missing. The umask has no effect on their modes.
base::Result<void> make_folders(const std::string& folder);
// The same, but a new folder is only for its owner.
base::Result<void> make_private_folder(const std::string& folder);

// Fails with `unsafe-folder` if another user could have made the folder, or can change what is in
// it. Use it for a folder that is only known by its name, such as /tmp/jetway-1000. Root counts as
// this user. The answer stays valid: others can't replace a safe folder later.
base::Result<void> check_folder(const std::string& folder);
// Makes the folder if it is missing, and checks it.
base::Result<void> make_own_folder(const std::string& folder);

// How many file descriptors this process may have.
std::size_t most_open_files();
// Raises that number as far as the system allows without a privilege.
void raise_most_open_files();

}  // namespace jetway::io
