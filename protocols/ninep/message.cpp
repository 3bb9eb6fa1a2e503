#include "protocols/ninep/message.h"

#include <type_traits>
#include <variant>

namespace jetway::ninep {

namespace {

using M = Message;

// Fields that need more than the copy of one member of Message.
struct DataField {};  // count[4] data[count]
struct StatField {};  // n[2] stat[n]
struct GetLock {};    // a Lock without its flags
struct LinuxOnly {    // 9P2000 leaves it out
    std::uint32_t M::*member;
};
struct Optional {  // old clients leave it out; only the last field can be one
    std::uint32_t M::*member;
};
using Field =
    std::variant<std::uint8_t M::*, std::uint16_t M::*, std::uint32_t M::*, std::uint64_t M::*,
                 std::string_view M::*, Qid M::*, WalkList<std::string_view> M::*,
                 WalkList<Qid> M::*, Attributes M::*, NewAttributes M::*, FileSystem M::*,
                 Lock M::*, DataField, StatField, GetLock, LinuxOnly, Optional>;

enum class In : std::uint8_t { both, plain, l };  // the dialects that have a message

struct Layout {
    Type type;
    const char* name;
    In in;
    std::vector<Field> fields;  // in order, after size, type and tag
};

const std::vector<Layout>& all_layouts() {
    using enum Type;
    using enum In;
    static const std::vector<Layout> layouts = {
        {tversion, "Tversion", both, {&M::msize, &M::version}},
        {rversion, "Rversion", both, {&M::msize, &M::version}},
        {tauth, "Tauth", both, {&M::afid, &M::uname, &M::aname, LinuxOnly{&M::n_uname}}},
        {rauth, "Rauth", both, {&M::qid}},
        {rerror, "Rerror", plain, {&M::ename}},
        {rlerror, "Rlerror", l, {&M::ecode}},
        {tflush, "Tflush", both, {&M::oldtag}},
        {rflush, "Rflush", both, {}},
        {tattach,
         "Tattach",
         both,
         {&M::fid, &M::afid, &M::uname, &M::aname, LinuxOnly{&M::n_uname}}},
        {rattach, "Rattach", both, {&M::qid}},
        {twalk, "Twalk", both, {&M::fid, &M::newfid, &M::names}},
        {rwalk, "Rwalk", both, {&M::qids}},
        {topen, "Topen", plain, {&M::fid, &M::mode}},
        {ropen, "Ropen", plain, {&M::qid, &M::iounit}},
        {tcreate, "Tcreate", plain, {&M::fid, &M::name, &M::perm, &M::mode}},
        {rcreate, "Rcreate", plain, {&M::qid, &M::iounit}},
        {tread, "Tread", both, {&M::fid, &M::offset, &M::count}},
        {rread, "Rread", both, {DataField{}}},
        {twrite, "Twrite", both, {&M::fid, &M::offset, DataField{}}},
        {rwrite, "Rwrite", both, {&M::count}},
        {tclunk, "Tclunk", both, {&M::fid}},
        {rclunk, "Rclunk", both, {}},
        {tremove, "Tremove", both, {&M::fid}},
        {rremove, "Rremove", both, {}},
        {tstat, "Tstat", plain, {&M::fid}},
        {rstat, "Rstat", plain, {StatField{}}},
        {twstat, "Twstat", plain, {&M::fid, StatField{}}},
        {rwstat, "Rwstat", plain, {}},
        {tstatfs, "Tstatfs", l, {&M::fid}},
        {rstatfs, "Rstatfs", l, {&M::file_system}},
        {tlopen, "Tlopen", l, {&M::fid, &M::flags}},
        {rlopen, "Rlopen", l, {&M::qid, &M::iounit}},
        {tlcreate, "Tlcreate", l, {&M::fid, &M::name, &M::flags, &M::perm, &M::gid}},
        {rlcreate, "Rlcreate", l, {&M::qid, &M::iounit}},
        {tsymlink, "Tsymlink", l, {&M::fid, &M::name, &M::name2, &M::gid}},
        {rsymlink, "Rsymlink", l, {&M::qid}},
        {tmknod, "Tmknod", l, {&M::fid, &M::name, &M::perm, &M::major, &M::minor, &M::gid}},
        {rmknod, "Rmknod", l, {&M::qid}},
        {trename, "Trename", l, {&M::fid, &M::newfid, &M::name}},
        {rrename, "Rrename", l, {}},
        {treadlink, "Treadlink", l, {&M::fid}},
        {rreadlink, "Rreadlink", l, {&M::name}},
        {tgetattr, "Tgetattr", l, {&M::fid, &M::mask}},
        {rgetattr, "Rgetattr", l, {&M::attributes}},
        {tsetattr, "Tsetattr", l, {&M::fid, &M::new_attributes}},
        {rsetattr, "Rsetattr", l, {}},
        {txattrwalk, "Txattrwalk", l, {&M::fid, &M::newfid, &M::name}},
        {rxattrwalk, "Rxattrwalk", l, {&M::size}},
        {txattrcreate, "Txattrcreate", l, {&M::fid, &M::name, &M::size, &M::flags}},
        {rxattrcreate, "Rxattrcreate", l, {}},
        {treaddir, "Treaddir", l, {&M::fid, &M::offset, &M::count}},
        {rreaddir, "Rreaddir", l, {DataField{}}},
        {tfsync, "Tfsync", l, {&M::fid, Optional{&M::datasync}}},
        {rfsync, "Rfsync", l, {}},
        {tlock, "Tlock", l, {&M::fid, &M::lock}},
        {rlock, "Rlock", l, {&M::status}},
        {tgetlock, "Tgetlock", l, {&M::fid, GetLock{}}},
        {rgetlock, "Rgetlock", l, {GetLock{}}},
        {tlink, "Tlink", l, {&M::fid, &M::newfid, &M::name}},
        {rlink, "Rlink", l, {}},
        {tmkdir, "Tmkdir", l, {&M::fid, &M::name, &M::perm, &M::gid}},
        {rmkdir, "Rmkdir", l, {&M::qid}},
        {trenameat, "Trenameat", l, {&M::fid, &M::name, &M::newfid, &M::name2}},
        {rrenameat, "Rrenameat", l, {}},
        {tunlinkat, "Tunlinkat", l, {&M::fid, &M::name, &M::flags}},
        {runlinkat, "Runlinkat", l, {}},
    };
    return layouts;
}

// Null if no message has that type.
const Layout* layout_of(Type type) {
    static const std::array<const Layout*, 256> by_type = [] {
        std::array<const Layout*, 256> index{};
        for (const Layout& layout : all_layouts()) {
            index[static_cast<std::size_t>(layout.type)] = &layout;
        }
        return index;
    }();
    return by_type[static_cast<std::size_t>(type)];
}

bool has(In in, Dialect dialect) {
    return in == In::both || (in == In::l) == (dialect == Dialect::linux);
}

// The order of the parts of each structure. `io` is a Reader, or a Writer of a const structure.
template <typename Given, typename Structure>
concept Is = std::is_same_v<std::remove_const_t<Given>, Structure>;

void parts(auto& io, Is<Qid> auto& q) {
    io(q.type, q.version, q.path);
}
void parts(auto& io, Is<Time> auto& t) {
    io(t.seconds, t.nanoseconds);
}
void parts(auto& io, Is<Attributes> auto& a) {
    io(a.valid, a.qid, a.mode, a.uid, a.gid, a.nlink, a.rdev, a.size, a.blksize, a.blocks, a.atime,
       a.mtime, a.ctime, a.btime, a.gen, a.data_version);
}
void parts(auto& io, Is<NewAttributes> auto& a) {
    io(a.valid, a.mode, a.uid, a.gid, a.size, a.atime, a.mtime);
}
void parts(auto& io, Is<FileSystem> auto& f) {
    io(f.type, f.bsize, f.blocks, f.bfree, f.bavail, f.files, f.ffree, f.fsid, f.namelen);
}
void parts(auto& io, Is<Lock> auto& l) {
    io(l.type, l.flags, l.start, l.length, l.proc_id, l.client_id);
}
void parts(auto& io, Is<LinuxEntry> auto& e) {
    io(e.qid, e.offset, e.type, e.name);
}
// A stat without the strings at its end.
void numbers(auto& io, Is<Stat> auto& s) {
    io(s.type, s.dev, s.qid, s.mode, s.atime, s.mtime, s.length);
}

// Reads a field of a layout into a message, or writes it.
void transfer(auto& io, Is<Message> auto& message, const Field& field) {
    std::visit(
        [&](auto at) {
            if constexpr (std::is_member_object_pointer_v<decltype(at)>) {
                io(message.*at);
            } else if constexpr (std::is_same_v<decltype(at), GetLock>) {
                auto& l = message.lock;
                io(l.type, l.start, l.length, l.proc_id, l.client_id);
            } else if constexpr (std::is_same_v<decltype(at), LinuxOnly>) {
                if (io.dialect == Dialect::linux) {
                    io(message.*at.member);
                }
            } else {
                io.special(message, at);
            }
        },
        field);
}

// Takes fields from the front of `left`. Once something is missing or wrong, `ok` is false.
struct Reader {
    base::ByteView left;
    Dialect dialect;
    bool ok = true;

