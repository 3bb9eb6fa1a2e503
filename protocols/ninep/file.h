// File: what a client's fid refers to, independent of the dialect. A session (session.h) turns each
// request into a call of a File, and the File's reply into a message.
//
//     File --walk--> another File          each fid has a File of its own
//      |  --open--> open --read, write, read_directory--> data
//      +-- destroyed when the client clunks the fid or disconnects
//
// Every call gets one reply, at once or later. Requests for a fid run in order: the next one starts
// when the reply has come, or earlier if the File says so (run_in_background(), pipeline()).
// Files and replies may be used in the router's loop only.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "protocols/ninep/errors.h"
#include "protocols/ninep/message.h"

namespace jetway::ninep {

// A client's request that is not answered yet, as the session keeps it.
class PendingRequest {
public:
    virtual ~PendingRequest() = default;
    // Later requests for the same fid needn't wait for this one.
    virtual void run_in_background() = 0;
    // Later reads and writes of the same fid may start now, because the File keeps them in order.
    // Other requests still wait.
    virtual void pipeline() = 0;
    // `on_flush` is called once if the client flushes the request. The File must then reply soon:
    // with the result, or with EINTR. Without it, a flushed request is dropped.
    virtual void on_flush(std::function<void()> on_flush) = 0;
    // True when no answer is wanted any more: the request was flushed, its fid clunked, or the
    // client is gone.
    virtual bool abandoned() const = 0;
};

// Answers a call. Copies answer the same call, and only the first answer counts. If all copies are
// destroyed without one, the answer is EIO.
template <typename Value>
class Reply {
public:
    using Answer = std::function<void(base::Result<Value>)>;

    Reply(std::shared_ptr<PendingRequest> request, Answer answer)
        : state_(std::make_shared<State>(std::move(request), std::move(answer))) {}

    void operator()(base::Result<Value> value) const { state_->give(std::move(value)); }
    void run_in_background() const { state_->request->run_in_background(); }
    void pipeline() const { state_->request->pipeline(); }
    void on_flush(std::function<void()> on_flush) const {
        state_->request->on_flush(std::move(on_flush));
    }
    bool wanted() const { return state_->answer && !state_->request->abandoned(); }
    const std::shared_ptr<PendingRequest>& request() const { return state_->request; }

private:
    struct State {
        State(std::shared_ptr<PendingRequest> of, Answer to)
            : request(std::move(of)), answer(std::move(to)) {}
        ~State() { give(error("EIO")); }
        State(const State&) = delete;
        State& operator=(const State&) = delete;

        void give(base::Result<Value> value) {
            if (Answer once = std::exchange(answer, nullptr)) {
                once(std::move(value));
            }
        }

        std::shared_ptr<PendingRequest> request;
        Answer answer;
    };
    std::shared_ptr<State> state_;
};

struct Done {};

struct OpenMode {
    bool read = false;
    bool write = false;
    bool execute = false;          // allows reading too
    bool truncate = false;         // OTRUNC, O_TRUNC
    bool remove_on_clunk = false;  // ORCLOSE
    bool append = false;           // O_APPEND
    // The client repeats a short read until it gets an empty one, as the Linux kernel does.
    bool fills_buffer = false;
};

struct Opened {
    Qid qid;
    std::uint32_t iounit = 0;  // 0: as much as a message holds
};

class File;

struct Walked {
    std::vector<Qid> qids;       // of the names that were found
    std::unique_ptr<File> file;  // null unless all were found
};

// The answer to stat and getattr: the attributes of 9P2000.L, and the names of 9P2000. Where only
// the number of a user is known, the name is that number as text.
struct FileInfo : Attributes {
    std::string name;
    std::string owner, group, modifier;
};

// The changes that wstat and setattr ask for.
struct Changes : NewAttributes {
    std::string name;        // empty: unchanged
    std::string group;       // the name that belongs to `gid`
    bool directory = false;  // the file to change is a directory

    bool has(std::uint32_t bits) const { return (valid & bits) != 0; }
    bool nothing() const { return (valid & ~(give_atime | give_mtime)) == 0 && name.empty(); }
    // True for what a shell's `>` and `touch` ask for: a length of 0, and times.
    bool truncates_only() const {
        return !has(set_mode | set_uid | set_gid) && name.empty() && (!has(set_size) || size == 0);
    }
};

struct DirectoryEntry {
    std::string name;
    Qid qid;
    std::uint8_t type = 0;   // DT_DIR 4, DT_REG 8, DT_LNK 10
    std::uint64_t next = 0;  // the cookie to read on from, never 0
    FileInfo info;           // only with DirectoryRead::with_info
};
using Entries = std::vector<DirectoryEntry>;

struct DirectoryRead {
    std::uint64_t cookie = 0;  // 0: from the beginning
    std::uint32_t bytes = 0;   // the room for entries in the answer
    bool with_info = false;    // 9P2000 lists each entry's stat
};

struct NewFile {
    std::string name;
    std::uint32_t mode = 0;  // st_mode; only 9P2000 creates directories this way
    OpenMode open;
    std::uint32_t gid = 0;  // 9P2000.L only
};

class File {
public:
    using Names = std::vector<std::string>;

    virtual ~File() = default;

    virtual Qid qid() const = 0;
    bool is_open() const { return open_; }
    const OpenMode& mode() const { return mode_; }
    // The session calls this after a successful open() or create().
    void set_open(const OpenMode& mode) {
        open_ = true;
        mode_ = mode;
    }

    // At most 16 valid names. Without names, the result is another File for the same place. It is
    // an error if the first name doesn't exist; if a later one doesn't, `Walked::file` is null.
    virtual void walk(const Names& names, Reply<Walked> reply) = 0;
    virtual void open(const OpenMode& mode, Reply<Opened> reply) = 0;
    virtual void read(std::uint64_t offset, std::uint32_t count, Reply<base::Bytes> reply) = 0;
    virtual void write(std::uint64_t offset, base::Bytes data, Reply<std::uint32_t> reply) = 0;
    // At least one entry, or none at the end. The session asks again for entries that didn't fit.
    virtual void read_directory(const DirectoryRead& /*what*/, Reply<Entries> reply) {
        reply(error("ENOTDIR"));
    }
    virtual void stat(Reply<FileInfo> reply) = 0;
    virtual void change(const Changes& /*changes*/, Reply<Done> reply) { reply(error("EACCES")); }
    // Creates a file in this directory. This File then refers to the new file, which is open.
    virtual void create(const NewFile& /*what*/, Reply<Opened> reply) { reply(error("EACCES")); }
    // After remove() and clunk() the session destroys the File, even if they fail.
    virtual void remove(Reply<Done> reply) { reply(error("EACCES")); }
    virtual void clunk(Reply<Done> reply) { reply(Done{}); }
    virtual void sync(Reply<Done> reply) { reply(Done{}); }
    // Requests of 9P2000.L that only 9P services support: Tsymlink, Tmknod, Trename, Treadlink,
    // Txattr…, Tlock, Tgetlock, Tlink, Tmkdir, Trenameat, Tunlinkat, Tstatfs. `second` is the file
    // of the request's second fid. The answer has the fields of the answering message.
    struct LinuxAnswer {
        Message message;
        base::Bytes bytes;           // the message's views point into it
        std::unique_ptr<File> file;  // for Txattrwalk: the attribute
    };
    virtual void linux_request(const Message& request, File* second, Reply<LinuxAnswer> reply);

private:
    bool open_ = false;
    OpenMode mode_;
};

// The names in a path. Extra slashes are ignored.
File::Names split_path(std::string_view path);

}  // namespace jetway::ninep
