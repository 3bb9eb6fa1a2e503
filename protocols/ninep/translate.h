// Translates modes, attributes and open flags between the two dialects and the types of file.h.
//
//     9P2000    stat: DMDIR and permissions, names of users, seconds of 32 bits
//     9P2000.L  getattr, setattr: st_mode, numbers of users, Linux's O_ flags
#pragma once

#include <optional>

#include "protocols/ninep/file.h"
#include "protocols/ninep/message.h"

namespace jetway::ninep {

inline constexpr std::uint32_t s_ifmt = 0170000;
inline constexpr std::uint32_t s_ifdir = 0040000;
inline constexpr std::uint32_t s_ifreg = 0100000;
inline constexpr std::uint32_t s_iflnk = 0120000;
inline constexpr std::uint32_t dm_dir = 0x8000'0000;
inline constexpr std::uint32_t nobody = 65'534;

// From Linux's st_mode to the mode of a 9P2000 stat, and back. Anything that isn't a directory
// becomes a plain file.
std::uint32_t plain_mode(std::uint32_t st_mode);
std::uint32_t linux_mode(std::uint32_t stat_mode);

// Returns nothing if the mode has unknown bits.
std::optional<OpenMode> read_open(std::uint8_t mode);
std::optional<OpenMode> read_linux_open(std::uint32_t flags);
std::uint8_t plain_open(const OpenMode& mode);
std::uint32_t linux_open(const OpenMode& mode);

// The Stat's views point into `info`.
Stat to_stat(const FileInfo& info);
FileInfo from_stat(const Stat& stat);
FileInfo from_attributes(const Attributes& attributes, std::string name);

// EPERM if the wstat would change type, dev, qid, uid or muid.
base::Result<Changes> read_wstat(const Stat& stat);
Changes read_setattr(const NewAttributes& fresh);
// The Stat's views point into `changes`.
Stat to_wstat(const Changes& changes);

// `root`, or the number as text.
std::string owner_name(std::uint32_t number);

// The answer to statfs where there are no real figures.
FileSystem unknown_file_system();

// DT_DIR, DT_LNK or DT_REG.
std::uint8_t entry_type(const Qid& qid);

}  // namespace jetway::ninep