    void operator()(auto&... fields) { (take(fields), ...); }

    template <std::integral Number>
    void take(Number& to) {
        base::ByteView bytes;
        take(bytes, sizeof(Number));
        std::uint64_t value = 0;
        for (std::size_t i = bytes.size(); i > 0; --i) {
            value = (value << 8U) | bytes[i - 1];
        }
        to = static_cast<Number>(value);
    }
    void take(base::ByteView& to, std::size_t count) {
        ok = ok && left.size() >= count;
        if (ok) {
            to = left.first(count);
            left = left.subspan(count);
        }
    }
    void take(std::string_view& to) {
        std::uint16_t size = 0;
        take(size);
        base::ByteView bytes;
        take(bytes, size);
        to = base::as_text(bytes);
        ok = ok && to.find('\0') == std::string_view::npos;
    }
    template <typename Element>
    void take(WalkList<Element>& to) {
        std::uint16_t count = 0;
        take(count);
        ok = ok && count <= most_names;
        for (std::uint16_t i = 0; i < count && ok; ++i) {
            take(to.at[i]);
            to.count = count;
        }
    }
    void take(Stat& to) {
        std::uint16_t size = 0;
        take(size);
        base::ByteView bytes;
        take(bytes, size);
        Reader inside{bytes, dialect, ok};
        numbers(inside, to);
        inside(to.name, to.uid, to.gid, to.muid);
        ok = inside.ok && inside.left.empty();
    }
    void take(auto& structure) { parts(*this, structure); }

