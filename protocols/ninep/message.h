// The messages of 9P2000 and 9P2000.L: their fields, and how they are read and written.
//
//     size[4] type[1] tag[2] fields…    all integers little-endian; size counts itself
//     length[2] bytes                   a string, without a NUL
//
// A message is read whole or refused. It is malformed if it is cut short, has too many bytes, or
// has a wrong length inside. session.h and faces/mounts/client.h interpret the fields. Sources: Plan 9's
// manual, section 5; for 9P2000.L, diod's protocol.md.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace jetway::ninep {

enum class Dialect : std::uint8_t { plain, linux };  // 9P2000, 9P2000.L

// clang-format off
enum class Type : std::uint8_t {
    rlerror = 7,        // 9P2000.L
    tstatfs = 8,        rstatfs,
    tlopen = 12,        rlopen,
    tlcreate = 14,      rlcreate,
    tsymlink = 16,      rsymlink,
    tmknod = 18,        rmknod,
    trename = 20,       rrename,
    treadlink = 22,     rreadlink,
    tgetattr = 24,      rgetattr,
    tsetattr = 26,      rsetattr,
    txattrwalk = 30,    rxattrwalk,
    txattrcreate = 32,  rxattrcreate,
    treaddir = 40,      rreaddir,
    tfsync = 50,        rfsync,
    tlock = 52,         rlock,
    tgetlock = 54,      rgetlock,
    tlink = 70,         rlink,
    tmkdir = 72,        rmkdir,
    trenameat = 74,     rrenameat,
    tunlinkat = 76,     runlinkat,
    tversion = 100,     rversion,  // both dialects; open, create and stat only 9P2000
    tauth = 102,        rauth,
    tattach = 104,      rattach,
    rerror = 107,
    tflush = 108,       rflush,
    twalk = 110,        rwalk,
    topen = 112,        ropen,
    tcreate = 114,      rcreate,
    tread = 116,        rread,
    twrite = 118,       rwrite,
    tclunk = 120,       rclunk,
    tremove = 122,      rremove,
    tstat = 124,        rstat,
    twstat = 126,       rwstat,
};
// clang-format on

using Tag = std::uint16_t;
using Fid = std::uint32_t;

inline constexpr Tag no_tag = 0xffff;
inline constexpr Fid no_fid = 0xffff'ffff;
inline constexpr std::uint32_t no_uid = 0xffff'ffff;  // n_uname when only uname is given
inline constexpr std::size_t message_header = 7;      // size, type, tag
inline constexpr std::size_t most_names = 16;         // in one Twalk (MAXWELEM)

namespace qid_type {
inline constexpr std::uint8_t directory = 0x80;
inline constexpr std::uint8_t symlink = 0x02;
inline constexpr std::uint8_t file = 0;
}  // namespace qid_type

struct Qid {
    std::uint8_t type = qid_type::file;
    std::uint32_t version = 0;
    std::uint64_t path = 0;

    bool is_directory() const { return (type & qid_type::directory) != 0; }
    friend bool operator==(const Qid&, const Qid&) = default;
};

// The names of a Twalk, or the qids of an Rwalk.
template <typename Element>
struct WalkList {
    std::array<Element, most_names> at{};
    std::uint16_t count = 0;

    // Drops the element when the list is full.
    void push_back(const Element& element) {
        if (count < most_names) {
            at[count++] = element;
        }
    }
    const Element* begin() const { return at.data(); }
    const Element* end() const { return at.data() + count; }
};

// stat(5). Twstat leaves a value unchanged when the field has all bits set, or is an empty string.
struct Stat {
    std::uint16_t type = 0;
    std::uint32_t dev = 0;
    Qid qid;
    std::uint32_t mode = 0;  // permissions, and DMDIR for a directory
    std::uint32_t atime = 0;
    std::uint32_t mtime = 0;
    std::uint64_t length = 0;
    std::string_view name, uid, gid, muid;
};

struct Time {
    std::uint64_t seconds = 0;
    std::uint64_t nanoseconds = 0;
};

// Rgetattr
struct Attributes {
    std::uint64_t valid = 0;
    Qid qid;
    std::uint32_t mode = 0;  // st_mode
    std::uint32_t uid = 0;
    std::uint32_t gid = 0;
    std::uint64_t nlink = 1, rdev = 0, size = 0, blksize = 4096, blocks = 0;
    Time atime, mtime, ctime, btime;
    std::uint64_t gen = 0, data_version = 0;
};

// Tsetattr. `valid` says which fields to change. Without give_atime or give_mtime, the server sets
// that time to its own clock.
inline constexpr std::uint32_t set_mode = 0x1, set_uid = 0x2, set_gid = 0x4, set_size = 0x8,
                               set_atime = 0x10, set_mtime = 0x20, give_atime = 0x80,
                               give_mtime = 0x100;
struct NewAttributes {
    std::uint32_t valid = 0;
    std::uint32_t mode = 0, uid = 0, gid = 0;
    std::uint64_t size = 0;
    Time atime, mtime;
};

// Rstatfs
struct FileSystem {
    std::uint32_t type = 0, bsize = 0;
    std::uint64_t blocks = 0, bfree = 0, bavail = 0, files = 0, ffree = 0, fsid = 0;
    std::uint32_t namelen = 0;
};

