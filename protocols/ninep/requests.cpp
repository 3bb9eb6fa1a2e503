// The part of Session that handles each type of request: from its message to a call of the File,
// and from the reply to the answering message.
#include <algorithm>

#include "protocols/ninep/session.h"
#include "protocols/ninep/translate.h"

namespace jetway::ninep {

namespace {

constexpr std::uint64_t basic_attributes = 0x7ff;  // Rgetattr: all but btime, gen, data_version
constexpr std::size_t longest_uname = 256;         // as in Linux; each file keeps it
constexpr std::uint32_t read_header = 11;          // bytes of an Rread besides its data
constexpr std::uint32_t write_header = 24;  // IOHDRSZ: bytes to reserve for a Twrite's header

bool valid_name(std::string_view name) {
    return !name.empty() && name != "." && name.find('/') == std::string_view::npos;
}

base::Error bad_use() {
    return error("EBADF", "bad use of fid");
}

}  // namespace

template <typename Value, typename Then>
Reply<Value> Session::reply(const RequestPtr& request, Then then) {
    return Reply<Value>(request, [this, request, then](base::Result<Value> value) {
        if (request->abandoned()) {
            return;
        }
        if (!value) {
            return answer(request, value.error());
        }
        then(std::move(*value));
    });
}

void Session::run(const RequestPtr& request, const Message& message) {
    if (message.type == Type::tattach) {
        return run_attach(request, message);
    }
    if (file_of(message.fid) == nullptr) {
        return answer(request, error("EBADF"));
    }
    switch (message.type) {
        case Type::twalk:
            return run_walk(request, message);
        case Type::topen:
        case Type::tlopen:
            return run_open(request, message);
        case Type::tcreate:
        case Type::tlcreate:
            return run_create(request, message);
        case Type::tread:
            return run_read(request, message);
        case Type::treaddir:
            return run_readdir(request, message);
        case Type::twrite:
            return run_write(request, message);
        case Type::tclunk:
        case Type::tremove:
            return run_clunk(request, message);
        case Type::tstat:
        case Type::tgetattr:
            return run_stat(request, message);
        case Type::twstat:
        case Type::tsetattr:
        case Type::tfsync:
            return run_change(request, message);
        default:
            return run_linux(request, message);
    }
}

void Session::run_attach(const RequestPtr& request, const Message& message) {
    if (message.afid != no_fid) {
        return answer(request,
                      error("EBADF", "no authentication is needed: attach without an afid"));
    }
    if (message.uname.size() > longest_uname) {
        return answer(request, error("EINVAL", "the name of a user is at most 256 bytes long"));
    }
    if (!reserve(request, message.fid)) {
        return;
    }
    base::Result<std::unique_ptr<File>> root =
        on_attach_({.uname = std::string(message.uname), .n_uname = message.n_uname});
    if (!root) {
        return answer(request, root.error());
    }
    const File::Names names = split_path(message.aname);
    if (names.size() > most_names || !std::all_of(names.begin(), names.end(), valid_name)) {
        return answer(request, error("ENOENT"));
    }
    request->start = std::move(*root);
    request->start->walk(
        names, reply<Walked>(request, [this, request, asked = names.size()](Walked walked) {
            if (walked.file == nullptr || walked.qids.size() != asked) {
                return answer(request, error("ENOENT"));
            }
            Message done = request->answer();
            done.qid = walked.file->qid();
            assign(request->fid, std::move(walked.file));
            answer(request, done);
        }));
}

void Session::run_walk(const RequestPtr& request, const Message& message) {
    File& file = *file_of(message.fid);
    const Fid newfid = message.newfid;
    if (file.is_open() && dialect_ == Dialect::plain) {
        return answer(request, bad_use());
    }
    const File::Names names(message.names.begin(), message.names.end());
    if (!std::all_of(names.begin(), names.end(), valid_name)) {
        return answer(request, error("EINVAL"));
    }
    if (!names.empty() && !file.qid().is_directory()) {
        return answer(request, error("ENOTDIR"));
    }
    if (newfid == message.fid && names.empty()) {
        return answer(request, request->answer());
    }
    if (newfid != message.fid && !reserve(request, newfid)) {
        return;
    }
    file.walk(names,
              reply<Walked>(request, [this, request, newfid, asked = names.size()](Walked walked) {
                  if (walked.qids.size() > asked || (walked.qids.empty() && asked > 0)) {
                      return answer(request, error("ENOENT"));
                  }
                  if (walked.qids.size() == asked) {
                      if (walked.file == nullptr) {
                          return answer(request, error("EIO"));
                      }
                      assign(newfid, std::move(walked.file));
                  }
                  Message done = request->answer();
                  for (const Qid& qid : walked.qids) {
                      done.qids.push_back(qid);
                  }
                  answer(request, done);
              }));
}

Reply<Opened> Session::reply_opened(const RequestPtr& request, const OpenMode& mode) {
    return reply<Opened>(request, [this, request, mode](const Opened& opened) {
        if (File* file = file_of(request->fid)) {
            file->set_open(mode);
        }
        Message done = request->answer();
        done.qid = opened.qid;
        done.iounit = std::min(opened.iounit, msize_ - write_header);
        answer(request, done);
    });
}

void Session::run_open(const RequestPtr& request, const Message& message) {
    constexpr std::uint32_t o_directory = 0200000;
    File& file = *file_of(message.fid);
    const bool linux = message.type == Type::tlopen;
    const bool directory = file.qid().is_directory();
    const std::optional<OpenMode> mode =
        linux ? read_linux_open(message.flags) : read_open(message.mode);
    if (file.is_open()) {
        answer(request, bad_use());
    } else if (!mode) {
        answer(request, error("EINVAL", "illegal mode"));
    } else if (directory && (mode->write || mode->truncate)) {
        answer(request, error("EISDIR"));
    } else if (linux && (message.flags & o_directory) != 0 && !directory) {
        answer(request, error("ENOTDIR"));
    } else {
        file.open(*mode, reply_opened(request, *mode));
    }
}

void Session::run_create(const RequestPtr& request, const Message& message) {
    File& file = *file_of(message.fid);
    const bool linux = message.type == Type::tlcreate;
    const std::optional<OpenMode> mode =
        linux ? read_linux_open(message.flags) : read_open(message.mode);
    if (!valid_name(message.name) || message.name == "..") {
        answer(request, error("EINVAL"));
    } else if (file.is_open()) {
        answer(request, bad_use());
    } else if (!mode) {
        answer(request, error("EINVAL", "illegal mode"));
    } else if (!file.qid().is_directory()) {
        answer(request, error("ENOTDIR"));
    } else {
        NewFile fresh;
        fresh.name = message.name;
        fresh.mode = linux ? (message.perm & ~s_ifmt) | s_ifreg : linux_mode(message.perm);
        fresh.open = *mode;
        fresh.gid = message.gid;
        file.create(fresh, reply_opened(request, *mode));
    }
}

void Session::run_read(const RequestPtr& request, const Message& message) {
    File& file = *file_of(message.fid);
    const std::uint32_t count = std::min(message.count, msize_ - read_header);
    if (!file.is_open() || !(file.mode().read || file.mode().execute)) {
        return answer(request, bad_use());
    }
    if (!file.qid().is_directory()) {
        return file.read(message.offset, count,
                         reply<base::Bytes>(request, [this, request, count](base::Bytes data) {
                             data.resize(std::min<std::size_t>(count, data.size()));
                             Message done = request->answer();
                             done.data = data;
                             answer(request, done);
                         }));
    }
    if (dialect_ == Dialect::linux) {
        return answer(request, error("EISDIR"));
    }
    DirectoryState& directory = fids_[message.fid].directory;
    if (message.offset == 0) {
        directory = {};
    } else if (message.offset != directory.offset) {
        return answer(request, error("ESPIPE"));
    }
    read_entries(request, directory.cookie, message.count);
}

void Session::run_readdir(const RequestPtr& request, const Message& message) {
    const File& file = *file_of(message.fid);
    if (!file.is_open()) {
        return answer(request, error("EBADF"));
    }
    if (!file.qid().is_directory()) {
        return answer(request, error("ENOTDIR"));
    }
    read_entries(request, message.offset, message.count);
}

// Answers with the entries after the cookie, as many as fit.
void Session::read_entries(const RequestPtr& request, std::uint64_t cookie, std::uint32_t wanted) {
    const std::uint32_t count = std::min(wanted, msize_ - read_header);
    const bool plain = dialect_ == Dialect::plain;
    const auto on_entries = [this, request, count, plain](const Entries& entries) {
        DirectoryState& directory = fids_[request->fid].directory;
        base::Bytes data;
        for (const DirectoryEntry& entry : entries) {
            const std::size_t before = data.size();
            if (plain) {
                append_stat(data, to_stat(entry.info));
            } else {
                append_entry(data, {entry.qid, entry.next, entry.type, entry.name});
            }
            if (data.size() > count) {
                data.resize(before);
                break;
            }
            directory.cookie = entry.next;
        }
        if (data.empty() && !entries.empty()) {
            return answer(request, error("EINVAL", "the next entry is longer than that count"));
        }
        directory.offset += data.size();
        Message done = request->answer();
        done.data = data;
        answer(request, done);
    };
    file_of(request->fid)
        ->read_directory({.cookie = cookie, .bytes = count, .with_info = plain},
                         reply<Entries>(request, on_entries));
}

void Session::run_write(const RequestPtr& request, const Message& message) {
    File& file = *file_of(message.fid);
    if (!file.is_open() || !file.mode().write) {
        return answer(request, bad_use());
    }
    file.write(message.offset, base::Bytes(message.data.begin(), message.data.end()),
               reply<std::uint32_t>(request, [this, request](std::uint32_t count) {
                   Message done = request->answer();
                   done.count = count;
                   answer(request, done);
               }));
}

// Clunk and remove free the fid, even if they fail.
void Session::run_clunk(const RequestPtr& request, const Message& message) {
    request->irrevocable = true;
    end_background(message.fid);
    File& file = *file_of(message.fid);
    const Reply<Done> then(request, [this, request](base::Result<Done> done) {
        if (request->abandoned()) {
            return;
        }
        if (done) {
            put(request->answer());
        } else {
            put_error(request->tag, done.error());
        }
        free(request->fid);
        finish(request);
    });
    if (message.type == Type::tremove) {
        file.remove(then);
    } else {
        file.clunk(then);
    }
}

void Session::run_stat(const RequestPtr& request, const Message& message) {
    file_of(message.fid)
        ->stat(reply<FileInfo>(request, [this, request, mask = message.mask](const FileInfo& info) {
            Message done = request->answer();
            if (request->type == Type::tstat) {
                done.stat = to_stat(info);
            } else {
                done.attributes = info;
                done.attributes.valid = mask & basic_attributes;
            }
            answer(request, done);
        }));
}

void Session::run_change(const RequestPtr& request, const Message& message) {
    File& file = *file_of(message.fid);
    const Reply<Done> then =
        reply<Done>(request, [this, request](Done) { answer(request, request->answer()); });
    if (message.type == Type::tfsync) {
        return file.sync(then);
    }
    base::Result<Changes> changes =
        message.type == Type::twstat ? read_wstat(message.stat)
                                     : base::Result<Changes>(read_setattr(message.new_attributes));
    if (!changes) {
        return answer(request, changes.error());
    }
    changes->directory = file.qid().is_directory();
    if (changes->nothing()) {
        file.sync(then);
    } else if (!changes->name.empty() && (!valid_name(changes->name) || changes->name == "..")) {
        answer(request, error("EINVAL"));
    } else {
        file.change(*changes, then);
    }
}

void Session::run_linux(const RequestPtr& request, const Message& message) {
    const bool creates_fid = message.type == Type::txattrwalk;
    const bool has_second = message.type == Type::trename || message.type == Type::tlink ||
                            message.type == Type::trenameat;
    const Fid newfid = message.newfid;
    File* second = has_second ? file_of(newfid) : nullptr;
    if (has_second && second == nullptr) {
        return answer(request, error("EBADF"));
    }
    if (creates_fid && newfid != message.fid && !reserve(request, newfid)) {
        return;
    }
    file_of(message.fid)
        ->linux_request(message, second,
                        reply<File::LinuxAnswer>(
                            request, [this, request, creates_fid, newfid](File::LinuxAnswer done) {
                                if (creates_fid) {
                                    if (done.file == nullptr) {
                                        return answer(request, error("EIO"));
                                    }
                                    assign(newfid, std::move(done.file));
                                }
                                done.message.type = answer_of(request->type);
                                done.message.tag = request->tag;
                                answer(request, done.message);
                            }));
}

}  // namespace jetway::ninep