    void special(Message& to, DataField /*unused*/) {
        take(to.count);
        take(to.data, to.count);
    }
    void special(Message& to, StatField /*unused*/) {
        std::uint16_t size = 0;
        take(size);
        const std::size_t before = left.size();
        take(to.stat);
        ok = ok && before - left.size() == size;
    }
    void special(Message& to, Optional field) {
        if (!left.empty()) {
            take(to.*field.member);
        }
    }
};

struct Writer {
    base::Bytes& out;
    Dialect dialect;

    void operator()(const auto&... fields) { (put(fields), ...); }

    template <std::integral Number>
    void put(const Number& value) {
        for (std::size_t i = 0; i < sizeof(Number); ++i) {
            out.push_back(
                static_cast<std::uint8_t>((static_cast<std::uint64_t>(value) >> (8 * i)) & 0xffU));
        }
    }
    void put(std::string_view value) {
        const std::string_view cut = value.substr(0, 0xffff);
        put(static_cast<std::uint16_t>(cut.size()));
        base::append(out, base::as_bytes(cut));
    }
    template <typename Element>
    void put(const WalkList<Element>& list) {
        put(list.count);
        for (const Element& element : list) {
            put(element);
        }
    }
    // Rstat counts the bytes of a stat in 16 bits, so its strings are cut to fit.
    void put(const Stat& stat) {
        const std::size_t start = out.size();
        put(std::uint16_t{0});
        numbers(*this, stat);
        std::size_t room = 0xffff - (out.size() - start) - 4 * 2;
        for (const std::string_view text : {stat.name, stat.uid, stat.gid, stat.muid}) {
            const std::string_view cut = text.substr(0, room);
            put(cut);
            room -= cut.size();
        }
        set_size(start, 2, out.size() - start - 2);
    }
    void put(const auto& structure) { parts(*this, structure); }