// Tlock, Tgetlock and Rgetlock
struct Lock {
    std::uint8_t type = 0;
    std::uint32_t flags = 0;  // of Tlock only
    std::uint64_t start = 0, length = 0;
    std::uint32_t proc_id = 0;
    std::string_view client_id;
};

// One message of any type. message.cpp lists which fields each type has. The views point into the
// bytes that the message was read from.
struct Message {
    Type type{};
    Tag tag = no_tag;
    Tag oldtag = no_tag;
    Fid fid = no_fid;     // also dfid, olddirfid
    Fid newfid = no_fid;  // also newdirfid; the dfid of Trename and Tlink
    Fid afid = no_fid;
    std::uint32_t msize = 0;
    std::string_view version;
    std::string_view uname, aname;
    std::uint32_t n_uname = no_uid;
    std::string_view name, name2;  // name2: symtgt, newname
    std::string_view ename;
    std::uint32_t ecode = 0;
    WalkList<std::string_view> names;
    WalkList<Qid> qids;
    Qid qid;
    std::uint32_t iounit = 0;
    std::uint8_t mode = 0;    // of open
    std::uint32_t perm = 0;   // 9P2000: of create; .L: mode of create, mkdir, mknod
    std::uint32_t flags = 0;  // .L
    std::uint32_t gid = 0;    // .L
    std::uint32_t major = 0, minor = 0;
    std::uint64_t offset = 0;
    std::uint32_t count = 0;
    base::ByteView data;
    std::uint64_t mask = 0;  // Tgetattr
    std::uint64_t size = 0;  // of an extended attribute
    std::uint32_t datasync = 0;
    std::uint8_t status = 0;  // Rlock
    Stat stat;
    Attributes attributes;
    NewAttributes new_attributes;
    FileSystem file_system;
    Lock lock;
};

// For example "Twalk", or "9P message 99" for an unknown type.
std::string type_name(Type type);
inline Message request_of(Type type, Fid fid) {
    Message request;
    request.type = type;
    request.fid = fid;
    return request;
}
// The type of the answer is the next number.
inline Type answer_of(Type request) {
    return static_cast<Type>(static_cast<std::uint8_t>(request) + 1);
}
inline bool is_request(Type type) {
    return static_cast<std::uint8_t>(type) % 2 == 0;
}
// True if the dialect has this message.
bool known(Type type, Dialect dialect);

// Reads one whole message, header included, without copying. The only error is `malformed`.
base::Result<Message> read_message(base::ByteView whole, Dialect dialect);

// Strings longer than 65,535 bytes are cut, and so are those of a stat that would not fit into it.
void append_message(base::Bytes& to, const Message& message, Dialect dialect);

// An entry of a directory in 9P2000: a stat, with its size first.
void append_stat(base::Bytes& to, const Stat& stat);
// Reads one and removes it from the front of `bytes`. False if it is malformed.
bool take_stat(base::ByteView& bytes, Stat& stat);

// An entry of a directory in 9P2000.L.
struct LinuxEntry {
    Qid qid;
    std::uint64_t offset = 0;  // where to read on after this entry
    std::uint8_t type = 0;     // DT_DIR and the like
    std::string_view name;
};
void append_entry(base::Bytes& to, const LinuxEntry& entry);
bool take_entry(base::ByteView& bytes, LinuxEntry& entry);

// Cuts a stream of bytes into messages.
class MessageReader {
public:
    // The longest message to accept, header included.
    void set_most(std::uint32_t bytes) { most_ = bytes; }

    // Calls `on_message(base::ByteView whole) -> bool` for each complete message. Stops when it
    // returns false, and keeps the rest for the next feed(). After an error (`malformed`: a size
    // out of bounds) the stream can't be read any further.
    template <typename OnMessage>
    base::Result<void> feed(base::ByteView bytes, OnMessage&& on_message) {
        const bool continued = !kept_.empty();
        if (continued) {
            base::append(kept_, bytes);
            bytes = kept_;
        }
        std::size_t done = 0;
        while (bytes.size() - done >= 4) {
            const std::uint32_t size = size_at(bytes.data() + done);
            if (size < message_header || size > most_) {
                kept_.clear();
                return bad_size(size);
            }
            if (bytes.size() - done < size) {
                break;
            }
            done += size;
            if (!on_message(bytes.subspan(done - size, size))) {
                break;
            }
        }
        if (continued && done == bytes.size()) {
            kept_ = base::Bytes();  // frees its memory, which can be as much as the longest message
        } else if (continued) {
            kept_.erase(kept_.begin(), kept_.begin() + static_cast<std::ptrdiff_t>(done));
        } else {
            kept_.assign(bytes.begin() + static_cast<std::ptrdiff_t>(done), bytes.end());
        }
        return {};
    }

    // Stores bytes for the next feed().
    void keep(base::ByteView bytes) { base::append(kept_, bytes); }
    std::size_t held() const { return kept_.size(); }

private:
    static std::uint32_t size_at(const std::uint8_t* at) {
        return static_cast<std::uint32_t>(at[0]) | (static_cast<std::uint32_t>(at[1]) << 8U) |
               (static_cast<std::uint32_t>(at[2]) << 16U) |
               (static_cast<std::uint32_t>(at[3]) << 24U);
    }
    base::Error bad_size(std::uint32_t size) const;

    std::uint32_t most_ = 8192;
    base::Bytes kept_;
};

}  // namespace jetway::ninep
