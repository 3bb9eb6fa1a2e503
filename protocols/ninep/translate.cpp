#include "protocols/ninep/translate.h"

#include <charconv>

namespace jetway::ninep {

namespace {

constexpr std::uint32_t permissions = 07777;
constexpr std::uint32_t untouched32 = 0xffff'ffff;
constexpr std::uint64_t untouched64 = 0xffff'ffff'ffff'ffff;
constexpr Qid untouched_qid{0xff, untouched32, untouched64};

// open(5)
constexpr std::uint8_t o_trunc = 0x10;
constexpr std::uint8_t o_cexec = 0x20;
constexpr std::uint8_t o_rclose = 0x40;

// Linux's flags, which are the same for all architectures in 9P2000.L
constexpr std::uint32_t l_access = 03;
constexpr std::uint32_t l_trunc = 01000;
constexpr std::uint32_t l_append = 02000;
constexpr std::uint32_t l_nonblock = 04000;
constexpr std::uint32_t l_largefile = 0100000;  // the kernel adds it by itself
constexpr std::uint32_t l_known = 017777703;  // all flags up to O_TMPFILE

std::uint32_t number_or(std::string_view text, std::uint32_t otherwise) {
    if (text == "root") {
        return 0;
    }
    std::uint32_t number = 0;
    const auto [end, failed] = std::from_chars(text.data(), text.data() + text.size(), number);
    return failed == std::errc() && end == text.data() + text.size() ? number : otherwise;
}

OpenMode access(std::uint32_t bits) {
    OpenMode mode;
    mode.read = bits != 1;
    mode.write = bits == 1 || bits == 2;
    mode.execute = bits == 3;
    return mode;
}

}  // namespace

std::uint32_t plain_mode(std::uint32_t st_mode) {
    const bool directory = (st_mode & s_ifmt) == s_ifdir;
    return (st_mode & 0777U) | (directory ? dm_dir : 0);
}

std::uint32_t linux_mode(std::uint32_t stat_mode) {
    return (stat_mode & 0777U) | ((stat_mode & dm_dir) != 0 ? s_ifdir : s_ifreg);
}

std::optional<OpenMode> read_open(std::uint8_t bits) {
    if ((bits & ~(3U | o_trunc | o_cexec | o_rclose)) != 0) {
        return std::nullopt;
    }
    OpenMode mode = access(bits & 3U);
    mode.truncate = (bits & o_trunc) != 0;
    mode.remove_on_clunk = (bits & o_rclose) != 0;
    return mode;
}

std::optional<OpenMode> read_linux_open(std::uint32_t flags) {
    if ((flags & ~l_known) != 0 || (flags & l_access) == 3) {
        return std::nullopt;
    }
    OpenMode mode = access(flags & l_access);
    mode.truncate = (flags & l_trunc) != 0;
    mode.append = (flags & l_append) != 0;
    mode.fills_buffer = (flags & (l_largefile | l_nonblock)) == l_largefile;
    return mode;
}

std::uint8_t plain_open(const OpenMode& mode) {
    const unsigned way = mode.execute ? 3U : mode.write ? (mode.read ? 2U : 1U) : 0U;
    return static_cast<std::uint8_t>(way | (mode.truncate ? o_trunc : 0U) |
                                     (mode.remove_on_clunk ? o_rclose : 0U));
}

std::uint32_t linux_open(const OpenMode& mode) {
    const unsigned way = mode.write ? (mode.read ? 2U : 1U) : 0U;
    return way | (mode.truncate ? l_trunc : 0U) | (mode.append ? l_append : 0U);
}

Stat to_stat(const FileInfo& info) {
    Stat stat;
    stat.qid = info.qid;
    stat.mode = plain_mode(info.mode);
    stat.atime = static_cast<std::uint32_t>(info.atime.seconds);
    stat.mtime = static_cast<std::uint32_t>(info.mtime.seconds);
    stat.length = info.qid.is_directory() ? 0 : info.size;
    stat.name = info.name;
    stat.uid = info.owner;
    stat.gid = info.group;
    stat.muid = info.modifier;
    return stat;
}

FileInfo from_stat(const Stat& stat) {
    FileInfo info;
    info.qid = stat.qid;
    info.mode = linux_mode(stat.mode);
    info.uid = number_or(stat.uid, nobody);
    info.gid = number_or(stat.gid, nobody);
    info.size = stat.length;
    info.blocks = (stat.length + 511) / 512;
    info.atime.seconds = stat.atime;
    info.mtime.seconds = info.ctime.seconds = stat.mtime;
    info.name = stat.name;
    info.owner = stat.uid;
    info.group = stat.gid;
    info.modifier = stat.muid;
    return info;
}

FileInfo from_attributes(const Attributes& attributes, std::string name) {
    return {
        attributes, std::move(name), owner_name(attributes.uid), owner_name(attributes.gid), {}};
}

base::Result<Changes> read_wstat(const Stat& stat) {
    if (stat.type != 0xffff || stat.dev != untouched32 || stat.qid != untouched_qid ||
        !stat.uid.empty() || !stat.muid.empty()) {
        return error("EPERM");
    }
    Changes changes;
    const auto change = [&changes](bool is_set, std::uint32_t bits) {
        changes.valid |= is_set ? bits : 0;
    };
    change(stat.mode != untouched32, set_mode);
    change(!stat.gid.empty(), set_gid);
    change(stat.length != untouched64, set_size);
    change(stat.atime != untouched32, set_atime | give_atime);
    change(stat.mtime != untouched32, set_mtime | give_mtime);
    changes.mode = stat.mode & permissions;
    changes.gid = number_or(stat.gid, nobody);
    changes.size = stat.length;
    changes.atime.seconds = stat.atime;
    changes.mtime.seconds = stat.mtime;
    changes.name = stat.name;
    changes.group = stat.gid;
    return changes;
}

Changes read_setattr(const NewAttributes& fresh) {
    Changes changes{fresh, {}, owner_name(fresh.gid), false};
    changes.valid &=
        set_mode | set_uid | set_gid | set_size | set_atime | set_mtime | give_atime | give_mtime;
    changes.mode &= permissions;
    return changes;
}

Stat to_wstat(const Changes& changes) {
    const auto seconds = [&changes](std::uint32_t bit, const Time& time) {
        return changes.has(bit) ? static_cast<std::uint32_t>(time.seconds) : untouched32;
    };
    Stat stat;
    stat.type = 0xffff;
    stat.dev = untouched32;
    stat.qid = untouched_qid;
    stat.mode =
        changes.has(set_mode) ? changes.mode | (changes.directory ? dm_dir : 0) : untouched32;
    stat.atime = seconds(give_atime, changes.atime);
    stat.mtime = seconds(give_mtime, changes.mtime);
    stat.length = changes.has(set_size) ? changes.size : untouched64;
    stat.name = changes.name;
    stat.gid = changes.has(set_gid) ? std::string_view(changes.group) : std::string_view();
    return stat;
}

std::string owner_name(std::uint32_t number) {
    return number == 0 ? "root" : std::to_string(number);
}

FileSystem unknown_file_system() {
    constexpr std::uint32_t v9fs_magic = 0x0102'1997;
    FileSystem system;
    system.type = v9fs_magic;
    system.bsize = 4096;
    system.namelen = 255;
    return system;
}

std::uint8_t entry_type(const Qid& qid) {
    constexpr std::uint8_t dt_dir = 4;
    constexpr std::uint8_t dt_reg = 8;
    constexpr std::uint8_t dt_lnk = 10;
    return qid.is_directory() ? dt_dir : (qid.type & qid_type::symlink) != 0 ? dt_lnk : dt_reg;
}

}  // namespace jetway::ninep