    void special(const Message& from, DataField /*unused*/) {
        put(static_cast<std::uint32_t>(from.data.size()));
        base::append(out, from.data);
    }
    void special(const Message& from, StatField /*unused*/) {
        const std::size_t start = out.size();
        put(std::uint16_t{0});
        put(from.stat);
        set_size(start, 2, out.size() - start - 2);
    }
    void special(const Message& from, Optional field) { put(from.*field.member); }

    void set_size(std::size_t at, std::size_t bytes, std::size_t size) {
        for (std::size_t i = 0; i < bytes; ++i) {
            out[at + i] = static_cast<std::uint8_t>((size >> (8 * i)) & 0xffU);
        }
    }
};

base::Error malformed(std::string what) {
    return {"malformed", std::move(what)};
}

}  // namespace

std::string type_name(Type type) {
    const Layout* layout = layout_of(type);
    return layout != nullptr ? layout->name
                             : "9P message " + std::to_string(static_cast<unsigned>(type));
}

bool known(Type type, Dialect dialect) {
    const Layout* layout = layout_of(type);
    return layout != nullptr && has(layout->in, dialect);
}

base::Result<Message> read_message(base::ByteView whole, Dialect dialect) {
    Reader in{whole, dialect, true};
    std::uint32_t size = 0;
    std::uint8_t type = 0;
    Message message;
    in(size, type, message.tag);
    message.type = static_cast<Type>(type);
    if (!in.ok || size != whole.size()) {
        return malformed("a message whose size field is wrong");
    }
    if (!known(message.type, dialect)) {
        return malformed(type_name(message.type) + " does not exist in this dialect");
    }
    const Layout* layout = layout_of(message.type);
    for (const Field& field : layout->fields) {
        transfer(in, message, field);
        if (!in.ok) {
            return malformed(std::string(layout->name) +
                             " is cut short, or a length in it is wrong");
        }
    }
    if (!in.left.empty()) {
        return malformed(std::string(layout->name) + " has bytes after its last field");
    }
    return message;
}

void append_message(base::Bytes& to, const Message& message, Dialect dialect) {
    const std::size_t start = to.size();
    Writer out{to, dialect};
    out(std::uint32_t{0}, static_cast<std::uint8_t>(message.type), message.tag);
    if (const Layout* layout = layout_of(message.type)) {
        for (const Field& field : layout->fields) {
            transfer(out, message, field);
        }
    }
    out.set_size(start, 4, to.size() - start);
}

void append_stat(base::Bytes& to, const Stat& stat) {
    Writer{to, Dialect::plain}(stat);
}

bool take_stat(base::ByteView& bytes, Stat& stat) {
    Reader in{bytes, Dialect::plain, true};
    in(stat);
    bytes = in.left;
    return in.ok;
}

void append_entry(base::Bytes& to, const LinuxEntry& entry) {
    Writer{to, Dialect::linux}(entry);
}

bool take_entry(base::ByteView& bytes, LinuxEntry& entry) {
    Reader in{bytes, Dialect::linux, true};
    in(entry);
    bytes = in.left;
    return in.ok;
}

base::Error MessageReader::bad_size(std::uint32_t size) const {
    return malformed("a message of " + std::to_string(size) + " bytes; expected " +
                     std::to_string(message_header) + " to " + std::to_string(most_));
}

}  // namespace jetway::ninep
